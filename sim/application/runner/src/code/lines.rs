//! Finds the places of a finding from the lines that its trial has run.

use std::collections::BTreeSet;

use seedlog::ids::TopicName;
use seedlog_judge::lines::Lines;
use seedlog_judge::trial::Finished;
use serde::{Deserialize, Serialize};

use super::{Origin, Place, Sender, Sources};
use crate::diagnosis::{Diagnosis, RequestType};
use crate::history::Destination;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum Part {
    /// The last error branch that ran only in the failing trial.
    Handler,
    Send(TopicName),
    Commit,
}

/// A line, and its part in a failure.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct InvolvedLine {
    pub place: Place,
    pub part: Part,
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
        add(program.last_new_handler(failing, usual, &time), Part::Handler);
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
    Some(lines)
}
