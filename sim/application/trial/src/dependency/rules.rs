//! Decides which calls a fault holds or fails. The threads of the proxies wait here.

use std::collections::BTreeMap;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use seedlog::time::Instant;

use crate::call::{Call, ErrorKind};
use crate::cluster::Firing;
use crate::fault::{CallKind, Effect, Extent, Failure, Fault, ParsedFault, Trigger, When};
use crate::instance::Instance;
use crate::process::lock;

/// The most connections that a silence keeps open, because each has a thread. A further one closes
/// the oldest, which its client has most likely given up.
const MAX_SILENT: u64 = 64;

/// What a proxy does with a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyAction {
    Deliver,
    /// An HTTP status.
    Fail(u16),
    /// An error of a store, or the failure response of a route. It may name a code.
    FailStore(ErrorKind, Option<&'static str>),
    Close,
    /// Its instance has died while it was held.
    Discard,
}

/// A request or a response that is about to pass a proxy.
pub struct Message<'a> {
    pub at: Instant,
    pub instance: &'a Instance,
    pub dependency: &'a str,
    pub when: When,
    pub calls: Vec<&'a Call>,
    /// The calls whose transaction it commits.
    pub commits: Vec<&'a Call>,
}

impl Message<'_> {
    fn can_fail_with(&self, kind: ErrorKind) -> bool {
        self.calls.iter().any(|call| call.can_fail_with(kind))
            || self.commits.iter().any(|call| !call.is_read() && call.commit_can_fail_with(kind))
    }
}

struct Rule {
    fault: ParsedFault,
    /// The number of messages that it has held or failed.
    hits: u64,
    /// The number of matching messages that it has let pass before that.
    passed: u64,
    /// What becomes of the held messages, once the rule has ended.
    on_release: Option<ProxyAction>,
    /// It applies only while the rule with this name holds a message.
    follows: Option<String>,
}

/// Returns the name of the rule that delays the second handler of a race.
pub fn rule_for_other_handler(name: &str) -> String {
    format!("{name}-other")
}

/// A poll that finds nothing, or a duplicate that is ignored, would waste a fault.
fn has_work(call: &Call) -> bool {
    call.rows != Some(0) || (call.is_read() && call.has_tokens())
}

impl Rule {
    fn is_for(&self, instance: &Instance, dependency: &str) -> bool {
        self.on_release.is_none()
            && self.fault.process == instance.process()
            && self.fault.trigger.call().is_some_and(|point| point.dependency == dependency)
    }

    /// Returns how the whole dependency fails, once such a period has begun.
    fn outage(&self) -> Option<Failure> {
        let Effect::Fail(failure, Extent::Period(_)) = self.fault.effect else { return None };
        (self.hits > 0).then_some(failure)
    }

    const fn is_silent(&self) -> bool {
        self.hits > 0 && matches!(self.fault.effect, Effect::Silence(_))
    }

    /// Returns what becomes of the held message with this number, once that is decided.
    fn outcome(&self, number: u64) -> Option<ProxyAction> {
        let is_displaced = self.is_silent() && self.hits - number >= MAX_SILENT;
        self.on_release.or(is_displaced.then_some(ProxyAction::Discard))
    }

    fn matches(&self, message: &Message<'_>) -> bool {
        let Trigger::Call { kind, when, point } = &self.fault.trigger else { return false };
        let is_used_up = self.fault.effect.max_messages().is_some_and(|max| self.hits >= max);
        if is_used_up || *when != message.when || !self.is_for(message.instance, message.dependency)
        {
            return false;
        }
        let calls = if *kind == CallKind::Commit { &message.commits } else { &message.calls };
        let mut calls =
            calls.iter().filter(|call| has_work(call) && self.fault.is_possible_at(call));
        let is_slow = self.hits > 0 && matches!(self.fault.effect, Effect::Slow { .. });
        if self.outage().is_some() || self.is_silent() || is_slow {
            self.fault.error_kind().is_none_or(|kind| message.can_fail_with(kind))
        } else if self.hits > 0 && self.fault.effect.failure().is_some() {
            calls.any(|call| point.has_operation_of(call))
        } else {
            calls.any(|call| point.matches(call))
        }
    }
}

#[derive(Default)]
pub struct Rules {
    rules: Mutex<BTreeMap<String, Rule>>,
    firings: Mutex<Vec<Firing>>,
    ended: Condvar,
}

impl Rules {
    pub fn add(&self, name: &str, fault: &Fault) {
        let rule = |fault: &Fault, follows| {
            let fault = fault.parse().expect("the faults of a trial are valid");
            Rule { fault, hits: 0, passed: 0, on_release: None, follows }
        };
        let mut rules = lock(&self.rules);
        rules.insert(name.into(), rule(fault, None));
        if let Some(other) = fault.of_other_handler() {
            rules.insert(rule_for_other_handler(name), rule(&other, Some(name.into())));
        }
    }

    /// Ends one rule or all, and returns whether there was any.
    pub fn end(&self, name: Option<&str>, on_release: ProxyAction) -> bool {
        let mut is_found = false;
        for (other, rule) in lock(&self.rules).iter_mut() {
            if name.is_none_or(|name| name == other) {
                rule.on_release.get_or_insert(on_release);
                is_found = true;
            }
        }
        self.ended.notify_all();
        is_found
    }

    pub fn take_firings(&self) -> Vec<Firing> {
        std::mem::take(&mut lock(&self.firings))
    }

    /// Returns whether a new connection would be refused, or get no response.
    pub fn is_unreachable(&self, instance: &Instance, dependency: &str) -> bool {
        lock(&self.rules).values().any(|rule| {
            rule.is_for(instance, dependency)
                && (rule.is_silent() || rule.outage() == Some(Failure::Disconnect))
        })
    }

    /// Blocks while the dependency is silent.
    pub fn refuses_connections(&self, instance: &Instance, dependency: &str) -> bool {
        let mut rules = lock(&self.rules);
        let silence = rules
            .iter_mut()
            .find(|(_, rule)| rule.is_for(instance, dependency) && rule.is_silent());
        if let Some((name, rule)) = silence {
            rule.hits += 1;
            let name = name.clone();
            return self.hold(rules, &name) != ProxyAction::Deliver;
        }
        rules.values().any(|rule| {
            rule.is_for(instance, dependency) && rule.outage() == Some(Failure::Disconnect)
        })
    }

    /// Applies the first matching rule, and blocks while that holds the message.
    pub fn apply(&self, message: &Message<'_>) -> ProxyAction {
        let mut rules = lock(&self.rules);
        let is_holding = |name: &String| rules[name].hits > 0 && rules[name].on_release.is_none();
        let matching = (rules.iter()).filter(|(_, rule)| {
            rule.follows.as_ref().is_none_or(is_holding) && rule.matches(message)
        });
        // A slow dependency can still have other faults.
        let found =
            matching.min_by_key(|(_, rule)| matches!(rule.fault.effect, Effect::Slow { .. }));
        let Some(name) = found.map(|(name, _)| name.clone()) else { return ProxyAction::Deliver };
        let rule = rules.get_mut(&name).expect("the rule was just found");
        if rule.passed < rule.fault.after_calls {
            rule.passed += 1;
            return ProxyAction::Deliver;
        }
        rule.hits += 1;
        if rule.hits == 1 {
            let instance = message.instance.clone();
            let at = message.at;
            let firing = Firing { rule: name.clone(), instance, broker: 0, sent: at, at };
            lock(&self.firings).push(firing);
        }
        match rule.fault.effect.failure() {
            Some(Failure::Status(status)) => ProxyAction::Fail(status),
            Some(failure) => failure
                .kind()
                .map_or(ProxyAction::Close, |kind| ProxyAction::FailStore(kind, rule.fault.code)),
            None if let Effect::Slow { latency, .. } = rule.fault.effect => {
                let is_slow =
                    |rules: &mut BTreeMap<String, Rule>| rules[&name].on_release.is_none();
                drop(self.ended.wait_timeout_while(rules, latency, is_slow));
                ProxyAction::Deliver
            }
            None => self.hold(rules, &name),
        }
    }

    /// Blocks while a rule holds the message that it has just counted.
    fn hold(&self, rules: MutexGuard<'_, BTreeMap<String, Rule>>, name: &str) -> ProxyAction {
        let number = rules[name].hits;
        if number > MAX_SILENT {
            self.ended.notify_all();
        }
        let rules = self.ended.wait_while(rules, |rules| rules[name].outcome(number).is_none());
        let rules = rules.unwrap_or_else(PoisonError::into_inner);
        rules[name].outcome(number).unwrap_or(ProxyAction::Discard)
    }
}

#[cfg(test)]
mod tests {
    use seedlog_stores::POSTGRES;

    use super::ProxyAction::{Deliver, FailStore};
    use super::*;
    use crate::call::{Access, Operation, Protocol};
    use crate::fault::{Action, CallPoint, OtherHandler, Target};

    fn statement(access: Access, verb: &str) -> Call {
        let operation = Operation {
            protocol: Protocol::Store,
            dependency: POSTGRES.name.into(),
            access,
            verb: verb.into(),
            object: "orders".into(),
        };
        Call::new(Instant::ZERO, "app#1".into(), operation)
    }

    fn fault(action: Action, point: CallPoint) -> Fault {
        Fault { call: Some(point), ..Fault::new(action, "app", When::Before, Target::SqlStatement) }
    }

    fn apply(rules: &Rules, call: &Call) -> ProxyAction {
        rules.apply(&Message {
            at: call.at,
            instance: &call.by,
            dependency: POSTGRES.name,
            when: When::Before,
            calls: vec![call],
            commits: Vec::new(),
        })
    }

    #[test]
    fn a_read_only_database_allows_reads_and_connections() {
        let insert = statement(Access::Insert, "INSERT");
        let update = statement(Access::Update, "UPDATE");
        let read = statement(Access::Read, "SELECT");
        let locking = Call { locks_rows: true, ..read.clone() };
        let rules = Rules::default();
        rules.add("a", &fault(Action::ReadOnly, CallPoint::of(&insert)));
        let actions = [&update, &insert, &read, &update, &locking].map(|call| apply(&rules, call));
        let refused = FailStore(ErrorKind::ReadOnly, None);
        assert_eq!(actions, [Deliver, refused, Deliver, refused, refused]);
        assert!(!rules.refuses_connections(&"app#1".into(), POSTGRES.name));
        rules.end(None, Deliver);
        assert_eq!(apply(&rules, &insert), Deliver);
    }

    #[test]
    fn a_silence_holds_calls_and_a_limited_number_of_connections() {
        let insert = statement(Access::Insert, "INSERT");
        let rules = Rules::default();
        rules.add("a", &fault(Action::Silence, CallPoint::of(&insert)));
        assert!(!rules.refuses_connections(&insert.by, POSTGRES.name));
        std::thread::scope(|scope| {
            let first = scope.spawn(|| apply(&rules, &insert));
            while rules.take_firings().is_empty() {
                std::thread::yield_now();
            }
            for _ in 0..MAX_SILENT {
                scope.spawn(|| assert!(rules.refuses_connections(&insert.by, POSTGRES.name)));
            }
            assert_eq!(first.join().unwrap(), ProxyAction::Discard);
            rules.end(None, ProxyAction::Discard);
        });
        assert_eq!(apply(&rules, &insert), Deliver);
    }

    #[test]
    fn the_second_handler_of_a_race_stops_only_while_the_first_is_delayed() {
        let read = statement(Access::Read, "SELECT");
        let write = statement(Access::Update, "UPDATE");
        let call = CallPoint::of(&read);
        let other = OtherHandler { process: "app".into(), request: Target::SqlStatement, call };
        let rules = Rules::default();
        rules.add(
            "a",
            &Fault { other: Some(other.into()), ..fault(Action::Race, CallPoint::of(&write)) },
        );
        assert_eq!(apply(&rules, &read), Deliver);
        std::thread::scope(|scope| {
            for (call, rule) in [(&write, "a".to_owned()), (&read, rule_for_other_handler("a"))] {
                scope.spawn(|| apply(&rules, call));
                let firings = std::iter::repeat_with(|| rules.take_firings().pop());
                assert_eq!(firings.flatten().next().unwrap().rule, rule);
            }
            rules.end(None, Deliver);
        });
    }

    #[test]
    fn a_repeated_error_hits_retries_until_it_is_used_up() {
        let read = statement(Access::Read, "SELECT");
        let first = Call { locks_rows: true, ..read.clone() };
        let retry = Call { occurrence: 2, ..first.clone() };
        let fault = fault(Action::RepeatedError, CallPoint::of(&first).locking());
        let rules = Rules::default();
        rules.add("a", &Fault { attempts: Some(2), after_requests: Some(1), ..fault });
        let actions = [&first, &first, &read, &retry, &retry].map(|call| apply(&rules, call));
        let conflict = FailStore(ErrorKind::Conflict, None);
        assert_eq!(actions, [Deliver, conflict, Deliver, conflict, Deliver]);
        assert_eq!(rules.take_firings().len(), 1);
    }
}
