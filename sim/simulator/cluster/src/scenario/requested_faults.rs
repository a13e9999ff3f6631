//! The faults that a scenario requests. A run that misses one of them is undecided.

use seedlog::time::Duration;
use seedlog_world::Fault;
use seedlog_world::value::Ratio;

use super::environment::RatioRange;
use super::model::Scenario;

impl Scenario {
    /// Returns the faults that must occur in every run, without duplicates.
    ///
    /// A swarm requests none, because it draws its faults. `ghost` is not included: it only affects
    /// messages in flight on a connection that another fault has closed.
    #[must_use]
    pub fn asks_for(&self) -> Vec<Fault> {
        if self.swarm {
            return Vec::new();
        }
        let is_certain = |ratio: Ratio| ratio.numerator == ratio.denominator;
        let sources = self.faults.iter().filter(|fault| is_certain(fault.exists));
        let mut requested: Vec<Fault> = sources.map(|fault| fault.kind.counted_as()).collect();
        let network = &self.network;
        let ratios = [
            (network.loss, Fault::Loss),
            (network.duplicate, Fault::Duplicate),
            (network.reorder, Fault::Reorder),
            (network.corrupt, Fault::Corrupt),
            (network.reset, Fault::Reset),
            (network.resend, Fault::Delay),
        ];
        let some = |ratio: RatioRange| ratio.low.numerator > 0;
        requested.extend(ratios.iter().filter(|(ratio, _)| some(*ratio)).map(|(_, fault)| *fault));
        if self.clock.skew.low() > Duration::ZERO {
            requested.push(Fault::ClockSkew);
        }
        if self.clock.drift_ppm.low > 0 {
            requested.push(Fault::ClockDrift);
        }
        requested.sort_unstable();
        requested.dedup();
        requested
    }
}
