//! The admin client of the workload.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::CallId;
use seedlog::message::{Request, Response};
use seedlog::op::{Op, Outcome};
use seedlog_cluster::cluster::Process;
use seedlog_cluster::scenario::script::Part;
use seedlog_world::{ProcessId, World};

/// The pending requests and awaited responses of the admin client.
#[derive(Clone, Debug)]
pub struct AdminClient {
    pub process: ProcessId,
    calls: u64,
    pending: BTreeMap<CallId, Arc<Op>>,
    /// The responses that have not been collected with [`Self::take`] yet.
    responses: BTreeMap<CallId, Outcome>,
    awaited: Option<CallId>,
    /// The requests that wait for new brokers to join, each with those brokers.
    pub postponed: Vec<(Vec<ProcessId>, Request)>,
}

impl AdminClient {
    #[must_use]
    pub fn new(process: ProcessId) -> Self {
        AdminClient {
            process,
            calls: 0,
            pending: BTreeMap::new(),
            responses: BTreeMap::new(),
            awaited: None,
            postponed: Vec::new(),
        }
    }

    /// Sends one request.
    pub fn ask(&mut self, world: &mut World<Process>, request: Request) -> CallId {
        self.calls += 1;
        let call = CallId(self.calls);
        let op = Arc::new(Op::Admin(request));
        self.pending.insert(call, Arc::clone(&op));
        world.call(self.process, call, op);
        call
    }

    /// Sends one request, and keeps its response for [`Self::take`].
    pub fn ask_and_wait(&mut self, world: &mut World<Process>, request: Request) -> CallId {
        let call = self.ask(world, request);
        self.awaited = Some(call);
        call
    }

    /// Returns the call of the latest request.
    #[must_use]
    pub fn latest_call(&self) -> CallId {
        CallId(self.calls)
    }

    /// Returns the requests that are postponed or have no response yet.
    pub fn outstanding(&self) -> impl Iterator<Item = &Request> {
        let sent = self.pending.values();
        let sent = sent.filter_map(|op| if let Op::Admin(it) = &**op { Some(it) } else { None });
        sent.chain(self.postponed.iter().map(|(_, request)| request))
    }

    /// Returns whether a request to start a reassignment of this partition is outstanding.
    #[must_use]
    pub fn is_reassigning(&self, part: &Part) -> bool {
        self.outstanding().any(|request| {
            let Request::AlterPartitionReassignments(request) = request else { return false };
            request.partitions.iter().any(|(topic, partition, to)| {
                (topic, *partition) == (&part.topic, part.partition) && to.is_some()
            })
        })
    }

    /// Removes and returns the response to a request.
    pub fn take(&mut self, call: CallId) -> Option<Outcome> {
        self.responses.remove(&call)
    }

    pub fn returned(&mut self, call: CallId, outcome: &Outcome) {
        self.pending.remove(&call);
        if self.awaited == Some(call) {
            self.awaited = None;
            self.responses.insert(call, outcome.clone());
        }
    }

    /// Handles the death of the process. Returns the number of requests that will never get a
    /// response.
    pub fn gone(&mut self) -> u64 {
        let lost = u64::try_from(self.pending.len()).expect("a length fits u64");
        self.pending.clear();
        if let Some(call) = self.awaited.take() {
            self.responses.insert(call, Outcome::Unknown(ErrorCode::NetworkException));
        }
        lost
    }
}

/// Checks that every topic in a CreateTopics response now exists.
///
/// # Errors
/// Returns the error of the request, or of the first topic that was not created.
pub fn created(outcome: &Outcome) -> Result<(), String> {
    match outcome {
        Outcome::Answered(response) => {
            let Response::CreateTopics(response) = &**response else {
                return Err(format!("expected a CreateTopics response, got {:?}", response.api()));
            };
            let is_created =
                |error| matches!(error, ErrorCode::None | ErrorCode::TopicAlreadyExists);
            match response.topics.iter().find(|topic| !is_created(topic.error)) {
                Some(topic) => Err(format!("{}: {:?}", topic.name, topic.error)),
                None => Ok(()),
            }
        }
        Outcome::Failed(error) | Outcome::Unknown(error) => Err(format!("{error:?}")),
        Outcome::Done
        | Outcome::Sent { .. }
        | Outcome::Polled(_)
        | Outcome::Rebalanced(_)
        | Outcome::Committed(_) => Err("no response".into()),
    }
}
