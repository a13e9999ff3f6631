//! Bounds on the time, memory and stack that a schema or a record can take.

pub const MAX_SCHEMA_BYTES: usize = 1 << 20;
/// Levels of nested types, and of imports.
pub const SCHEMA_DEPTH: usize = 32;
pub const IMPORTS: usize = 100;
pub const RECORD_BYTES: usize = 8 << 20;
pub const VALUE_DEPTH: usize = 100;
pub const TEMPLATE_BYTES: usize = 256 << 10;
pub const REGISTRY_ENTRIES: usize = 10_000;
pub const REGISTRY_BYTES: usize = 64 << 20;

/// The work left for one traversal, in bytes. A few bytes of input can describe a huge value.
pub struct Budget(usize);

impl Budget {
    const BYTES_PER_VALUE: usize = 64;

    pub fn for_record() -> Self {
        Self(2 * RECORD_BYTES)
    }

    pub fn for_template() -> Self {
        Self(TEMPLATE_BYTES)
    }

    /// Accounts for one value with `bytes` of content. After one failure, all calls fail.
    pub fn consume(&mut self, bytes: usize, depth: usize) -> Result<(), OverBudget> {
        self.0 = self.0.saturating_sub(bytes).saturating_sub(Self::BYTES_PER_VALUE);
        if depth > VALUE_DEPTH {
            self.0 = 0;
        }
        self.check()
    }

    pub fn check(&self) -> Result<(), OverBudget> {
        if self.0 > 0 {
            return Ok(());
        }
        Err(OverBudget)
    }
}

/// A traversal has used up its [`Budget`].
#[derive(Debug, thiserror::Error)]
#[error("too large, or nested more than {VALUE_DEPTH} levels deep; simplify it")]
pub struct OverBudget;
