//! Times in nanoseconds, and their forms in the kernel's interface.

use std::time::Duration;

use super::sys::TimerWords;

/// A duration, or a time on the monotonic clock unless another is named.
pub type Nanos = i64;

pub const MICROSECOND: Nanos = 1_000;
pub const MILLISECOND: Nanos = 1_000_000;
pub const SECOND: Nanos = 1_000_000_000;
/// Longer times are cut to this, about 127 years, so that sums do not overflow.
pub const NEVER: Nanos = 4_000_000_000 * SECOND;
/// One bit for each clock ID that advances with time, and not with the use of the CPU.
pub const SIMULATED_CLOCKS: u32 = 0b1011_1111_0011;

pub fn to_duration(time: Nanos) -> Duration {
    Duration::from_nanos(time.max(0).cast_unsigned())
}

pub fn from_duration(duration: Duration) -> Nanos {
    Nanos::try_from(duration.as_nanos()).unwrap_or(NEVER).min(NEVER)
}

pub fn is_simulated(clock: i32) -> bool {
    (0..32).contains(&clock) && SIMULATED_CLOCKS >> clock & 1 == 1
}

/// A struct of two words: seconds and a fraction.
#[derive(Clone, Copy, Debug)]
pub enum Format {
    Timespec,
    Timeval,
}

impl Format {
    const fn unit(self) -> Nanos {
        match self {
            Format::Timespec => 1,
            Format::Timeval => MICROSECOND,
        }
    }

    /// Returns `None` if a field is out of range.
    pub fn decode(self, [seconds, fraction]: [i64; 2]) -> Option<Nanos> {
        let is_valid = seconds >= 0 && (0..SECOND / self.unit()).contains(&fraction);
        is_valid.then(|| seconds.min(NEVER / SECOND) * SECOND + fraction * self.unit())
    }

    pub fn encode(self, time: Nanos) -> [i64; 2] {
        let time = time.max(0);
        [time / SECOND, time % SECOND / self.unit()]
    }
}

/// The setting of a timer. A value of zero stops it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Setting {
    pub value: Nanos,
    pub interval: Nanos,
}

impl Setting {
    pub fn decode(format: Format, words: TimerWords) -> Option<Setting> {
        let interval = format.decode([words[0], words[1]])?;
        Some(Setting { interval, value: format.decode([words[2], words[3]])? })
    }

    pub fn encode(self, format: Format) -> TimerWords {
        let interval = format.encode(self.interval);
        let value = format.encode(self.value);
        [interval[0], interval[1], value[0], value[1]]
    }
}
