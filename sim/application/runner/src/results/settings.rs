//! The options on which a report depends. They have no command and no secret.

use std::path::PathBuf;

use seedlog_catalog::stores::{StoreKind, store_named};
use serde::{Deserialize, Serialize};

use crate::claim::{Claim, Kind};
use crate::fault::{Class, Fault};
use crate::plan::Shard;
use crate::spec::RecordedTrial;
use crate::spec::{Accepted, Test};
use crate::transcript::Transcript;
use crate::trial::Finished;

/// What a quick search has started from.
#[derive(Clone, Deserialize, Serialize)]
pub struct QuickSettings {
    pub commit: String,
    pub base: Option<String>,
    pub seed: Option<u32>,
    /// The replay files, which have held.
    pub replays: Vec<String>,
    pub replays_not_run: Vec<String>,
}

#[derive(Clone, Deserialize, Serialize)]
pub struct Settings {
    pub name: String,
    pub claims: Vec<Claim>,
    pub classes: Vec<Class>,
    pub names_classes: bool,
    pub skip: Vec<String>,
    #[serde(default)]
    pub accepted: Vec<Accepted>,
    #[serde(default)]
    pub output_files: Vec<String>,
    /// Whether the user has a test file, to which an entry of `accept` can be added.
    #[serde(default)]
    pub has_file: bool,
    pub shard: Shard,
    pub keep_going: bool,
    pub isolate: bool,
    pub has_check: bool,
    #[serde(default)]
    pub invariants: Vec<String>,
    pub origins: Vec<String>,
    pub stores: Vec<String>,
    pub services: Vec<String>,
    pub outside_servers: Vec<String>,
    #[serde(default)]
    pub assumed_volumes: Vec<String>,
    pub kafka: Option<String>,
    pub rerun_options: String,
    /// The same in all shards of a test.
    #[serde(default)]
    pub digest: u64,
    /// The hash of seedlog and of the application's source, in a shard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quick: Option<QuickSettings>,
    /// Only a test that has just run can write replay files.
    #[serde(skip)]
    test: Option<Box<Test>>,
}

impl Settings {
    pub fn of(test: &Test) -> Settings {
        Settings {
            name: test.name().into(),
            claims: test.claims.clone(),
            classes: test.classes.clone(),
            names_classes: test.names_classes(),
            skip: test.spec.skip.clone(),
            accepted: test.spec.accept.clone(),
            output_files: test.spec.output_file.clone(),
            has_file: test.has_file && test.spec.fault.is_none(),
            shard: test.shard,
            keep_going: !test.spec.fail_fast,
            isolate: test.is_isolated(),
            invariants: test.queries.iter().map(|query| query.invariant.name.clone()).collect(),
            has_check: test.spec.check.is_some(),
            origins: test.origins().iter().map(ToString::to_string).collect(),
            stores: test.products().map(|product| product.name.into()).collect(),
            services: test.services.iter().map(|service| service.name.to_string()).collect(),
            outside_servers: test.outside_servers(),
            assumed_volumes: test.assumed_volumes(),
            kafka: test.kafka.as_ref().map(|kafka| kafka.bootstrap.clone()),
            rerun_options: test.rerun_options(),
            digest: test.digest(),
            build: (test.shard.count > 1).then(|| crate::fingerprint::build(test)),
            quick: test.quick.as_ref().map(|quick| QuickSettings {
                commit: quick.changes.commit.clone(),
                base: quick.changes.base.clone(),
                seed: test.spec.seed,
                replays: names(&quick.replays),
                replays_not_run: names(&quick.unassigned),
            }),
            test: Some(Box::new(test.clone())),
        }
    }

    pub fn products(&self) -> impl Iterator<Item = &'static StoreKind> {
        self.stores.iter().filter_map(|name| store_named(name))
    }

    pub fn compares_content(&self) -> bool {
        Kind::Changed.bound(&self.claims).is_some()
    }

    pub fn replay_file(&self, faults: &[Fault], trial: Option<&Finished>) -> Option<String> {
        let test = self.test.as_ref()?;
        Some(test.replay_file(faults, trial.and_then(|trial| record(test, trial, faults))))
    }
}

fn names(paths: &[PathBuf]) -> Vec<String> {
    paths.iter().map(|path| path.display().to_string()).collect()
}

/// Returns what repeats a trial, for a replay file with some faults.
fn record(test: &Test, trial: &Finished, faults: &[Fault]) -> Option<RecordedTrial> {
    let usage = &trial.observations.clock;
    let conditions = usage.conditions?;
    Some(RecordedTrial {
        seed: conditions.seed,
        digest: usage.digest?,
        checkpoints: Transcript::of(&trial.history).checkpoints(),
        from_search: !conditions.is_rerun,
        repeats_loss: conditions.repeats_loss,
        records_lines: test.records_lines(),
        fault: Some(trial.planned_faults()).filter(|planned| planned != faults),
    })
}
