//! Reads the settings that the command line selects, and simulates them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use toml::{Table, Value};

use super::analysis::Plan;
use super::cache::Cache;
use super::error::CheckError;
use super::outcome::{Checked, Unreadable};
use super::progress::Progress;
use super::remedy::FILE;
use super::render::{Rendered, Renderer};
use super::saved::slug;
use super::verdict::{Roles, Summary};
use crate::CheckArgs;
use seedlog_cluster::scenario::claims::Claim;
use seedlog_cluster::scenario::deployment::{
    Application, Assumptions, Deployment, Options, Place, Repository, ScanOptions, ScanProgress,
};
use seedlog_cluster::scenario::read::suggestion;
use seedlog_cluster::scenario::{Client, Scenario};
use seedlog_commands::command::output::FileKind;
use seedlog_commands::command::progress::catch_ctrl_c;

pub struct Checker<'a> {
    args: &'a CheckArgs,
    options: Options,
    /// `--claim`, as keys of `[claims]` with their values.
    claims: Table,
    cache: Cache,
    assumptions: Assumptions,
    rendered: Vec<Rendered>,
    pub progress: Progress,
}

impl<'a> Checker<'a> {
    pub fn new(args: &'a CheckArgs) -> Result<Checker<'a>, CheckError> {
        let options = Options {
            profiles: args.profile.clone(),
            variables: assignments("--var", &args.var)?,
            client: args.client.as_deref().and_then(Client::parse),
        };
        let mut claims = Table::new();
        for (key, bound) in assignments("--claim", &args.claim)? {
            let number = bound.parse().map(Value::Integer);
            claims.insert(key, number.unwrap_or_else(|_| bound.trim_matches('"').into()));
        }
        let mut assumptions = Assumptions::default();
        args.assume.iter().try_for_each(|text| assumptions.add(text))?;
        Ok(Checker {
            args,
            options,
            claims,
            cache: Cache::default(),
            assumptions,
            rendered: Vec::new(),
            progress: Progress::start(),
        })
    }

    pub fn read_files(&self) -> Result<Deployment, CheckError> {
        Deployment::read(&self.args.files, &self.options).map_err(CheckError::Settings)
    }

    pub fn read_repository(
        &mut self,
        mut files: Vec<PathBuf>,
        other_files: Vec<PathBuf>,
    ) -> Result<Repository, CheckError> {
        let mut scan = ScanOptions::default();
        scan.roots.clone_from(&self.args.files);
        scan.other_files = other_files;
        scan.is_report = Some(FileKind::is_report);
        scan.includes_development = self.args.include_dev;
        let mut renderer = Renderer {
            paths: &mut files,
            scan: &mut scan,
            runs_tools: !self.args.no_render,
            progress: &self.progress,
            rendered: Vec::new(),
        };
        renderer.render_all();
        self.rendered = renderer.rendered;
        let show = |ScanProgress { stage, done, total, .. }| {
            self.progress.stage(format!("{stage}: {done} of {total}"));
        };
        let repository =
            Repository::scan_assuming(&files, &self.options, &scan, &mut self.assumptions, &show);
        let is_assumed = self.assumptions.used().next().is_some();
        if repository.applications.is_empty() && repository.development.is_empty() && !is_assumed {
            return Err(CheckError::NothingFound(self.args.files[0].clone()));
        }
        Ok(repository)
    }

    pub fn check_files<'d>(&mut self, deployment: &'d Deployment) -> Result<Summary<'d>, CheckError>
    where
        'a: 'd,
    {
        expect_topics(&[deployment], &self.args.topic)?;
        catch_ctrl_c();
        self.check(deployment, Roles::of(&[deployment]))
    }

    pub fn check_repository<'d>(
        &mut self,
        repository: &'d Repository,
    ) -> Result<Vec<Checked<'d>>, CheckError>
    where
        'a: 'd,
    {
        let chosen = chosen_applications(&repository.applications, &self.args.application)?;
        let variants = chosen.iter().flat_map(|application| &application.variants);
        let deployments = Vec::from_iter(variants.flat_map(|variant| &variant.deployment));
        expect_topics(&deployments, &self.args.topic)?;
        let roles = Roles::of(&deployments);
        catch_ctrl_c();
        let mut all = Vec::new();
        for (number, application) in (1..).zip(&chosen) {
            self.progress.set_position(number, chosen.len());
            let checked = self.check_application(application, roles)?;
            let mut results = checked.results.iter();
            if !results.all(|result| matches!(result, Ok(summary) if summary.analyses.is_empty())) {
                all.push(checked);
            }
        }
        Ok(all)
    }

    fn check_application<'d>(
        &mut self,
        application: &'d Application,
        roles: Roles,
    ) -> Result<Checked<'d>, CheckError>
    where
        'a: 'd,
    {
        let mut results = Vec::new();
        for (number, variant) in (1..).zip(&application.variants) {
            let prefix = slug(&format!("{} {number}", application.name.escape_debug()));
            results.push(match &variant.deployment {
                Ok(deployment) => match self.check(deployment, roles) {
                    Ok(summary) => Ok(Summary { prefix, ..summary }),
                    Err(CheckError::Settings(error)) => {
                        let file = deployment.files().first().map(|(name, _)| (*name).into());
                        let place = file.map(|file| Place { file, line: None });
                        Err(Unreadable { error, place, unread: &[] })
                    }
                    Err(error) => return Err(error),
                },
                Err(error) => Err(Unreadable {
                    error: error.clone(),
                    place: variant.error_place(),
                    unread: &application.unread,
                }),
            });
        }
        Ok(Checked { application, results })
    }

    fn check<'d>(
        &mut self,
        deployment: &'d Deployment,
        roles: Roles,
    ) -> Result<Summary<'d>, CheckError>
    where
        'a: 'd,
    {
        let mut parts = Vec::new();
        for part in deployment.applications() {
            parts.extend(part.assuming(&mut self.assumptions).map_err(CheckError::Settings)?);
        }
        let Checker { args, claims, progress, cache, .. } = &*self;
        let mut analyses = Vec::new();
        for part in parts.into_iter().map(Arc::new) {
            for topics in chosen_topics(&part, &args.topic) {
                let plan = Plan { deployment: &part, topics, claims, args, progress, cache };
                analyses.push(plan.analyze()?);
            }
        }
        Ok(Summary { deployment, analyses, args, roles, prefix: String::new() })
    }

    /// Removes the spinner, and returns what the results rest on.
    pub fn finish(self, summaries: &[&Summary<'_>]) -> Result<Premises, CheckError> {
        let claims = match summaries.iter().find_map(|summary| summary.analyses.first()) {
            Some(analysis) => analysis.claims.clone(),
            None => {
                let scenario =
                    Scenario::parse(FILE, &format!("[group]\n[claims]\n{}", self.claims), &[]);
                scenario
                    .map_err(|error| {
                        CheckError::of_claim(&error).unwrap_or(CheckError::Claim(error))
                    })?
                    .claims
            }
        };
        Ok(Premises { claims, assumptions: self.assumptions, rendered: self.rendered })
    }
}

pub struct Premises {
    pub claims: Vec<Claim>,
    pub assumptions: Assumptions,
    pub rendered: Vec<Rendered>,
}

fn assignments(flag: &'static str, all: &[String]) -> Result<BTreeMap<String, String>, CheckError> {
    let mut values = BTreeMap::new();
    for text in all {
        let (name, value) = text.split_once('=').ok_or(CheckError::Assignment { flag })?;
        values.insert(name.trim().into(), value.trim().into());
    }
    Ok(values)
}

fn chosen_applications<'a>(
    all: &'a [Application],
    names: &[String],
) -> Result<Vec<&'a Application>, CheckError> {
    let names = names.iter().map(|name| name.trim_start_matches("./").trim_end_matches('/'));
    let names = Vec::from_iter(names);
    let known = Vec::from_iter(all.iter().map(|application| application.name.as_str()));
    if let Some(&name) = names.iter().find(|name| !known.contains(name)) {
        let hint = suggestion(name, &known);
        return Err(CheckError::UnknownApplication { name: name.into(), hint });
    }
    let all = all.iter();
    Ok(all.filter(|application| names.is_empty() || names.contains(&&*application.name)).collect())
}

/// Returns the topics to check. Each list has topics with equivalent settings.
fn chosen_topics(deployment: &Deployment, chosen: &[String]) -> Vec<Vec<String>> {
    let groups = deployment.topic_groups();
    let known = groups.concat();
    // An application that does not name its topics may use a chosen one.
    let is_unnamed = known.iter().take(1).any(|name| !deployment.names_topic(name));
    if chosen.is_empty() || is_unnamed {
        return groups;
    }
    chosen.iter().filter(|name| known.contains(name)).map(|name| vec![name.clone()]).collect()
}

fn expect_topics(deployments: &[&Deployment], chosen: &[String]) -> Result<(), CheckError> {
    if chosen.is_empty() {
        return Ok(());
    }
    let parts = deployments.iter().flat_map(|deployment| deployment.applications());
    let mut known = Vec::from_iter(parts.flat_map(|part| part.topic_groups().concat()));
    let Some(name) = chosen.iter().find(|name| !known.contains(name)) else { return Ok(()) };
    known.retain(|topic| deployments.iter().any(|deployment| deployment.names_topic(topic)));
    let hint = match known.is_empty() {
        true => "add a file that does, or omit --topic".into(),
        false => suggestion(name, &Vec::from_iter(known.iter().map(String::as_str))),
    };
    Err(CheckError::UnknownTopic { name: name.clone(), hint })
}
