//! The rules by which an option of the command line is combined with the same key of a file.

use std::collections::BTreeMap;
use std::mem::take;

use super::{ContainerOptions, StoreOption};

/// Applies each rule to its fields. It does not compile unless every field has exactly one rule.
macro_rules! merge_fields {
    ($given:ident, $file:ident, $($rule:ident: [$($field:ident),*]),*) => {
        let Spec { $($($field,)*)* } = $file;
        $($($rule(&mut $given.$field, $field);)*)*
    };
}
pub(super) use merge_fields;

/// The value of an option that the user can leave out.
pub trait Optional {
    fn is_given(&self) -> bool;
}

impl Optional for bool {
    fn is_given(&self) -> bool {
        *self
    }
}

impl<T> Optional for Option<T> {
    fn is_given(&self) -> bool {
        self.is_some()
    }
}

impl<T> Optional for Vec<T> {
    fn is_given(&self) -> bool {
        !self.is_empty()
    }
}

impl<T> Optional for BTreeMap<String, T> {
    fn is_given(&self) -> bool {
        !self.is_empty()
    }
}

/// Uses the value of the file only if the command line has none.
pub fn replace<T: Optional>(given: &mut T, file: T) {
    if !given.is_given() {
        *given = file;
    }
}

/// Puts the values of the command line after those of the file.
pub fn append<T>(given: &mut Vec<T>, file: Vec<T>) {
    given.splice(..0, file);
}

/// Puts the values of the command line first, for a list in which the first match applies.
pub fn prepend<T>(given: &mut Vec<T>, file: Vec<T>) {
    given.extend(file);
}

/// Works like [`replace`], but an option without initial data keeps that of the file.
pub fn replace_store(given: &mut Option<StoreOption>, file: Option<StoreOption>) {
    if matches!(file, Some(StoreOption::File(_))) {
        given.take_if(|given| *given == StoreOption::Enabled(true));
    }
    replace(given, file);
}

pub fn merge_container(given: &mut ContainerOptions, file: ContainerOptions) {
    *given = take(given).over(file);
}
