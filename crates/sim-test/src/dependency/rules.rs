//! Decides which calls a fault holds or fails. The threads of the proxies wait here.

use std::collections::BTreeMap;
use std::sync::{Condvar, Mutex, PoisonError};

use seedlog::time::Instant;

use crate::call::Call;
use crate::cluster::Firing;
use crate::fault::{Action, CallEffect, Fault, Target, When};
use crate::history::{Name, process_of};
use crate::process::lock;

/// What a proxy does with a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyAction {
    Deliver,
    Fail(u16),
    Close,
    /// Its instance has died while it was held.
    Discard,
}

/// A request or a response that is about to pass a proxy.
pub struct Message<'a> {
    pub at: Instant,
    pub instance: &'a Name,
    pub dependency: &'a str,
    pub when: When,
    pub calls: Vec<&'a Call>,
    /// The calls whose transaction it commits.
    pub commits: Vec<&'a Call>,
}

struct Rule {
    fault: Fault,
    has_fired: bool,
    /// What becomes of the held messages, once the rule has ended.
    on_release: Option<ProxyAction>,
}

impl Rule {
    fn is_for(&self, instance: &str, dependency: &str) -> bool {
        self.on_release.is_none()
            && self.fault.process == process_of(instance)
            && self.fault.call.as_ref().is_some_and(|point| point.dependency == dependency)
    }

    fn is_outage(&self) -> bool {
        self.has_fired && self.fault.action == Action::Outage
    }

    fn matches(&self, message: &Message<'_>) -> bool {
        let Rule { fault, has_fired, .. } = self;
        let is_commit = fault.request == Target::SqlCommit;
        let is_match = |call: &&Call| {
            // A poll that finds nothing, or a duplicate that is ignored, would waste the fault.
            let has_work = call.rows != Some(0) || (call.is_read() && call.has_tokens());
            has_work && fault.call.as_ref().is_some_and(|point| point.matches(call))
        };
        let repeats = matches!(fault.action, Action::HoldAll | Action::HoldAndKill);
        let calls = if is_commit { &message.commits } else { &message.calls };
        self.is_for(message.instance, message.dependency)
            && fault.when == message.when
            && (self.is_outage() || ((repeats || !has_fired) && calls.iter().any(is_match)))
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
        let rule = Rule { fault: fault.clone(), has_fired: false, on_release: None };
        lock(&self.rules).insert(name.into(), rule);
    }

    /// Ends one rule or all, and returns whether there was any.
    pub fn end(&self, name: Option<&str>, on_release: ProxyAction) -> bool {
        let mut is_found = false;
        for (other, rule) in lock(&self.rules).iter_mut() {
            if name.is_none_or(|name| name == other) {
                (rule.on_release, is_found) = (rule.on_release.or(Some(on_release)), true);
            }
        }
        self.ended.notify_all();
        is_found
    }

    pub fn take_firings(&self) -> Vec<Firing> {
        std::mem::take(&mut lock(&self.firings))
    }

    pub fn refuses_connections(&self, instance: &str, dependency: &str) -> bool {
        lock(&self.rules).values().any(|rule| {
            rule.is_for(instance, dependency) && rule.is_outage() && rule.fault.status.is_none()
        })
    }

    /// Applies the first matching rule, and blocks while that holds the message.
    pub fn apply(&self, message: &Message<'_>) -> ProxyAction {
        let mut rules = lock(&self.rules);
        let Some((name, rule)) = rules.iter_mut().find(|(_, rule)| rule.matches(message)) else {
            return ProxyAction::Deliver;
        };
        let (name, instance, at) = (name.clone(), message.instance.clone(), message.at);
        if !std::mem::replace(&mut rule.has_fired, true) {
            let firing = Firing { rule: name.clone(), instance, broker: 0, sent: at, at };
            lock(&self.firings).push(firing);
        }
        match rule.fault.call_effect() {
            Some(CallEffect::Fail) => ProxyAction::Fail(rule.fault.status.unwrap_or_default()),
            Some(CallEffect::Close) => ProxyAction::Close,
            Some(CallEffect::Hold) | None => {
                let rules = self.ended.wait_while(rules, |rules| rules[&name].on_release.is_none());
                let rules = rules.unwrap_or_else(PoisonError::into_inner);
                rules[&name].on_release.unwrap_or(ProxyAction::Discard)
            }
        }
    }
}
