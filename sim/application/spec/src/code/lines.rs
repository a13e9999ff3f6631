//! Finds the places of a finding from the lines that its trial has run.

use std::collections::BTreeSet;
use std::path::Path;

use seedlog::ids::TopicName;
use seedlog_judge::lines::Lines;
use seedlog_judge::trial::Finished;
use seedlog_lines::place_of_setting;
use seedlog_source_settings::{Input, Key};
use serde::{Deserialize, Serialize};

use super::{Origin, Place, Sender, Sources};
use crate::diagnosis::{Cause, Diagnosis, RequestType};
use crate::history::Destination;

const MAX_EARLIER_HANDLERS: usize = 2;
const SETTINGS: [(Cause, Key); 3] = [
    (Cause::Acks, Key::Acks),
    (Cause::RetryWithoutIdempotence, Key::Idempotence),
    (Cause::ReadUncommitted, Key::Isolation),
];

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum Part {
    /// The last error branch that ran only in the failing trial.
    Handler,
    /// Another such branch. One commit can cover several inputs, and a line is recorded only when
    /// it first runs, so the test cannot tell which branch has dropped which input.
    EarlierHandler,
    Send(TopicName),
    Commit,
    /// An SQL statement for a database that only `--check` reads.
    Write,
    /// The name of a client's setting.
    Setting(String),
}

/// A line, and its part in a failure.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct InvolvedLine {
    pub place: Place,
    pub part: Part,
}

/// Returns the setting that the fix of a cause changes.
fn setting_of(cause: Cause, senders: &[Sender]) -> Option<Key> {
    let commits_in_background = senders.iter().any(|sender| {
        sender.request.kind == RequestType::Commit && matches!(sender.origin, Origin::Library(_))
    });
    if cause == Cause::CommitBeforeProcessing && commits_in_background {
        return Some(Key::AutoCommit);
    }
    SETTINGS.into_iter().find(|(known, _)| *known == cause).map(|(_, key)| key)
}

/// Returns the lines that no stack can show, because no thread waits there. `senders` are those
/// that stacks have shown, and `normal` is a run without faults.
pub fn involved_lines(
    sources: &Sources,
    diagnosis: &Diagnosis,
    trial: &Finished,
    normal: Option<&Finished>,
    senders: &[Sender],
) -> Option<Vec<InvolvedLine>> {
    let history = &trial.history;
    let process = diagnosis.instance.as_ref()?.process();
    let failing = trial.observations.lines.get(process)?;
    let usual: Option<&Lines> = normal.and_then(|run| run.observations.lines.get(process));
    let program = sources.program(failing);
    let mut lines = Vec::new();
    let mut add =
        |place: Option<Place>, part| lines.extend(place.map(|place| InvolvedLine { place, part }));
    if let Some((usual, time)) = usual.zip(diagnosis.time_of_dropping(history)) {
        let mut handlers = program.new_handlers(failing, usual, &time).into_iter();
        add(handlers.next(), Part::Handler);
        for place in handlers.take(MAX_EARLIER_HANDLERS) {
            add(Some(place), Part::EarlierHandler);
        }
    }
    let mut requests = diagnosis.decisive_requests(history);
    requests.retain(|request| {
        let is_shown =
            |it: &Sender| it.request == *request && matches!(it.origin, Origin::Project { .. });
        request.by.process() == process && !senders.iter().any(is_shown)
    });
    let batches = history.batches.iter().chain(normal.iter().flat_map(|run| &run.history.batches));
    let own = batches.filter(|batch| batch.by.process() == process);
    let written = BTreeSet::from_iter(own.map(|batch| &batch.to.topic));
    let names = Vec::from_iter(written.iter().map(|topic| &***topic));
    // The lines of a shutdown or a revocation also send and commit, but not for each input.
    let regular = usual.unwrap_or(failing);
    for topic in written {
        let is_harmed = diagnosis.outputs.contains(&Destination::Topic(topic.clone()).to_string());
        let is_decisive = requests.iter().any(|it| it.kind == RequestType::Send(topic.clone()));
        if is_decisive || (is_harmed && diagnosis.is_about_unawaited_send()) {
            add(program.send_to(topic, &names, regular), Part::Send(topic.clone()));
        }
    }
    if requests.iter().any(|request| request.kind == RequestType::Commit) {
        add(program.commit(regular), Part::Commit);
    }
    let repeats_write = matches!(diagnosis.cause, Cause::NonIdempotentWrite | Cause::Zombie);
    if repeats_write && history.calls().is_empty() && names.is_empty() {
        add(program.sql_write(regular), Part::Write);
    }
    // A line that commits is the better place than the setting.
    let is_explained = |key: &Key| *key == Key::AutoCommit && program.commit(regular).is_some();
    if let Some(key) = setting_of(diagnosis.cause, senders).filter(|key| !is_explained(key)) {
        let read = |name: &String| {
            Some(Input { name: name.clone(), text: sources.read(Path::new(name))? })
        };
        let files = Vec::from_iter(failing.files.keys().filter_map(read));
        add(place_of_setting(&files, key), Part::Setting(key.name().into()));
    }
    Some(lines)
}
