//! Says how far an application has come that did not finish.

use std::collections::BTreeSet;

use seedlog::message::Api;

use super::Trial;
use super::normal::{awaits_topics, has_output, silent_member};
use crate::history::{EventKind, Trace};

/// What Kafka's clients print if the brokers lack a protocol, and what the user can do.
const UNSUPPORTED: [(&[&str], &str); 2] = [
    (
        &["SHARE_GROUP_HEARTBEAT", "share group protocol"],
        "it uses a share group (KIP-932), which seedlog does not support",
    ),
    (
        &["STREAMS_GROUP_HEARTBEAT", "STREAMS group protocol"],
        "it uses group.protocol=streams (KIP-1071), which seedlog does not support; set \
         group.protocol=classic",
    ),
];

fn list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    let all: BTreeSet<String> = items.into_iter().map(|it| it.to_string()).collect();
    all.into_iter().take(8).collect::<Vec<String>>().join(", ")
}

impl Trial<'_> {
    fn unsupported_protocol(&self) -> Option<&'static str> {
        self.supervisor.printed().find_map(|line| {
            let mentions = |patterns: &[&str]| patterns.iter().any(|mark| line.contains(mark));
            let found = UNSUPPORTED.iter().find(|(patterns, _)| mentions(patterns));
            found.filter(|_| line.contains("support")).map(|(_, text)| *text)
        })
    }

    pub(super) fn exit_reason(&self) -> String {
        let last = self.history.events.iter().rev().find_map(|event| {
            let EventKind::Exited(how) = &event.kind else { return None };
            Some(format!("{} {how}", event.instance))
        });
        let reason = self.unsupported_protocol().map(Into::into).or(last).unwrap_or_default();
        let has_read = self.history.inputs.iter().any(|trace| !trace.fetches.is_empty());
        let when = if has_read { "finishes" } else { "reads" };
        format!("the application keeps exiting before it {when} a record: {reason}")
    }

    pub(super) fn stall_reason(&self) -> String {
        let (test, history) = (self.context.test, &self.history);
        let done = history.inputs.iter().filter(|it| has_output(test, it)).count();
        let rejected = history.inputs.iter().filter_map(|trace| trace.failure());
        if test.transport.needs_server() && history.server.is_none() {
            let ports = list(&self.supervisor.observations.ports);
            let others = if ports.is_empty() { ports } else { format!("; it listens on {ports}") };
            format!(
                "the application did not listen on the port in PORT, SERVER_PORT and {{http-port}}{others}"
            )
        } else if !history.inputs.iter().any(Trace::is_accepted)
            && let Some(reason) = rejected.min()
        {
            let origin = list(test.origins());
            format!(
                "no input was accepted: {origin} {reason}; check it, and the --value and --header"
            )
        } else if history.clients.is_empty() {
            self.explain_no_connection()
        } else if history.inputs.is_empty() && !test.inputs.is_empty() {
            let fetches = history.requests.keys().filter(|kind| kind.api == Api::Fetch);
            let others = list(fetches.filter_map(|kind| kind.topic.as_ref()));
            let reason = match self.unsupported_protocol() {
                Some(reason) => format!(": {reason}"),
                None if others.is_empty() => String::new(),
                None => format!("; it fetched from {others}"),
            };
            format!(
                "the application never fetched from {}{reason}",
                list(test.inputs.iter().map(|it| &it.name))
            )
        } else if !self.have_all_started() {
            "an instance did not start".into()
        } else if let Some(partition) = self.unread(false) {
            format!("the application did not read {partition} to its end")
        } else if !history.unreadable.is_empty() {
            "the application left a transaction open".into()
        } else if self.proxies.is_busy() {
            "a statement or an HTTP call got no response; it may be waiting for a lock".into()
        } else if self.tables.as_ref().is_some_and(|it| it.read_at.is_none())
            && self.clock.idle() >= test.idle
        {
            "the tables could not be read, because the application keeps them locked".into()
        } else if let Some(failure) = history.check_failure() {
            format!("the check command {failure}")
        } else if let Some(process) = silent_member(test, history).filter(|_| done > 0) {
            format!("{process} is a member of a group, and has not committed an offset")
        } else if (done == 0 || awaits_topics(test, history)) && test.spec.check.is_none() {
            self.explain_no_output()
        } else if done == history.inputs.len() || (done == 0 && !history.checks.is_empty()) {
            "the application had not committed all inputs".into()
        } else if history.offsets.is_empty() {
            format!(
                "{done} of {} inputs have an output; the application commits no offsets and \
                 delivered no later input, so a loss cannot be proven",
                history.inputs.len()
            )
        } else {
            let all = history.inputs.len();
            format!("{done} of {all} inputs have an output, and no commit has passed the others")
        }
    }

    /// Returns a clause with the addresses that the application uses besides the cluster's.
    fn other_peers(&self) -> String {
        let mut peers = self.supervisor.observations.peers.clone();
        peers.remove(&self.registry.address());
        if peers.is_empty() { String::new() } else { format!("; it connected to {}", list(peers)) }
    }

    fn explain_no_connection(&self) -> String {
        const HINT: &str = "it must use the address in KAFKA_BOOTSTRAP_SERVERS or {bootstrap}; set \
                            another variable with --env NAME={bootstrap}, a file with --template, \
                            or a built-in port with --port";
        let peers = self.other_peers();
        match self.cluster.protocol_error() {
            Some(error) => format!("the application never connected; {error}"),
            None if self.supervisor.is_busy() && peers.is_empty() => {
                "the application was still using the CPU, and had not connected yet".into()
            }
            None => format!("the application never connected; {HINT}{peers}"),
        }
    }

    fn explain_no_output(&self) -> String {
        let (test, history) = (self.context.test, &self.history);
        let written = history.logs.iter().filter(|(_, log)| log.end > 0).map(|(it, _)| &it.topic);
        let (outputs, others): (Vec<_>, Vec<_>) = written
            .filter(|it| !test.is_input(it) && !history.preloaded.contains(*it))
            .partition(|it| test.outputs.contains(it));
        let named =
            if test.outputs.is_empty() { "a table or an API".into() } else { list(&test.outputs) };
        if !outputs.is_empty() {
            format!(
                "no record in {named} contains the token of an input; decode them with \
                 --schema TOPIC=FILE or --check"
            )
        } else if others.is_empty() {
            format!("the application produced nothing in {named}{}", self.other_peers())
        } else {
            format!("the application produced nothing in {named}; it wrote to {}", list(others))
        }
    }
}
