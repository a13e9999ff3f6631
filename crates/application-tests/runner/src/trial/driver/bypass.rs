//! Stops the test if a command connects to a server of the user without the proxy. It samples the
//! sockets of the commands that are not traced.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant as RealInstant};

use seedlog_clock::Clock;

use super::Context;
use super::instances::{Instances, SAMPLE_INTERVAL, Throttle};
use crate::instance::Instance;
use crate::process::{Bypass, Client, Decision, Exposure, Group, Policy, SocketWatcher, lock};

/// The time between two looks for new sockets. An application that connects for each record shows
/// that without faults, so those runs look much more often.
const NORMAL_INTERVAL: Duration = Duration::from_millis(1);
const FAULT_INTERVAL: Duration = Duration::from_millis(10);

/// The commands other than the application that are running.
pub type Scripts<'a> = BTreeMap<Client, &'a Group<'a>>;

pub struct Guard<'a> {
    context: &'a Context<'a>,
    policy: Arc<Policy>,
    watchers: BTreeMap<Instance, SocketWatcher>,
    interval: Duration,
    next_look: RealInstant,
    full_checks: Throttle,
}

impl<'a> Guard<'a> {
    pub fn new(context: &'a Context<'a>, policy: Arc<Policy>, is_normal: bool) -> Guard<'a> {
        Guard {
            context,
            policy,
            watchers: BTreeMap::new(),
            interval: if is_normal { NORMAL_INTERVAL } else { FAULT_INTERVAL },
            next_look: RealInstant::now(),
            full_checks: Throttle::new(Clock::real(), SAMPLE_INTERVAL),
        }
    }

    /// Checks the new connections if that is due. Returns the time until it is due again.
    pub fn poll(
        &mut self,
        instances: &Instances<'_>,
        scripts: &Scripts<'_>,
    ) -> Result<Duration, Bypass> {
        if self.is_idle() {
            return Ok(Duration::MAX);
        }
        let started = RealInstant::now();
        if started >= self.next_look {
            // A socket may connect long after it was created.
            self.full_checks.run(|| self.watchers.clear());
            self.check_new(instances)?;
            self.check_scripts(scripts)?;
            let pause = (started.elapsed() * 4).clamp(self.interval, self.interval * 10);
            self.next_look = RealInstant::now() + pause;
        }
        Ok(self.next_look.saturating_duration_since(RealInstant::now()))
    }

    /// Checks all connections that are open now.
    pub fn check(&mut self, instances: &Instances<'_>) -> Result<(), Bypass> {
        self.watchers.clear();
        if self.is_idle() { Ok(()) } else { self.check_new(instances) }
    }

    fn is_idle(&self) -> bool {
        self.context.test.options.isolate || !self.policy.protects_servers()
    }

    fn check_new(&mut self, instances: &Instances<'_>) -> Result<(), Bypass> {
        if instances.is_traced() {
            return Ok(());
        }
        for (instance, group) in instances.groups() {
            for peer in self.watchers.entry(instance.clone()).or_default().new_peers(group) {
                if let Some(server) = self.policy.user_server(&peer) {
                    let client = Client::Application(instance.process().into());
                    let had_inputs = lock(self.context.first_write).is_some();
                    let exposure = if had_inputs { Exposure::Inputs } else { Exposure::Startup };
                    return Err(Bypass { server, client, peer, exposure });
                }
            }
        }
        Ok(())
    }

    fn check_scripts(&self, scripts: &Scripts<'_>) -> Result<(), Bypass> {
        for (client, group) in scripts {
            // Their processes end quickly, so each look lists them again.
            for peer in SocketWatcher::default().new_peers(group) {
                if let Decision::Bypass(server) = self.policy.decide(&peer, client) {
                    return Err(Bypass {
                        server,
                        client: client.clone(),
                        peer,
                        exposure: Exposure::Command,
                    });
                }
            }
        }
        Ok(())
    }
}
