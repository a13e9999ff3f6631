//! Slows the fetches of an instance that receives the same records again and again.
//!
//! Each of those costs CPU time and hardly any simulated time, so a long wait would take an hour.

use std::time::Duration;

use seedlog::message::Api;
use seedlog_serve::{ClientEffect, ClientRule, Control};

use super::app::App;

/// No error handler makes this many attempts after the faults have ended, and then succeeds.
const MAX_REFETCHES: usize = 100;
/// Clients wait much longer for a response.
const DELAY: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct FetchDelay {
    rule: Option<String>,
    earlier_rules: usize,
}

impl FetchDelay {
    /// Begins or ends the delay. During a fault, each attempt may count.
    pub fn poll(&mut self, app: &mut App<'_>, is_fault_active: bool) {
        let mut clients = app.history.clients.iter();
        let is_repeating = !is_fault_active
            && app.is_simulated()
            && clients.any(|(instance, client)| {
                client.refetches.values().any(|refetches| refetches.count >= MAX_REFETCHES)
                    && app.supervisor.is_alive(instance)
            });
        if !is_repeating && let Some(rule) = self.rule.take() {
            app.control(Control::Release(rule));
            self.earlier_rules += 1;
        } else if is_repeating && self.rule.is_none() {
            let name = format!("repetition-{}", self.earlier_rules);
            let effect = ClientEffect::Delay(DELAY);
            let mut rule = ClientRule::new(name.clone(), "*".into(), Api::Fetch, effect);
            rule.times = None;
            app.control(Control::AddRule(rule));
            self.rule = Some(name);
        }
    }
}
