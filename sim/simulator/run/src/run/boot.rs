//! The start of a run: draws clock errors and network faults, and checks that the cluster is ready.

use seedlog::time::Duration;
use seedlog_cluster::cluster::{Process, View};
use seedlog_cluster::scenario::script::Role;
use seedlog_cluster::scenario::{ClockErrors, RatioRange, Scenario, Topic};
use seedlog_world::value::{Draw as _, Ratio, Span};
use seedlog_world::{NetworkFaults, ProcessId, Subject, World};

/// The range of TCP retransmission delays: 200 ms for the first attempt, and twice that for the
/// second.
const RETRANSMISSION: (Duration, Duration) =
    (Duration::from_millis(200), Duration::from_millis(600));

/// Draws the skew and drift of a server's clock.
pub fn set_clock(process: ProcessId, clock: &ClockErrors, world: &mut World<Process>) {
    let mut rng = world.seed().stream("clock", u64::from(process.0), 0);
    let mut draws = world.dice(Subject::Clock(process), &mut rng);
    let skew = (clock.skew.high() > Duration::ZERO).then(|| {
        let ms = seedlog::time::millis(clock.skew.draw(&mut draws));
        if draws.chance(1, 2) { ms } else { -ms }
    });
    let drift = (clock.drift_ppm.high > 0).then(|| {
        let ppm = clock.drift_ppm.draw(&mut draws);
        let ppm = i32::try_from(ppm).expect("the range was checked");
        if draws.chance(1, 2) { ppm } else { -ppm }
    });
    if let Some(ms) = skew {
        world.skew_clock(process, ms);
    }
    if let Some(ppm) = drift {
        world.drift_clock(process, ppm);
    }
}

/// Returns the brokers that the cluster starts with.
fn first_brokers(view: View<'_>) -> impl Iterator<Item = ProcessId> {
    let count = view.scenario.cluster.brokers;
    view.cluster.all(Role::Broker).filter(move |broker| broker.0 < count)
}

/// Returns whether the topics must wait for more brokers. The controller spreads replicas only over
/// the racks of the brokers that have registered.
pub fn awaits_racks(view: View<'_>) -> bool {
    let Scenario { cluster, topics, .. } = view.scenario;
    let has_choice =
        |it: &Topic| it.assignments.is_empty() && it.replication_factor < cluster.brokers;
    !cluster.racks.is_empty()
        && topics.iter().any(has_choice)
        && !first_brokers(view).all(|broker| view.serves(broker))
}

/// Returns why the cluster is not ready, or `None` once every broker serves and every ISR is
/// complete.
pub fn not_served(view: View<'_>) -> Option<String> {
    if let Some(broker) = first_brokers(view).find(|broker| !view.serves(*broker)) {
        return Some(format!("{} is not serving", view.cluster.who(broker)));
    }
    let lacks_quotas = |broker| view.image_of(broker).is_none_or(|image| image.quotas.is_empty());
    if !view.scenario.quotas.is_empty() && first_brokers(view).any(lacks_quotas) {
        return Some("the quotas are not set".into());
    }
    view.partitions().into_iter().find_map(|part| match view.partition(&part) {
        None => Some(format!("{part} does not exist")),
        Some(state) if view.process(state.leader).is_none() => {
            Some(format!("{part} has no leader"))
        }
        Some(state) if state.isr.len() < state.replicas.len() => {
            Some(format!("{part} has ISR {:?} of {:?}", state.isr, state.replicas))
        }
        Some(_) => None,
    })
}

/// Draws the probability of each network fault, once per run.
pub fn draw_network(scenario: &Scenario, world: &mut World<Process>) -> NetworkFaults {
    let settings = &scenario.network;
    let mut rng = world.seed().stream("network", 0, 0);
    let mut draws = world.dice(Subject::Network, &mut rng);
    // In half of the swarm runs the network behaves like TCP: connections break, but single
    // messages are not lost, duplicated or reordered.
    let is_tcp = scenario.swarm && draws.under(2) == 0;
    let single = |range: RatioRange| if is_tcp { RatioRange::NEVER } else { range };
    let mut draw = |range: RatioRange| {
        if range.low == range.high {
            return range.low;
        }
        // Draws one of 1001 evenly spaced values from low to high.
        let low = range.low;
        let high = range.high;
        let scale = u32::MAX / 1_000;
        let fine = |ratio: Ratio| {
            u128::from(ratio.numerator) * u128::from(scale) / u128::from(ratio.denominator)
        };
        let step = u128::from(draws.under(1_001));
        let between = fine(low) + (fine(high) - fine(low)) * step / 1_000;
        Ratio::new(u32::try_from(between).expect("below the scale"), scale)
    };
    let resend = draw(settings.resend);
    let late = match resend.numerator {
        0 => NetworkFaults::default().delay_by,
        _ => Span::new(RETRANSMISSION.0, RETRANSMISSION.1),
    };
    NetworkFaults {
        delay: resend,
        delay_by: late,
        latency: settings.delay,
        loss: draw(single(settings.loss)),
        duplicate: draw(single(settings.duplicate)),
        corrupt: draw(settings.corrupt),
        reset: draw(settings.reset),
        breaks: draw(settings.breaks),
        reorder: draw(single(settings.reorder)),
        old_connection: draw(settings.ghost),
        ..NetworkFaults::default()
    }
}
