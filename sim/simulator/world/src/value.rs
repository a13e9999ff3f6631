//! Durations, ranges and probabilities that scenarios specify and seeds draw from.

use std::fmt;

use seedlog::rng::Rng;
use seedlog::time::{Duration, nanos};

/// A source of random numbers.
pub trait Draw {
    fn next(&mut self) -> u64;

    /// Returns a number in `0..bound`, computed like [`Rng::below`].
    fn under(&mut self, bound: u64) -> u64 {
        let wide = u128::from(self.next()) * u128::from(bound);
        u64::try_from(wide >> 64).expect("the high half fits")
    }

    /// Returns true with the probability `numerator / denominator`.
    fn chance(&mut self, numerator: u64, denominator: u64) -> bool {
        self.under(denominator) < numerator
    }

    /// Returns a random index below `len`.
    fn place(&mut self, len: usize) -> usize {
        let bound = u64::try_from(len).expect("a length fits u64");
        usize::try_from(self.under(bound)).expect("an index fits usize")
    }
}

impl Draw for Rng {
    fn next(&mut self) -> u64 {
        self.next_u64()
    }
}

/// The longest duration in a scenario: ten years. Sums of several cannot overflow.
const MAX_DURATION: u64 = 10 * 365 * 24 * 3_600 * 1_000_000_000;

/// The duration units, for error messages.
pub const UNITS: &str = "us, ms, s, m or h";

/// Parses a duration such as `"10s"`, `"1.5s"`, `"1500ms"`, `"2 minutes"`, `"1h"`, `"30us"`,
/// `"5ns"` or `"0"`.
#[must_use]
pub fn parse_duration(text: &str) -> Option<Duration> {
    let text = text.trim();
    if text == "0" {
        return Some(Duration::ZERO);
    }
    let split = text.find(|c: char| !c.is_ascii_digit() && c != '.')?;
    let (number, unit) = text.split_at(split);
    let unit: u64 = match unit.trim().to_ascii_lowercase().as_str() {
        "ns" | "nanoseconds" => 1,
        "us" | "µs" | "microseconds" => 1_000,
        "ms" | "millis" | "milliseconds" => 1_000_000,
        "s" | "sec" | "secs" | "second" | "seconds" => 1_000_000_000,
        "m" | "min" | "mins" | "minute" | "minutes" => 60_000_000_000,
        "h" | "hour" | "hours" => 3_600_000_000_000,
        _ => return None,
    };
    let (whole, fraction) = number.split_once('.').map_or((number, None), |(a, b)| (a, Some(b)));
    let nanos = whole.parse::<u64>().ok()?.checked_mul(unit)?;
    let more = fraction.map_or(Some(0), |digits| {
        let parts = 10_u64.checked_pow(u32::try_from(digits.len()).ok()?)?;
        let more = digits.parse::<u64>().ok()?.checked_mul(unit)?;
        more.is_multiple_of(parts).then(|| more / parts)
    })?;
    let nanos = nanos.checked_add(more)?;
    (nanos <= MAX_DURATION).then(|| Duration::from_nanos(nanos))
}

/// Formats a duration in scenario syntax, with the largest unit that divides it.
#[must_use]
pub fn print_duration(duration: Duration) -> String {
    let nanos = nanos(duration);
    let units = [(60_000_000_000, "m"), (1_000_000_000, "s"), (1_000_000, "ms"), (1_000, "us")];
    match units.iter().find(|(unit, _)| nanos.is_multiple_of(*unit) && nanos > 0) {
        Some((unit, name)) => format!("{}{name}", nanos / unit),
        None if nanos == 0 => "0s".into(),
        None => format!("{nanos}ns"),
    }
}

/// An inclusive range of durations to draw from.
///
/// It stores nanoseconds, because every draw would have to recombine the two fields of a
/// `Duration`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Span {
    low: u64,
    high: u64,
}

impl Span {
    /// Creates a range.
    ///
    /// # Panics
    /// If `high` is less than `low`.
    #[must_use]
    pub fn new(low: Duration, high: Duration) -> Self {
        assert!(low <= high, "the range of durations must be ascending");
        Span { low: nanos(low), high: nanos(high) }
    }

    #[must_use]
    pub fn exactly(duration: Duration) -> Self {
        Span::new(duration, duration)
    }

    #[must_use]
    pub fn parse(text: &str) -> Option<Span> {
        let (low, high) = match text.split_once("..") {
            Some((low, high)) => (parse_duration(low)?, parse_duration(high)?),
            None => (parse_duration(text)?, parse_duration(text)?),
        };
        (low <= high).then(|| Span::new(low, high))
    }

    /// Returns the lower bound.
    #[must_use]
    pub fn low(self) -> Duration {
        Duration::from_nanos(self.low)
    }

    /// Returns the upper bound.
    #[must_use]
    pub fn high(self) -> Duration {
        Duration::from_nanos(self.high)
    }

    /// Draws a duration. A range with a single value consumes no randomness.
    pub fn draw(self, rng: &mut impl Draw) -> Duration {
        Duration::from_nanos(self.draw_nanos(rng))
    }

    #[inline]
    pub fn draw_nanos(self, rng: &mut impl Draw) -> u64 {
        let Span { low, high } = self;
        if low == high {
            return low;
        }
        low + rng.under((high - low).saturating_add(1))
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}..{}", print_duration(self.low()), print_duration(self.high()))
    }
}

/// An inclusive range of numbers to draw from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Range {
    pub low: u64,
    pub high: u64,
}

impl Range {
    #[must_use]
    pub const fn new(low: u64, high: u64) -> Self {
        Range { low, high }
    }

    #[must_use]
    pub fn parse(text: &str) -> Option<Range> {
        let number = |text: &str| text.trim().parse::<u64>().ok();
        let (low, high) = match text.split_once("..") {
            Some((low, high)) => (number(low)?, number(high)?),
            None => (number(text)?, number(text)?),
        };
        (low <= high).then_some(Range { low, high })
    }

    /// Draws a number. A range with a single value consumes no randomness.
    pub fn draw(&self, rng: &mut impl Draw) -> u64 {
        if self.low == self.high {
            return self.low;
        }
        self.low + rng.under((self.high - self.low).saturating_add(1))
    }
}

/// A probability as a ratio of whole numbers, so that drawing it needs no floating point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ratio {
    pub numerator: u32,
    pub denominator: u32,
}

impl Default for Ratio {
    fn default() -> Self {
        Ratio::NEVER
    }
}

impl Ratio {
    pub const NEVER: Ratio = Ratio { numerator: 0, denominator: 1 };
    pub const ALWAYS: Ratio = Ratio { numerator: 1, denominator: 1 };

    #[must_use]
    pub const fn new(numerator: u32, denominator: u32) -> Self {
        assert!(denominator > 0, "the denominator must not be zero");
        Ratio { numerator, denominator }
    }

    #[must_use]
    pub fn parse(text: &str) -> Option<Ratio> {
        let (numerator, denominator) = text.split_once('/')?;
        let numerator = numerator.trim().parse::<u32>().ok()?;
        let denominator = denominator.trim().parse::<u32>().ok()?;
        (denominator > 0 && numerator <= denominator).then_some(Ratio { numerator, denominator })
    }

    /// Returns true with this probability. A probability of 0 or 1 consumes no randomness.
    pub fn draw(self, rng: &mut impl Draw) -> bool {
        let Ratio { numerator, denominator } = self;
        numerator > 0
            && (numerator == denominator || rng.chance(numerator.into(), denominator.into()))
    }
}

impl fmt::Display for Ratio {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.numerator, self.denominator)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_read_in_every_unit_and_print_in_the_largest() {
        let table: [(&str, Option<u64>, &str); 16] = [
            ("10s", Some(10_000_000_000), "10s"),
            ("1500ms", Some(1_500_000_000), "1500ms"),
            ("120s", Some(120_000_000_000), "2m"),
            ("0", Some(0), "0s"),
            ("7us", Some(7_000), "7us"),
            ("10", None, ""),
            ("s", None, ""),
            ("1.5s", Some(1_500_000_000), "1500ms"),
            ("0.25 ms", Some(250_000), "250us"),
            ("5 seconds", Some(5_000_000_000), "5s"),
            ("2 Minutes", Some(120_000_000_000), "2m"),
            ("1.s", None, ""),
            ("1.2.3s", None, ""),
            ("0.5ns", None, ""),
            ("99999999999999999h", None, ""),
            ("87601h", None, ""),
        ];
        for (text, expected, printed) in table {
            let parsed = parse_duration(text);
            assert_eq!(parsed, expected.map(Duration::from_nanos), "{text}");
            if let Some(parsed) = parsed {
                assert_eq!(print_duration(parsed), printed);
            }
        }
    }

    #[test]
    fn invalid_ranges_and_ratios_are_rejected() {
        assert_eq!(Span::parse("5ms..1ms"), None);
        assert_eq!(Range::parse("1..5"), Some(Range::new(1, 5)));
        assert_eq!(Range::parse("5..1"), None);
        assert_eq!(Ratio::parse("3/2"), None);
        assert_eq!(Ratio::parse("0/0"), None);
        assert_eq!(Ratio::parse("1/4294967296"), None);
        assert_eq!(Ratio::parse("2/1000"), Some(Ratio::new(2, 1000)));
    }
}
