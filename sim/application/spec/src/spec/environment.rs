//! Checks `--env`, and reads the files of `--template`.

use std::ffi::OsString;
use std::fs::File;
use std::io::Read as _;
use std::path::{Component, Path, PathBuf};

use seedlog::config::{is_misspelled, suggestion};

use super::error::SpecError;
use super::{Spec, stores};
use crate::secrets::Variables;
use crate::shell::{PLACEHOLDERS, placeholder};

const MAX_TEMPLATE: u64 = 1 << 20;
/// A rendered file is also written without such an extension.
const EXTENSIONS: [&str; 4] = ["template", "tmpl", "tpl", "in"];

/// A configuration file with placeholders.
#[derive(Clone)]
pub struct ConfigTemplate {
    /// Its name in `{dir}`.
    pub name: OsString,
    /// The file in the application's working directory that it hides.
    pub path: Option<PathBuf>,
    pub text: String,
}

/// An argument of the form `[PATH=]FILE`.
pub struct TemplateArgument<'a> {
    pub target: Option<&'a str>,
    pub file: &'a str,
}

impl<'a> TemplateArgument<'a> {
    pub fn parse(given: &'a str, directory: &Path) -> TemplateArgument<'a> {
        match given.split_once('=').filter(|_| !directory.join(given).exists()) {
            Some((target, file)) => TemplateArgument { target: Some(target), file },
            None => TemplateArgument { target: None, file: given },
        }
    }
}

fn relative_path(target: &str) -> Result<PathBuf, SpecError> {
    let parts = Path::new(target).components().filter(|part| *part != Component::CurDir);
    let path: PathBuf = parts.collect();
    if path.file_name().is_some()
        && path.components().all(|part| matches!(part, Component::Normal(_)))
    {
        return Ok(path);
    }
    Err(SpecError::TemplateTarget { target: target.into() })
}

/// Fails if a line has a misspelled placeholder, or refers to a variable that is not set.
fn check_placeholders(spec: &Spec, line: &str, in_files: &Variables) -> Result<(), SpecError> {
    // Short names are too close to the words that a file may use for other purposes.
    let long = ["bootstrap", "registry", "http-port", "broker-host", "broker-port"];
    let chosen = stores::chosen(spec);
    for name in line.match_indices('{').filter_map(|(at, _)| placeholder(line, at)) {
        if let Some(variable) = name.strip_prefix("env:") {
            if std::env::var(variable).is_err() && !in_files.contains_key(variable) {
                return Err(SpecError::UnsetVariable { variable: variable.into() });
            }
        } else if PLACEHOLDERS.contains(&name) || stores::placeholders(spec).contains(&name.into())
        {
            continue;
        } else if let Some(store) =
            chosen.iter().find(|store| name.starts_with(store.product.option))
        {
            let known = store.product.placeholders.join("}, {");
            return Err(SpecError::StorePlaceholder { name: name.into(), known });
        } else if is_misspelled(&name.to_lowercase(), &long) {
            let hint = suggestion(&name.to_lowercase(), &PLACEHOLDERS);
            return Err(SpecError::Placeholder { name: name.into(), hint });
        }
    }
    Ok(())
}

pub fn check_variables(spec: &Spec, in_files: &Variables) -> Result<(), SpecError> {
    let of_processes = spec.process.iter().flat_map(|process| &process.env);
    let of_jobs = spec.setup_jobs.iter().flat_map(|job| &job.env);
    for assignment in spec.env.iter().chain(of_processes).chain(of_jobs) {
        match assignment.split_once('=') {
            Some((name, value)) if !name.is_empty() && !assignment.contains('\0') => {
                check_placeholders(spec, value, in_files)
                    .map_err(|error| error.at(format!("env {name:?}")))?;
            }
            Some(_) | None => return Err(SpecError::EnvSyntax),
        }
    }
    Ok(())
}

pub fn read_templates(spec: &Spec, directory: &Path) -> Result<Vec<ConfigTemplate>, SpecError> {
    let mut all: Vec<ConfigTemplate> = Vec::new();
    for given in &spec.template {
        let TemplateArgument { target, file } = TemplateArgument::parse(given, directory);
        let target = target.map(relative_path).transpose()?;
        let path = directory.join(file);
        let mut bytes = Vec::new();
        let size = File::open(&path)
            .and_then(|it| it.take(MAX_TEMPLATE + 1).read_to_end(&mut bytes))
            .map_err(|error| SpecError::UnreadableTemplate { file: file.into(), source: error })?;
        if size.try_into().is_ok_and(|size: u64| size > MAX_TEMPLATE) {
            return Err(SpecError::LargeTemplate { file: file.into() });
        }
        let text = seedlog_text::decode(&bytes).map_err(|seedlog_text::DecodeError { line }| {
            SpecError::TemplateEncoding { file: file.into(), line }
        })?;
        for (number, line) in (1..).zip(text.lines()) {
            check_placeholders(spec, line, &Variables::new())
                .map_err(|error| error.at(format!("{file}:{number}")))?;
        }
        let has_extension = EXTENSIONS.iter().any(|it| path.extension() == Some(it.as_ref()));
        for name in path.file_name().into_iter().chain(path.file_stem().filter(|_| has_extension)) {
            if all.iter().any(|other| other.name == name) {
                return Err(SpecError::RepeatedTemplate { file: file.into() });
            }
            all.push(ConfigTemplate {
                name: name.into(),
                path: target.clone(),
                text: text.clone(),
            });
        }
    }
    Ok(all)
}
