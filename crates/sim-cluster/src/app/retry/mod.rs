//! `kind = "retry"`: a pipeline with retry topics, messages for it, and what must stay true.

mod claims;
mod feed;

use seedlog::client::app::retry::{Retry, Schedule};
use seedlog::ids::TopicName;
use seedlog::machine::Effects;
use seedlog::time::Duration;
use seedlog_sim_check::Invariant;

use super::{
    AppKind, AppTable, Begin, HostSetup, HostedApp, Refusal, ValueFormat, duration, host, number,
};
use claims::{EachEndsOnce, RetryTopics};
pub use feed::MessagesFeed;

/// Its first input is NAME, the others NAME-retry-1 and so on; its output takes what was handled.
#[derive(Clone, Default)]
pub struct RetryKind {
    schedule: Schedule,
}

/// Retries at most.
const MOST_RETRIES: u32 = 100;

impl RetryKind {
    fn retry(&self, table: &AppTable) -> Retry {
        Retry {
            name: table.input[0].clone(),
            output: table.output[0].clone(),
            format: table.format.of(),
            schedule: self.schedule,
        }
    }

    /// How long a message waits for each retry: each time twice as long, up to the longest.
    fn pauses(&self) -> impl Iterator<Item = Duration> {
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
        if self.schedule.retries > MOST_RETRIES {
            return Err(format!("{value} retries, each with its topic: {MOST_RETRIES} at most"));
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

    fn refuses(&self, table: &AppTable) -> Option<Refusal> {
        let wanted = self.retry(table).inputs();
        let what = format!("a retry pipeline consumes {}", wanted.join(", "));
        (table.input != wanted).then_some(("input", what, "name them in this order"))
    }

    fn invariants(&self, table: &AppTable) -> Vec<Box<dyn Invariant>> {
        let retry = self.retry(table);
        let topics = retry.inputs().into_iter().skip(1);
        vec![Box::new(EachEndsOnce::new(RetryTopics {
            input: retry.name.clone(),
            output: retry.output.clone(),
            dead_letters: retry.dead_letters(),
            retries: topics.zip(self.pauses()).collect(),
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
