//! Reads `[network]`, `[disk]` and `[clock]`.

use seedlog::time::Duration;
use seedlog_world::value::{Range, Ratio, Span};

use super::read::{Table, ms};
use super::text::Error;

/// The baseline behavior of every link, in addition to `[[fault]]` sources.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    pub delay: Span,
    pub loss: RatioRange,
    pub duplicate: RatioRange,
    pub reorder: RatioRange,
    pub corrupt: RatioRange,
    pub reset: RatioRange,
    /// A message is lost once and retransmitted, as in TCP. It and all later messages are delayed.
    pub resend: RatioRange,
    /// A message is lost, and so are all later messages until the connection is closed.
    pub breaks: RatioRange,
    /// Messages in flight when their sender closes the connection arrive late.
    pub ghost: RatioRange,
}

/// A range of probabilities. Each run draws one value from it, so that runs differ more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RatioRange {
    pub low: Ratio,
    pub high: Ratio,
}

impl RatioRange {
    pub const NEVER: RatioRange = RatioRange { low: Ratio::NEVER, high: Ratio::NEVER };
}

/// Disk latencies, and the size of the brokers' disks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskTimes {
    pub append: Span,
    pub flush: Span,
    pub save: Span,
    pub load: Span,
    /// The space for the logs of each broker, in bytes. `None` means no limit.
    pub capacity: Option<u64>,
}

/// Clock errors, drawn per server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClockErrors {
    /// How far a clock is ahead or behind.
    pub skew: Span,
    /// How much faster or slower a clock runs, in parts per million.
    pub drift_ppm: Range,
}

/// Reads a probability, or a range such as `"0/1000..5/1000"`.
fn ratio_range(table: &mut Table<'_>, key: &'static str) -> Result<RatioRange, Error> {
    let Some(text) = table.string(key)? else { return Ok(RatioRange::NEVER) };
    let parsed = match text.split_once("..") {
        Some((low, high)) => Ratio::parse(low).zip(Ratio::parse(high)),
        None => Ratio::parse(&text).map(|ratio| (ratio, ratio)),
    };
    let is_ascending = |low: Ratio, high: Ratio| {
        u128::from(low.numerator) * u128::from(high.denominator)
            <= u128::from(high.numerator) * u128::from(low.denominator)
    };
    match parsed {
        Some((low, high)) if is_ascending(low, high) => Ok(RatioRange { low, high }),
        Some(_) | None => {
            let message = format!("expected a probability such as \"2/1000\", found {text:?}");
            Err(table.invalid(key, message, "a range must be ascending, as in \"0/1000..5/1000\""))
        }
    }
}

pub(super) fn network(root: &mut Table<'_>) -> Result<Network, Error> {
    let delay = Span::new(Duration::from_micros(200), ms(2));
    let mut table = root.table_or_empty("network")?;
    let network = Network {
        delay: table.span("delay")?.unwrap_or(delay),
        loss: ratio_range(&mut table, "loss")?,
        duplicate: ratio_range(&mut table, "duplicate")?,
        reorder: ratio_range(&mut table, "reorder")?,
        corrupt: ratio_range(&mut table, "corrupt")?,
        reset: ratio_range(&mut table, "reset")?,
        resend: ratio_range(&mut table, "resend")?,
        breaks: ratio_range(&mut table, "break")?,
        ghost: ratio_range(&mut table, "ghost")?,
    };
    table.end()?;
    Ok(network)
}

/// The smallest disk, which has room for the metadata log while the cluster starts.
const MIN_CAPACITY: u64 = 20_000;

pub(super) fn disk(root: &mut Table<'_>) -> Result<DiskTimes, Error> {
    let micros = |low, high| Span::new(Duration::from_micros(low), Duration::from_micros(high));
    let mut table = root.table_or_empty("disk")?;
    let disk = DiskTimes {
        append: table.span("append")?.unwrap_or(micros(0, 0)),
        flush: table.span("flush")?.unwrap_or(micros(500, 4_000)),
        save: table.span("save")?.unwrap_or(micros(500, 4_000)),
        load: table.span("load")?.unwrap_or(micros(50, 500)),
        capacity: table.number("capacity", MIN_CAPACITY, u64::MAX)?,
    };
    table.end()?;
    Ok(disk)
}

pub(super) fn clock(root: &mut Table<'_>) -> Result<ClockErrors, Error> {
    let mut table = root.table_or_empty("clock")?;
    let skew = table.span("skew")?.unwrap_or(Span::new(Duration::ZERO, Duration::ZERO));
    let drift_ppm = table.range("drift-ppm")?.unwrap_or(Range::new(0, 0));
    if drift_ppm.high > 500_000 {
        return Err(table.invalid("drift-ppm", "the drift exceeds 50%", "use at most 500000"));
    }
    table.end()?;
    Ok(ClockErrors { skew, drift_ppm })
}
