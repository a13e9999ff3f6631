//! Describes faults in words.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use seedlog::message::Api;
use seedlog_catalog::stores::{S3, STORES};

use super::action::record_actions;
use super::{
    ATTEMPTS, Action, CallPoint, Class, Failure, Fault, KafkaFailure, Target, When, load, records,
};

impl Fault {
    /// Names its call, as in `POST /charges to payments`.
    fn call_name(&self) -> Option<String> {
        let point = self.call.as_ref()?;
        // As in the names of tables, the first product is implied.
        let product = point.product().filter(|product| *product != STORES[0]);
        let store = product.map(|product| format!(" ({})", product.name)).unwrap_or_default();
        Some(match self.request {
            Target::SqlCommit => format!("COMMIT of {point}{store}"),
            Target::SqlStatement => format!("{point}{store}"),
            Target::Command => point.to_string(),
            Target::Http | Target::Tcp | Target::Kafka(_) | Target::Registry | Target::None => {
                format!("{point} to {}", point.dependency)
            }
        })
    }

    /// Names the error that it injects into a call, in the words of the store.
    fn error_description(&self) -> Option<&'static str> {
        let parsed = self.parse().ok()?;
        let Some(product) = self.call.as_ref()?.product() else { return parsed.code };
        let chosen = parsed.code.and_then(|code| product.error_with_code(code));
        Some(chosen.or(product.error_of_kind(parsed.error_kind()?))?.description)
    }

    fn describe_registry(&self) -> String {
        let state =
            if self.action == Action::Silence { "did not respond" } else { "was unavailable" };
        let seconds = self.duration().as_secs();
        let first = self.after_requests.unwrap_or(0).saturating_add(1);
        format!("the schema registry {state} for {seconds} s from request {first} on")
    }

    fn describe_race(&self, name: &str, request: &str) -> String {
        let limit = self.seconds.map(|seconds| format!(" for up to {seconds} s"));
        let other = self.of_other_handler().and_then(|other| other.call_name());
        let end = other.map_or("while other handlers ran".into(), |request| {
            format!("until another handler came to its {request}")
        });
        let side = if self.when == When::After { "after" } else { "before" };
        format!("{name} was delayed {side} its {request}{} {end}", limit.unwrap_or_default())
    }

    /// Describes the fault as something that happened to an instance or a process.
    pub fn describe(&self, name: &str) -> String {
        let text = self.describe_action(name);
        let input = match self.event_type.as_deref() {
            None => return text,
            Some(Fault::DEFAULT_TYPE) => "an input of the default type".into(),
            Some(event_type) => format!("an input with {event_type}"),
        };
        match self.after_requests {
            Some(passed) => format!("{text} (at request {} for {input})", passed.saturating_add(1)),
            None => format!("{text} (for {input})"),
        }
    }

    #[expect(clippy::too_many_lines, reason = "it is a table")]
    fn describe_action(&self, name: &str) -> String {
        let api = self.request.name();
        let topic = self.topic.as_deref().unwrap_or_default();
        let target = if topic.is_empty() { String::new() } else { format!(" for {topic}") };
        let request = self.call_name().unwrap_or(format!("{api} request{target}"));
        let moment = match self.when {
            When::After if self.request == Api::Fetch => format!("as it received records{target}"),
            When::After if self.request == Target::SqlStatement => {
                format!("just after its {request}")
            }
            When::Before => format!("before its {request} took effect"),
            When::After => format!("just after its {request} took effect"),
            When::EarlyCommit => "just after a commit".into(),
        };
        let seconds = self.duration().as_secs();
        let status = self.status.map(|status| format!("status {status}")).unwrap_or_default();
        let attempts = self.attempts.unwrap_or(ATTEMPTS);
        let parsed = self.parse().ok();
        let failure = parsed.as_ref().and_then(|fault| fault.effect.failure());
        let error =
            parsed.and_then(|fault| fault.error()).map_or(status, |error| error.name().into());
        let store_error = self.error_description().unwrap_or("a failure response");
        let store = self.store.as_deref().unwrap_or_default();
        match self.action {
            _ if self.is_recurring() => {
                let first = Fault { attempts: None, ..self.clone() }.describe(name);
                format!("{first}, and then again up to once a second for {attempts} s")
            }
            Action::SteadyInput | Action::Backlog => load::describe(self, name),
            record_actions!() => records::describe(self, name),
            Action::Race => self.describe_race(name, &request),
            Action::Lag => {
                let index = self.partition.map(|index| format!("-{index}")).unwrap_or_default();
                format!("the records of {topic}{index} reached {name} up to {seconds} s late")
            }
            Action::Upgrade => format!("an upgrade of {} began", self.process),
            Action::Rollback => format!("a rollback of {} began", self.process),
            Action::RollingReplacement => format!("{name} was replaced in a rolling deploy"),
            Action::ScaleOutAndIn => format!("{name} was scaled out and in, with slow rebalances"),
            Action::BrokerRestart => format!("the brokers of {name} were restarted one by one"),
            Action::NewAddress => format!("the brokers of {name} restarted with new addresses"),
            Action::StaleBroker => {
                format!(
                    "the broker of {name} was cut off from the cluster for {seconds} s, {moment}"
                )
            }
            Action::Throttle => {
                let time = describe_millis(self.latency());
                format!("for {seconds} s, a quota throttled each {request} of {name} by {time}")
            }
            Action::DelayedFailover => {
                let side = if self.when == When::After { "the response to " } else { "" };
                format!("leaders moved while {side}one {request} of {name} was {seconds} s late")
            }
            Action::Kill if self.request.is_none() => format!("{name} was killed"),
            Action::Terminate if self.request.is_none() => format!("{name} got SIGTERM"),
            Action::Kill => format!("{name} was killed {moment}"),
            Action::Terminate => format!("{name} got SIGTERM {moment}"),
            Action::Pause if self.seconds.is_some() => {
                format!("{name} was paused {moment}, for {seconds} s and until its session ended")
            }
            Action::Pause => format!("{name} was paused {moment}, until its session ended"),
            Action::LongPause => {
                format!("{name} was paused {moment}, until its session and transaction ended")
            }
            Action::Fence => format!("the producer of {name} was fenced {moment}"),
            Action::LoseResponse | Action::Disconnect => {
                format!("{name} lost its connection {moment}")
            }
            Action::SerializationFailure | Action::LockTimeout => {
                format!("{name} got {store_error} for one {request}")
            }
            Action::UnknownCommit => format!("{name} got {store_error} {moment}"),
            Action::PartialFailure if self.attempts.is_some() => {
                format!("{name} got {store_error} in up to {attempts} batches with {request}")
            }
            Action::PartialFailure => {
                format!("{name} got {store_error} for one item of a batch with {request}")
            }
            Action::ReplacedPrimary => {
                format!("{name} got {store_error} for {seconds} s, from one {request} on")
            }
            Action::DatabaseCrash if self.request.is_none() => {
                format!("{store} crashed and recovered after {name} had handled some inputs")
            }
            Action::DatabaseCrash => format!("{name} lost {store} to a crash {moment}"),
            Action::SlowResponse | Action::SlowCall => {
                format!("the response to one {request} of {name} took {seconds} s")
            }
            Action::Slow => {
                let source = self.call.as_ref().map_or(format!("for {api}{target}"), |point| {
                    format!("of {}", point.dependency)
                });
                let latency = describe_millis(self.latency());
                format!("for {seconds} s, each response {source} reached {name} {latency} late")
            }
            Action::Hold if self.millis.is_some() => {
                let side = if self.when == When::After { "the response to " } else { "" };
                let time = describe_millis(self.latency());
                format!("{side}one {request} of {name} was delayed by {time}")
            }
            Action::Hold => format!("one {request} of {name} was delayed in the network"),
            Action::HoldAll => format!("every {request} of {name} was delayed in the network"),
            Action::SlowBroker => {
                let index = self.partition.unwrap_or(0);
                format!("the leader of {topic}-{index} became slow to take requests from {name}")
            }
            Action::Overtake => format!("{name} got {error} late for one {request}"),
            Action::Rebalance => format!("{name} got into a rebalance {moment}"),
            Action::Join => format!("another instance started next to {name}"),
            Action::Failover => format!("{name} lost its broker to an election {moment}"),
            Action::BrokerCrash if self.when == When::Before => {
                format!("a broker crashed before it had replicated one {request} of {name}")
            }
            Action::BrokerCrash => format!("{name} lost its broker to a crash {moment}"),
            Action::ReadOnly
                if self.error.is_some()
                    || self.call.as_ref().and_then(|call| call.product()) == Some(&S3) =>
            {
                format!(
                    "the writes of {name} got {store_error} for {seconds} s, from one {request} on"
                )
            }
            Action::ReadOnly => {
                format!(
                    "the database of {name} was read-only for {seconds} s, from one {request} on"
                )
            }
            Action::RepeatedError if self.call.is_some() => {
                format!("{name} got {store_error} up to {attempts} times in a row for {request}")
            }
            Action::RepeatedError => {
                format!("{name} got {error} for up to {attempts} {api} requests{target} in a row")
            }
            Action::HoldAndKill => {
                format!("{name} was killed after every {request} had been delayed for {seconds} s")
            }
            Action::RegistryOutage => self.describe_registry(),
            Action::LongOutage | Action::Silence if self.request == Target::Registry => {
                self.describe_registry()
            }
            Action::Silence if let Some(CallPoint { dependency, .. }) = &self.call => format!(
                "{name} got no response from {dependency} for {seconds} s, from one {request} on"
            ),
            Action::Silence => format!("{name} got no response to any {request} for {seconds} s"),
            Action::KafkaSilence => {
                format!("{name} got no response from Kafka for {seconds} s, from one {request} on")
            }
            Action::KafkaOutage => {
                format!("{name} could not reach Kafka for {seconds} s, from one {request} on")
            }
            Action::Downtime => format!("{name} was killed {moment}, and was down for {seconds} s"),
            Action::QuietPeriod => {
                format!("{name} got no input for {seconds} s, and lost any idle connections")
            }
            Action::Outage | Action::LongOutage
                if let Some(CallPoint { dependency, .. }) = &self.call =>
            {
                let effect =
                    self.status.map_or("could not reach".into(), |_| format!("got {error} from"));
                format!("{name} {effect} {dependency} for {seconds} s, from one {request} on")
            }
            Action::Outage | Action::LongOutage => {
                format!("{name} got {error} for every {request} during {seconds} s")
            }
            Action::FatalError
            | Action::ServerError
            | Action::RetriableError
            | Action::HttpError => match (failure, self.when) {
                (Some(Failure::Kafka(KafkaFailure::FenceProducer)), _) => {
                    format!("{name} was fenced {moment}")
                }
                (Some(Failure::Kafka(KafkaFailure::ExpireMember)), _) => {
                    format!("{name} was removed from its group {moment}")
                }
                (_, When::Before) => format!("{name} got {error} for one {request}"),
                (_, When::After | When::EarlyCommit) => format!("{name} got {error} {moment}"),
            },
        }
    }
}

fn describe_millis(time: Duration) -> String {
    match time.as_millis() {
        millis @ ..2_000 => format!("{millis} ms"),
        _ => format!("{} s", time.as_secs()),
    }
}

impl Display for Fault {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(&self.process))
    }
}

/// Describes the faults of one round.
pub fn describe_all(faults: &[Fault]) -> String {
    let mut distinct = Vec::from_iter(faults);
    distinct.dedup_by_key(|fault| fault.to_string());
    let mut all = Vec::new();
    let mut receiver = None;
    for fault in distinct {
        // After "app got a backlog", the next fault of that process needs no name.
        let is_named = receiver == Some(&fault.process)
            && (fault.action.class() == Class::Load || fault.action == Action::Terminate);
        all.push(if is_named { fault.describe("it") } else { fault.to_string() });
        receiver = (fault.action.class() == Class::Load).then_some(&fault.process);
    }
    if all.is_empty() { "no fault".into() } else { all.join(", and ") }
}
