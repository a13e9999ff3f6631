//! A password that cannot be printed by accident.

/// It implements neither `Debug` nor `Display`, so no type that contains it can derive them.
#[derive(Clone, Default)]
pub struct Password(String);

impl Password {
    pub const fn new(text: String) -> Password {
        Password(text)
    }

    pub fn expose(&self) -> &str {
        &self.0
    }
}
