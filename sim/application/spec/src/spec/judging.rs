//! Extracts the options on which the verdict depends.

use seedlog::collections::CollectTree as _;

use super::{Backend, Test};
use crate::pace::IdleOption;
use crate::scope::{Ignored, Scope};

const CONTAINER_PROGRAMS: &[&str] =
    &["ctr", "docker", "docker-compose", "finch", "kubectl", "nerdctl", "podman", "podman-compose"];
const CONTAINER_VERBS: &[&str] = &["exec", "run", "start", "up"];

/// Returns words such as `docker run` if a line of shell code has them.
fn container_command(line: &str) -> Option<String> {
    let mut words =
        line.split([' ', '\t', '"', '\'', '(']).take_while(|word| !word.starts_with('#'));
    let program = words.find_map(|word| {
        word.rsplit('/').next().filter(|name| CONTAINER_PROGRAMS.contains(name))
    })?;
    let verb = words.find(|word| CONTAINER_VERBS.contains(word))?;
    Some(format!("`{program} {verb}`"))
}

impl Test {
    /// Returns a command that starts a container, in a process or in the shell script that it runs.
    pub fn container_command(&self) -> Option<String> {
        self.processes.iter().find_map(|process| {
            let command = process.command.join(" ");
            let scripts = command.split(' ').filter(|word| word.ends_with(".sh"));
            let texts = scripts.flat_map(|script| {
                std::fs::read_to_string(self.application_directory.join(script))
            });
            texts
                .chain([command.clone()])
                .find_map(|text| text.split(['\n', ';', '&', '|']).find_map(container_command))
        })
    }

    /// Returns the options that decide which writes are judged.
    pub fn judged_scope(&self) -> Scope {
        let services = self.services.iter();
        let mocks = services.filter(|service| matches!(service.backend, Backend::Mock { .. }));
        Scope {
            named: self.destinations(),
            claims: self.claims.clone(),
            processes: self.processes.iter().map(|process| process.name.to_string()).collect(),
            mocks: mocks.map(|service| service.name.to_string()).collect(),
            container_command: self.container_command(),
            output_files: self.spec.output_file.clone(),
            accepts_broadcast: self.spec.accept.iter().any(|entry| entry.is_broadcast()),
            has_reset: self.spec.reset.is_some(),
            invariants: self.queries.iter().map(|query| query.invariant.clone()).collect(),
            max_recovery: self.max_recovery,
            intent: self.intent.clone(),
            one_of: self.spec.one_of.clone(),
            chosen_statuses: self
                .spec
                .route
                .iter()
                .flat_map(|route| route.statuses.clone())
                .filter(|status| *status >= 400)
                .collect_tree(),
            ignored: Ignored {
                files: self.spec.ignore_file.clone(),
                errors: self.spec.ignore_error.clone(),
                topics: self.spec.ignore_topic.clone(),
                tables: self.spec.ignore_table.clone(),
                calls: self.spec.ignore_call.clone(),
                processes: self.spec.ignore_process.clone(),
                fields: self.spec.ignore_field.clone(),
            },
        }
    }

    pub const fn idle_option(&self) -> IdleOption {
        IdleOption { time: self.idle, is_given: self.spec.idle.is_some() }
    }
}
