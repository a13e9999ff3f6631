//! Evaluates the expressions that configure one client.
//!
//! - `object` follows maps, structs and builders.
//! - `change` applies the statements that change them.
//! - `value` follows the value of one setting.

mod change;
mod object;
mod value;

use std::collections::{BTreeMap, BTreeSet};

use crate::bindings::{Call, Resolver};
use crate::configuration::Configuration;
use crate::data::Data;
use crate::key::Role;
use crate::library::Library;
use crate::model::Doubt;
use crate::program::Program;
use crate::sites::Imports;
use crate::syntax::{Position, Span};

/// The most expressions that are evaluated for one client. Further ones are unknown.
const MAX_STEPS: u32 = 2000;
const MAX_DEPTH: u32 = 40;

pub struct Evaluator<'a, 'e> {
    resolver: Resolver<'a>,
    imports: &'a Imports<'a>,
    data: &'e mut Data<'a>,
    /// The keys and variables that were traced to a client.
    traced: &'e mut BTreeSet<Position>,
    library: &'static Library,
    role: Role,
    /// The values of the assignments in the current call.
    cache: BTreeMap<Position, Configuration>,
    steps: u32,
    depth: u32,
}

/// What the evaluations of all clients share.
pub struct Context<'a> {
    pub program: &'a Program<'a>,
    pub imports: &'a Imports<'a>,
    pub data: Data<'a>,
    pub traced: BTreeSet<Position>,
}

impl<'a> Context<'a> {
    pub fn evaluator(&mut self, library: &'static Library, role: Role) -> Evaluator<'a, '_> {
        Evaluator {
            resolver: Resolver { program: self.program, stack: Vec::new() },
            imports: self.imports,
            data: &mut self.data,
            traced: &mut self.traced,
            library,
            role,
            cache: BTreeMap::new(),
            steps: 0,
            depth: 0,
        }
    }
}

impl<'a> Evaluator<'a, '_> {
    pub fn external(&self, at: Span) -> Configuration {
        Configuration::unknown(self.role, Doubt::External, &at.place())
    }

    /// Runs one step, unless a limit is reached.
    fn step<T>(&mut self, evaluate: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        if self.steps >= MAX_STEPS || self.depth >= MAX_DEPTH {
            return None;
        }
        self.steps += 1;
        self.depth += 1;
        let result = evaluate(self);
        self.depth -= 1;
        result
    }

    /// Evaluates something in a function, whose parameters have the arguments of this call.
    fn in_call<T>(&mut self, call: Call<'a>, evaluate: impl FnOnce(&mut Self) -> T) -> T {
        let cache = std::mem::take(&mut self.cache);
        self.resolver.stack.push(call);
        let result = evaluate(self);
        self.resolver.stack.pop();
        self.cache = cache;
        result
    }
}
