//! Reads the files of `--env-file`, and finds the `.env` files that an application may load.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use super::SpecError;
use crate::secrets::{Variables, parse_variables};
use seedlog_sim_cluster::scenario::text::decoded;

const MAX_BYTES: u64 = 1 << 20;

fn read(path: &Path) -> io::Result<Variables> {
    let mut bytes = Vec::new();
    let mut file = File::open(path)?.take(MAX_BYTES);
    file.read_to_end(&mut bytes)?;
    if file.limit() == 0 {
        return Err(io::Error::other("it has 1 MiB or more"));
    }
    let text = decoded(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into());
    Ok(parse_variables(&text))
}

pub fn read_files(files: &[String], directory: &Path) -> Result<Variables, SpecError> {
    let mut variables = Variables::new();
    for file in files {
        let read = read(&directory.join(file));
        variables.extend(
            read.map_err(|source| SpecError::UnreadableEnvFile { file: file.clone(), source })?,
        );
    }
    Ok(variables)
}

fn is_dotenv(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_sample =
        ["example", "sample", "template", "dist"].iter().any(|word| name.contains(word));
    (name.starts_with(".env") || name.ends_with(".env")) && !is_sample && path.is_file()
}

/// Returns the variables of each such file in some directories, and in those above them up to the
/// root of their repository.
pub fn nearby(directories: impl Iterator<Item = PathBuf>) -> Vec<Variables> {
    let mut files = std::collections::BTreeSet::new();
    for directory in directories.flat_map(|directory| directory.canonicalize()) {
        let levels = directory.ancestors().position(|parent| parent.join(".git").exists());
        for parent in directory.ancestors().take(levels.unwrap_or(0) + 1) {
            let entries = parent.read_dir().into_iter().flatten().flatten();
            files.extend(entries.map(|entry| entry.path()).filter(|path| is_dotenv(path)));
        }
    }
    files.iter().flat_map(|file| read(file)).collect()
}
