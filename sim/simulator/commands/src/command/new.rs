//! `sim new`: lists the built-in scenarios, or copies one to a file.

use std::fmt::Write as _;
use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::path::Path;

use super::cli::NewArgs;
use super::error::CommandError;
use super::output::FileError;
use super::print;
use crate::run::shell_word;
use crate::scenario::starter::Starter;

/// Runs `sim new`.
pub fn command(args: &NewArgs) -> Result<u8, CommandError> {
    let Some(name) = &args.name else {
        print::out(&listed());
        return Ok(0);
    };
    let starter = Starter::named(name)?;
    let file = args.file.clone().unwrap_or_else(|| starter.file().into());
    if file.as_os_str() == "-" {
        print::out(starter.text);
        return Ok(0);
    }
    write(&file, starter)?;
    let file = shell_word(&file.display().to_string());
    print::out(&format!("Created {file}. Edit it, then run it:\n  sim run {file}\n"));
    Ok(0)
}

/// Formats the name and claim of each built-in scenario, followed by usage hints.
fn listed() -> String {
    let mut text = String::new();
    for starter in Starter::ALL {
        let _ = writeln!(text, "{:<18} {}", starter.name, starter.claim());
    }
    let first = Starter::ALL[0].name;
    let _ = write!(
        text,
        "\nEvery command accepts these names. To run a scenario:\n  sim run {first}\nTo copy it to \
         {first}.toml for editing:\n  sim new {first}\n"
    );
    text
}

/// Writes a new file. An existing one is not overwritten.
fn write(path: &Path, starter: &Starter) -> Result<(), FileError> {
    let written =
        File::create_new(path).and_then(|mut file| file.write_all(starter.text.as_bytes()));
    written.map_err(|error| {
        if error.kind() == ErrorKind::AlreadyExists {
            FileError::Exists(path.into())
        } else {
            FileError::unwritable(path, error)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the test needs a temporary directory")]
    fn a_starter_is_copied_and_never_overwrites_a_file() {
        let name = format!("sim-{}-starter.toml", std::process::id());
        let path = std::env::temp_dir().join(name);
        for starter in Starter::ALL {
            write(&path, starter).expect("the file is new");
            let message = write(&path, starter).expect_err("the file exists").to_string();
            assert!(message.ends_with("already exists; pass a different file name"), "{message}");
            assert_eq!(std::fs::read_to_string(&path).expect("the file is readable"), starter.text);
            std::fs::remove_file(&path).expect("the file exists");
        }
    }

    #[test]
    fn the_list_fits_a_terminal() {
        for line in listed().lines() {
            assert!(line.chars().count() <= 120, "{line}");
        }
    }
}
