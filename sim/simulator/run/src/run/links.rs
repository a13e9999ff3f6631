//! Applies actions to network links.

use seedlog_cluster::cluster::{Cluster, Process};
use seedlog_cluster::scenario::script::LinkAct;
use seedlog_world::{NetworkFaults, ProcessId, World};

use super::Watch;

/// A directed link: sender and receiver.
type Link = (ProcessId, ProcessId);

/// The default link settings, and the links that have extra latency.
#[derive(Clone, Debug)]
pub struct LinkFaults {
    baseline: NetworkFaults,
    lagging: Vec<Link>,
}

impl LinkFaults {
    #[must_use]
    pub fn new(baseline: NetworkFaults) -> Self {
        LinkFaults { baseline, lagging: Vec::new() }
    }

    /// Sets the faults of all links that have no settings of their own.
    pub fn set_baseline(&mut self, baseline: NetworkFaults, world: &mut World<Process>) {
        world.set_network(baseline.clone());
        self.baseline = baseline;
    }

    /// Ends all random network faults. The normal latency remains.
    pub fn disable_faults(&mut self, world: &mut World<Process>) {
        let latency = self.baseline.latency;
        self.set_baseline(NetworkFaults { latency, ..NetworkFaults::default() }, world);
    }

    /// Applies an action to links. Links of permanently failed processes are not healed.
    pub fn act(
        &mut self,
        act: &LinkAct,
        links: &[Link],
        gone: &[ProcessId],
        world: &mut World<Process>,
    ) {
        for (from, to) in links.iter().copied() {
            match act {
                LinkAct::Cut => world.block(from, to),
                LinkAct::Clog => world.clog(from, to),
                LinkAct::Lag(latency) => {
                    let faults = NetworkFaults { latency: *latency, ..self.baseline.clone() };
                    world.set_link(from, to, Some(faults));
                    self.lagging.push((from, to));
                }
                LinkAct::Heal if gone.contains(&from) || gone.contains(&to) => {}
                LinkAct::Heal => {
                    world.unblock(from, to);
                    world.unclog(from, to);
                    if let Some(at) = self.lagging.iter().position(|link| *link == (from, to)) {
                        self.lagging.remove(at);
                        world.set_link(from, to, None);
                    }
                }
            }
        }
    }

    /// Heals all links, except the cut links of permanently failed processes.
    pub fn heal_all(&mut self, gone: &[ProcessId], cluster: &Cluster, world: &mut World<Process>) {
        let links = gone.iter().flat_map(|one| cluster.everybody().map(|other| (*one, other)));
        let links = links.flat_map(|(one, other)| [(one, other), (other, one)]);
        let cut: Vec<Link> = links.filter(|(from, to)| world.is_blocked(*from, *to)).collect();
        world.heal();
        cut.into_iter().for_each(|(from, to)| world.block(from, to));
        self.end_lags(world);
    }

    fn end_lags(&mut self, world: &mut World<Process>) {
        for (from, to) in self.lagging.drain(..) {
            world.set_link(from, to, None);
        }
    }

    /// Connects the core and every process that can reach all of it. A process that is cut off from
    /// part of the core is isolated completely.
    ///
    /// Otherwise a leader could keep its partitions because controllers (even ones outside the
    /// core) receive its heartbeats, while clients or followers in the core cannot reach it.
    pub fn connect(&mut self, core: &[ProcessId], world: &mut World<Process>, watch: &mut Watch) {
        self.end_lags(world);
        let processes: Vec<ProcessId> = watch.cluster.everybody().collect();
        let (unavailable, connected): (Vec<ProcessId>, Vec<ProcessId>) =
            processes.iter().copied().partition(|one| is_cut_off(*one, core, world));
        watch.cut_off(&connected, false, world);
        for (one, other) in between(&processes, &processes, false) {
            world.unclog(one, other);
            if unavailable.contains(&one) || unavailable.contains(&other) {
                world.block(one, other);
            } else {
                world.unblock(one, other);
            }
        }
    }
}

/// Returns whether a process outside the core has a blocked link to or from a process in the core.
fn is_cut_off(one: ProcessId, core: &[ProcessId], world: &World<Process>) -> bool {
    let is_cut = |other: &ProcessId| world.is_blocked(one, *other) || world.is_blocked(*other, one);
    !core.contains(&one) && core.iter().any(is_cut)
}

/// Returns every link from one set of processes to another, and the reverse links if `both` is set.
#[must_use]
pub fn between(from: &[ProcessId], to: &[ProcessId], both: bool) -> Vec<Link> {
    let mut links = Vec::new();
    for one in from {
        for other in to.iter().filter(|other| *other != one) {
            links.push((*one, *other));
            if both {
                links.push((*other, *one));
            }
        }
    }
    links
}

/// Cuts all links between the `inside` processes and all others.
pub fn isolate(inside: &[ProcessId], cluster: &Cluster, world: &mut World<Process>) {
    let outside: Vec<ProcessId> = cluster.everybody().filter(|it| !inside.contains(it)).collect();
    for (from, to) in between(inside, &outside, true) {
        world.block(from, to);
    }
}
