//! Decides whether the simulated clock works for a test.

use std::time::Duration;

use crate::clock::ClockUsage;
use crate::spec::Test;

/// At this speed, ten simulated minutes take about as long as the outages of the real clock.
const MIN_SPEED: u32 = 5;
/// A connection that has prevented skipping for less time does not explain a low speed.
const MIN_BLOCKED: Duration = Duration::from_millis(300);

/// Why a test needs the real clock, or the plain command.
#[derive(Debug, thiserror::Error)]
pub enum Fallback {
    #[error(transparent)]
    Unavailable(#[from] seedlog_scheduler::Error),
    #[error("the cluster of --kafka runs in real time")]
    Kafka,
    #[error("{0}")]
    Unsupported(String),
    #[error(
        "no time can be skipped while the application has a direct connection to {0} (--tcp or \
         --http puts a proxy in between)"
    )]
    OutsideServer(String),
    #[error("the application spins: it keeps using the CPU when it has no input")]
    Spins,
    #[error(
        "the application wakes up so often that simulated time is only {0} times as fast as real \
         time"
    )]
    Slow(u32),
    #[error("without faults, the application behaves differently with the simulated clock")]
    Differs,
    #[error(
        "without faults, the application behaves differently with the start cache or the probes"
    )]
    StartCache,
    #[error("a failure occurred only while an outside server's clock was behind")]
    NotRepeated,
    #[error("a trial did not start ({0})")]
    CannotStart(String),
}

/// Checks what is known before the application runs.
pub fn check_system(test: &Test) -> Result<(), Fallback> {
    if test.kafka.is_some() {
        return Err(Fallback::Kafka);
    }
    Ok(seedlog_scheduler::check()?)
}

pub fn check_trial(usage: &ClockUsage) -> Result<(), Fallback> {
    if let Some(unsupported) = &usage.unsupported {
        return Err(Fallback::Unsupported(unsupported.clone()));
    }
    let Some(speed @ ..MIN_SPEED) = usage.idle_speed else { return Ok(()) };
    Err(match usage.outside_servers.iter().max_by_key(|(_, blocked)| **blocked) {
        Some((peer, blocked)) if *blocked >= MIN_BLOCKED => Fallback::OutsideServer(peer.clone()),
        Some(_) | None if speed <= 1 => Fallback::Spins,
        Some(_) | None => Fallback::Slow(speed),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(idle_speed: Option<u32>, blocked_ms: u64) -> Result<(), Fallback> {
        let server = ("cache.sock".into(), Duration::from_millis(blocked_ms));
        let outside_servers = [server].into();
        check_trial(&ClockUsage { idle_speed, outside_servers, ..ClockUsage::default() })
    }

    #[test]
    fn a_server_is_named_only_if_it_explains_a_low_speed() {
        assert!(check(None, 900).is_ok() && check(Some(100), 900).is_ok());
        assert!(matches!(check(Some(1), 900), Err(Fallback::OutsideServer(_))));
        assert!(matches!(check(Some(1), 10), Err(Fallback::Spins)));
        assert!(matches!(check(Some(3), 10), Err(Fallback::Slow(3))));
    }
}
