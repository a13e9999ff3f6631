//! `sim new`: lists the built-in scenarios, or copies one to a file.

use std::fmt::Write as _;
use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::path::Path;

use super::cli::NewArgs;
use super::output::FileError;
use super::print;
use crate::run::shell_word;
use crate::scenario::starter::Starter;

/// Runs `sim new`.
///
/// # Errors
/// Returns a one-line message for the user.
pub fn command(args: &NewArgs) -> Result<u8, String> {
    let Some(name) = &args.name else {
        print::out(&listed());
        return Ok(0);
    };
    let starter = Starter::named(name).map_err(|error| error.to_string())?;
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
fn write(path: &Path, starter: &Starter) -> Result<(), String> {
    let message = |error: std::io::Error| {
        if error.kind() == ErrorKind::AlreadyExists {
            return format!("{}: already exists; pass a different file name", path.display());
        }
        FileError::unwritable(path, error).into()
    };
    let mut file = File::create_new(path).map_err(message)?;
    file.write_all(starter.text.as_bytes()).map_err(message)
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
            assert_eq!(write(&path, starter), Ok(()));
            let message = write(&path, starter).expect_err("the file exists");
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
