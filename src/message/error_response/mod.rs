//! Builds the error response for a request that is rejected as a whole. Each API carries the error
//! in different fields.

mod controlled;
mod coordinated;
mod served;

pub use self::controlled::{controlled, error_of};
pub use self::coordinated::coordinated;
pub use self::served::served;
