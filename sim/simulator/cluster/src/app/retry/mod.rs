//! `kind = "retry"`: a pipeline with retry topics, with its feed and its invariant.

mod claims;
mod feed;

use seedlog::client::app::retry::{Retry, Schedule};
use seedlog::ids::TopicName;
use seedlog::machine::Effects;
use seedlog::time::Duration;
use seedlog_invariants::Invariant;

use super::{
    AppKind, AppTable, Begin, HostSetup, HostedApp, TableError, ValueFormat, duration, host, number,
};
use claims::{EachEndsOnce, RetryTopics};
pub use feed::MessagesFeed;

/// Reads NAME, NAME-retry-1 and so on, and writes handled messages to its output.
#[derive(Clone, Default)]
pub struct RetryKind {
    schedule: Schedule,
}

/// The upper limit of `retries`.
const MAX_RETRIES: u32 = 100;

impl RetryKind {
    fn retry(&self, table: &AppTable) -> Retry {
        Retry {
            name: table.input[0].clone(),
            output: table.output[0].clone(),
            format: table.format.of(),
            schedule: self.schedule,
        }
    }

    /// Returns the backoff before each retry. It doubles each time, up to the maximum.
    fn backoffs(&self) -> impl Iterator<Item = Duration> {
        let longest = self.schedule.longest;
        std::iter::successors(Some(self.schedule.first), |pause| Some(pause.saturating_mul(2)))
            .map(move |pause| pause.min(longest))
    }
}

impl AppKind for RetryKind {
    fn formats(&self) -> &'static [ValueFormat] {
        ValueFormat::TYPED
    }

    fn keys(&self) -> &'static [&'static str] {
        &["retries", "backoff.first", "backoff.max"]
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        match key {
            "retries" => self.schedule.retries = number(value)?,
            "backoff.first" => self.schedule.first = duration(value)?,
            _ => self.schedule.longest = duration(value)?,
        }
        if self.schedule.retries > MAX_RETRIES {
            return Err(format!(
                "{value} retries are too many, because each needs a topic: use at most \
                 {MAX_RETRIES}"
            ));
        }
        Ok(())
    }

    fn needs_output(&self) -> bool {
        true
    }

    fn wants_store(&self) -> bool {
        true
    }

    fn writes(&self, table: &AppTable) -> Vec<TopicName> {
        let retry = self.retry(table);
        let mut topics = retry.inputs();
        topics.push(retry.dead_letters());
        topics
    }

    fn refuses(&self, table: &AppTable) -> Option<TableError> {
        let expected = self.retry(table).inputs();
        let message = format!("a retry pipeline must consume {}", expected.join(", "));
        (table.input != expected).then_some(("input", message, "list these topics in this order"))
    }

    fn invariants(&self, table: &AppTable) -> Vec<Box<dyn Invariant>> {
        let retry = self.retry(table);
        let topics = retry.inputs().into_iter().skip(1);
        vec![Box::new(EachEndsOnce::new(RetryTopics {
            input: retry.name.clone(),
            output: retry.output.clone(),
            dead_letters: retry.dead_letters(),
            retries: topics.zip(self.backoffs()).collect(),
            format: retry.format,
            delivery: table.config.delivery,
        }))]
    }

    fn start(&self, setup: &HostSetup, begin: Begin, out: &mut Effects) -> Box<dyn HostedApp> {
        host(setup, self.retry(&setup.table), begin, out)
    }

    fn clone_box(&self) -> Box<dyn AppKind> {
        Box::new(self.clone())
    }
}
