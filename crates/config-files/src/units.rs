//! Converts Spring's sizes and durations to Kafka's bytes and milliseconds.

const MILLISECOND: i128 = 1_000_000;
const SECOND: i128 = 1000 * MILLISECOND;

/// Splits a whole number from the unit after it.
fn number_and_unit(text: &str) -> Option<(i128, String)> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    Some((number.trim().parse::<i64>().ok()?.into(), unit.to_ascii_lowercase()))
}

/// Parses a size such as `32KB`. Spring's units are powers of 1024.
pub fn bytes(text: &str) -> Option<i128> {
    let (number, unit) = number_and_unit(text)?;
    let power = ["b", "kb", "mb", "gb", "tb"].iter().position(|it| *it == unit);
    Some(number << (10 * power.or(unit.is_empty().then_some(0))?))
}

/// Parses a duration such as `500`, `5s` or `PT1M30S`.
pub fn milliseconds(text: &str) -> Option<i128> {
    let nanoseconds = match text.to_ascii_lowercase().strip_prefix('p') {
        Some(iso) => iso_nanoseconds(iso)?,
        None => number_and_unit(text).and_then(|(number, unit)| Some(number * scale(&unit)?))?,
    };
    Some(nanoseconds / MILLISECOND)
}

fn scale(unit: &str) -> Option<i128> {
    Some(match unit {
        "ns" => 1,
        "us" => 1000,
        "" | "ms" => MILLISECOND,
        "s" => SECOND,
        "m" => 60 * SECOND,
        "h" => 3600 * SECOND,
        "d" => 86_400 * SECOND,
        _ => return None,
    })
}

fn iso_nanoseconds(text: &str) -> Option<i128> {
    let (days, time) = text.split_once('t').unwrap_or((text, ""));
    if !(days.is_empty() || days.ends_with('d')) || days.len() + time.len() == 0 {
        return None;
    }
    let mut total = 0_i128;
    for part in days.split_inclusive('d').chain(time.split_inclusive(['h', 'm', 's'])) {
        let (number, unit) = part.split_at(part.find(char::is_alphabetic)?);
        let (whole, fraction) = number.split_once(['.', ',']).unwrap_or((number, ""));
        let billionths: i128 = format!("{whole}{fraction:0<9.9}").parse().ok()?;
        total = total.checked_add(billionths.checked_mul(scale(unit)?)? / SECOND)?;
    }
    Some(total)
}
