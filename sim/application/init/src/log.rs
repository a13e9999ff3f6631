//! Recognizes in the application's output what its environment lacks.

use seedlog_runner::{FirstRun, Note, application_error};

use crate::text::{capture_all, distinct, head, regex};

const MAX_BYTES: usize = 150_000;
const LAST_LINES: usize = 5;

/// The lines that the application has printed, without stack frames of the JVM.
#[derive(Default)]
pub struct Log(pub String);

/// Returns the last few lines that have any text.
pub fn last_lines<'a>(lines: impl DoubleEndedIterator<Item = &'a str>) -> Vec<&'a str> {
    let mut last = Vec::from_iter(lines.rev().filter(|it| !it.trim().is_empty()).take(LAST_LINES));
    last.reverse();
    last
}

impl Log {
    fn of_notes<'a>(notes: impl Iterator<Item = &'a Note>) -> Log {
        let lines =
            notes.filter(|note| !note.process.is_empty()).map(|note| head(&note.message, 1_500));
        let lines: Vec<&str> = lines.filter(|line| !line.starts_with("\tat ")).collect();
        Log(crate::text::tail(&lines.join("\n"), MAX_BYTES).into())
    }

    pub fn whole(run: &FirstRun) -> Log {
        Log::of_notes(run.log.iter())
    }

    /// Returns what followed the inputs of a topic or a route, with the responses to them.
    pub fn after_inputs(run: &FirstRun, flow: &seedlog_runner::Flow) -> Log {
        let mut log = Log::of_notes(run.log.iter().filter(|note| flow.period.contains(&note.at)));
        log.0.extend(flow.refusals.iter().map(|refusal| format!("\n{refusal}")));
        log
    }

    pub fn error(&self) -> Option<String> {
        // Clients log these while a topic is created, and exporters because they are refused.
        let harmless = regex!(
            r"Response Metadata|UNKNOWN_TOPIC_OR|LEADER_NOT_AVAILABLE",
            r"|(?i:zipkin|otlp|jaeger|eureka|export (spans|traces|metrics|logs))"
        );
        let lines = self.0.lines().filter(|line| !harmless.is_match(line));
        application_error(&lines.collect::<Vec<_>>())
    }

    pub fn lacks_table(&self) -> bool {
        let missing =
            regex!(r"(?i)(relation|table|schema) \S+ (does not|doesn't) exist|missing table");
        // PostgreSQL reports this for DROP .. IF EXISTS.
        self.0.lines().any(|line| missing.is_match(line) && !line.contains("exist, skipping"))
    }

    /// Returns whether the application has failed to create tables that were there already.
    pub fn has_table_conflict(&self) -> bool {
        regex!(
            r"(?im)(relation|table|type) \S+ already exists($|[^,])|non-empty schema|Dirty database"
        )
        .is_match(&self.0)
    }

    /// Returns whether a row refers to one that the database does not have.
    pub fn lacks_row(&self) -> bool {
        regex!(
            r"violates foreign key|foreign key constraint fails|No value present|no rows in result",
            r"|[.\s](Entity|Resource)?NotFoundException"
        )
        .is_match(&self.0)
    }

    pub fn missing_variables(&self) -> Vec<String> {
        let complaint = regex!(
            r"(?i)KeyError|placeholder|required|missing|not (set|defined|found)|must be|undefined"
        );
        let lines = self.0.lines().filter(|line| complaint.is_match(line));
        let names = lines.flat_map(|line| {
            capture_all(regex!(r"\b([A-Z][A-Z0-9]*_[A-Z0-9_]+|TOPIC|PORT|BROKERS?)\b"), line)
        });
        let settings = capture_all(regex!(r"(?m)^(\w+)\n\s*[fF]ield required"), &self.0);
        distinct(names.chain(settings).map(str::to_uppercase))
    }

    /// Returns the services that Spring Cloud's load balancer has not found.
    pub fn unknown_services(&self) -> Vec<&str> {
        let message = regex!(
            r"(?:available for service:|instance for the service",
            r"|No instances available for) ([\w-]+)"
        );
        distinct(capture_all(message, &self.0))
    }
}
