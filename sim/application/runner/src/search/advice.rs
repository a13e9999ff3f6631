//! Reports the obstacle of a run without faults, for which it reads the application's files.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use seedlog::collections::CompactSort as _;
use seedlog_stores::PRODUCTS;

use crate::conclusion::Undecided;
use crate::coverage::Example;
pub use crate::obstacle::rejections;
use crate::obstacle::{Failure, Obstacle, Project};
use crate::process::preset_variables;
use crate::spec::{Backend, Service, Test};
use crate::text::is_listed;
use crate::trial::Finished;

const MAX_ENTRIES: usize = 3_000;
const MAX_FILES: usize = 500;
const MAX_FILE_BYTES: u64 = 100_000;
const EXTENSIONS: &str =
    "md env yml yaml properties conf ini toml json cfg py js mjs ts go java kt scala cs rb rs";
const SKIPPED_DIRECTORIES: &str = "node_modules vendor venv target build dist obj test tests";

/// Returns the documents, configuration files and sources that are nearest to a directory.
pub fn project_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut directories = VecDeque::from([directory.to_owned()]);
    let mut entries_left = MAX_ENTRIES;
    while let Some(directory) = directories.pop_front() {
        let entries = directory.read_dir().into_iter().flatten().flatten();
        let mut entries = Vec::from_iter(entries.take(entries_left));
        entries.compact_sort_by_key(std::fs::DirEntry::file_name);
        for entry in entries {
            entries_left -= 1;
            let Ok(metadata) = entry.metadata() else { continue };
            let name = entry.file_name().display().to_string();
            let extension = name.rsplit('.').next().unwrap_or_default();
            if metadata.is_dir() && !name.starts_with('.') && !is_listed(SKIPPED_DIRECTORIES, &name)
            {
                directories.push_back(entry.path());
            } else if (is_listed(EXTENSIONS, extension) || name.starts_with(".env"))
                && metadata.is_file()
                && metadata.len() <= MAX_FILE_BYTES
                && files.len() < MAX_FILES
            {
                files.push(entry.path());
            }
        }
    }
    files
}

pub fn obstacle(test: &Test, run: &Finished, failure: Failure) -> Obstacle {
    let paths = project_files(&test.application_directory);
    let files = paths.iter().flat_map(std::fs::read_to_string).collect();
    let project = Project { files, preset_variables: preset_variables(test) };
    Obstacle::of(test, run, failure, &project)
}

pub fn undecided(obstacle: &Obstacle, run: &Finished) -> Undecided {
    Undecided {
        example: Some(Example { trial: run.clone(), round: 0 }),
        hints: vec![obstacle.step.to_string()],
        ..Undecided::new(obstacle.id.with(format!("without faults, {}", obstacle.summary())))
    }
}

/// Describes a run that did not settle, or had no output.
pub fn failed_run(test: &Test, run: &Finished) -> Undecided {
    undecided(&obstacle(test, run, Failure::Unfinished), run)
}

/// Names the option of each store that seems to be behind `--tcp`.
pub fn replaceable_services(test: &Test) -> Vec<String> {
    let mut notes = Vec::new();
    for Service { name, backend } in &test.services {
        let Backend::Tcp(addresses) = backend else { continue };
        let product = PRODUCTS.iter().find(|product| {
            name.to_lowercase().contains(product.option.trim_end_matches("db"))
                || addresses.iter().any(|address| address.port() == product.default_port)
        });
        notes.extend(product.map(|product| {
            format!(
                "--tcp {name} does not test the commits and the errors of {}; {} does, on a \
                 private server and without --check or --reset",
                product.name, product.usage
            )
        }));
    }
    notes
}
