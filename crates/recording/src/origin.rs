//! Tells apart the recordings of the commands that have a format of their own.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

/// A command that writes recordings, other than those of a simulation or a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Origin {
    /// `sim serve --record`.
    Serve,
    /// `sim test --record`.
    Test,
}

impl Origin {
    /// Returns the text at the start of its recordings, which the version follows.
    #[must_use]
    pub const fn magic(self) -> &'static str {
        match self {
            Origin::Serve => "seedlog served cluster ",
            Origin::Test => "seedlog trials ",
        }
    }

    /// Returns the command that has written a file, in any version.
    #[must_use]
    pub fn of(path: &Path) -> Option<Origin> {
        // Reading from a pipe would consume its content.
        if !path.is_file() {
            return None;
        }
        let mut start = Vec::new();
        File::open(path).ok()?.take(64).read_to_end(&mut start).ok()?;
        [Origin::Serve, Origin::Test]
            .into_iter()
            .find(|origin| start.starts_with(origin.magic().as_bytes()))
    }
}
