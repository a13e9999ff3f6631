//! Prints reports as text. The same report always gives the same bytes.

use std::fmt::Write as _;
use std::io::Write as _;

use seedlog_sim_cluster::scenario::claims::Harm;

use crate::delivery::{self, Percentiles, Statement};
use crate::run::{Report, Verdict, holes};

/// Exit code of a wrong command line or a bad scenario.
pub const USAGE: u8 = 2;

/// Writes to stdout. A closed pipe only ends the output. After any other error (a full disk) the
/// process exits with an error, as the result is lost.
pub fn out(text: &str) {
    let mut stdout = std::io::stdout().lock();
    let written = stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush());
    if let Err(error) = written
        && error.kind() != std::io::ErrorKind::BrokenPipe
    {
        eprintln!("sim: the result cannot be written: {error}; free the disk or name another file");
        std::process::exit(i32::from(USAGE));
    }
}

/// A report. Of a run that breaks a promise it has only that, and the lines that led to it.
#[must_use]
pub fn report(report: &Report, around: &[String]) -> String {
    let Some(finding) = report.findings.first() else { return in_full(report, around) };
    let mut text = heading(report);
    if finding.is_of_claims() {
        text.push_str(&happened(report));
    } else {
        let _ = writeln!(text, "seen       {}", finding.detail);
    }
    text + &holes::of_run(report) + &before(around) + &commands(report)
}

fn heading(report: &Report) -> String {
    let mut text = String::new();
    let name = report.verdict.name();
    let _ = writeln!(text, "{}: {}", report.scenario, report.claim);
    let _ = writeln!(
        text,
        "seed {}: {name}{} after {} events, {} simulated",
        report.seed,
        if report.verdict == Verdict::Panicked { " (panic)" } else { "" },
        report.events,
        seconds(report.simulated_ms)
    );
    if let Some(finding) = report.findings.first() {
        let broken = format!("{} {}: {}", finding.code, finding.name, finding.claim);
        let _ = writeln!(text, "broken     {}", wrapped(&broken));
    }
    text
}

/// A report with all its figures and findings.
#[must_use]
pub fn in_full(report: &Report, around: &[String]) -> String {
    let mut text = heading(report) + &happened(report) + &latencies(report);
    let _ = writeln!(text, "digest     {}", report.digest);
    let _ = writeln!(
        text,
        "operations {} ok, {} failed, {} unknown; {} acknowledged, {} consumed",
        report.ok, report.fail, report.info, report.acked, report.consumed
    );
    let _ = writeln!(
        text,
        "elections  {} partition leaders, {} quorum leaders",
        report.leaders, report.controllers
    );
    if !report.drawn.is_empty() {
        let drawn = report.drawn.iter().map(|(key, value)| format!("{key}={value}")).collect();
        let _ = writeln!(text, "drawn      {}", listed(drawn));
    }
    if !report.counters.is_empty() {
        let _ = writeln!(text, "counted    {}", pairs(&report.counters));
    }
    let _ = writeln!(text, "faults     {}", pairs(&report.faults));
    text.push_str(&atlas(report));
    if !report.sometimes.is_empty() {
        let _ = writeln!(text, "reached    {}", pairs(&report.sometimes));
    }
    text.push_str(&holes::of_run(report));
    text.push_str(&checks(report));
    if !report.why.is_empty() {
        let _ = writeln!(text, "why        {}", report.why);
    }
    for finding in report.findings.iter().take(5) {
        let _ = writeln!(text);
        let _ = writeln!(text, "{} {}: {}", finding.code, finding.name, finding.claim);
        let at = seconds(finding.at_ms);
        let event = match finding.is_of_claims() {
            // Claims are judged at the end of the run, not at an event.
            true => String::new(),
            false => format!("event {} ", finding.event),
        };
        let _ = writeln!(text, "  {event}at {at}: {}", finding.detail);
    }
    if report.findings.len() > 5 {
        let _ = writeln!(text, "\n.. and {} more", report.findings.len() - 5);
    }
    text + &before(around) + &commands(report)
}

/// The commands that go on from a run that is not held. The last makes it again.
fn commands(report: &Report) -> String {
    if report.verdict == Verdict::Held {
        return String::new();
    }
    // A test of somebody's own is repeated by another command: `sim` does not know its code.
    let next = report.repro.strip_prefix("sim run ").zip(report.findings.first());
    let next = next.map(|(run, finding)| {
        let from = match finding.is_of_claims() {
            true => String::new(),
            false => format!(" --from {}", finding.event.saturating_sub(TRACED)),
        };
        format!(
            "sim explain {run} --html why.html\nsim shrink {run} --script repro.toml\n\
             sim trace {run}{from}\n"
        )
    });
    format!("\n{}{}\n", next.unwrap_or_default(), report.repro)
}

/// So many events before a finding are worth a first look.
const TRACED: u64 = 100;

/// Which faults the atlas kept away.
fn atlas(report: &Report) -> String {
    let mut text = String::new();
    if report.held_back > 0 {
        let _ = writeln!(
            text,
            "held back  {} times somebody was to go for good whom the others need\n           \
             ([atlas] on = false lets that happen)",
            report.held_back
        );
    }
    if !report.atlas_on {
        let _ = writeln!(text, "atlas      off: any fault goes, only safety is checked");
    }
    text
}

/// Which promises were checked, and for which nothing happened that could be checked.
fn checks(report: &Report) -> String {
    let mut text = String::new();
    let checks = report.checks.iter().map(|(code, _, checked, _)| (code.clone(), *checked));
    let (spoke, idle): (Vec<_>, Vec<_>) = checks.partition(|(_, checked)| *checked > 0);
    if !report.checks.is_empty() {
        let _ = writeln!(text, "checks     {}", pairs(&spoke));
    }
    if !idle.is_empty() {
        let codes = idle.into_iter().map(|(code, _)| code).collect();
        let _ = writeln!(text, "idle       {}", listed(codes));
    }
    text
}

/// What became of the records.
pub fn happened(report: &Report) -> String {
    let (waits, mut shown): (Vec<&Statement>, Vec<&Statement>) =
        report.account.iter().partition(|statement| statement.harm == Harm::Blocked);
    // Often many clients wait at the same time. Only the longest wait of a producer and that of a
    // group are printed.
    let (readers, writers): (Vec<&Statement>, Vec<&Statement>) =
        waits.iter().partition(|statement| statement.group.is_some());
    let longest = [writers, readers].map(|it| it.into_iter().max_by_key(|wait| wait.count));
    let longest: Vec<&Statement> = longest.into_iter().flatten().collect();
    let others = waits.len() - longest.len();
    shown.extend(longest);
    // What breaks a claim comes first.
    let claimed = |statement: &Statement| {
        let harm = format!("{} = ", statement.harm.name());
        report
            .findings
            .iter()
            .any(|finding| finding.is_of_claims() && finding.claim.contains(&harm))
    };
    shown.sort_by_key(|statement| !claimed(statement));
    let mut text = String::new();
    for (index, Statement { what, why, cure, .. }) in shown.iter().enumerate() {
        let heading = if index == 0 { "happened" } else { "" };
        let _ = writeln!(text, "{heading:HEADING$}{}", wrapped(&format!("{what}: {why}")));
        // If several statements in a row have the same cure, it is printed once, after the last.
        let is_said_next = shown.get(index + 1).is_some_and(|next| next.cure == *cure);
        if !cure.is_empty() && !is_said_next {
            let cure = format!("to prevent it: {cure}");
            let _ = writeln!(text, "{:HEADING$}{}", "", wrapped(&cure));
        }
    }
    if others > 0 {
        let _ = writeln!(text, "{:HEADING$}{others} more had to wait: --json names them", "");
    }
    text
}

fn latencies(report: &Report) -> String {
    let mut text = String::new();
    let took = report.latencies.iter().map(|(name, took)| {
        let Percentiles { p50, p99, worst } = took;
        let [p50, p99, worst] = [p50, p99, worst].map(|ms| delivery::seconds(*ms));
        format!("{name} p50 {p50}, p99 {p99}, worst {worst}")
    });
    let took: Vec<String> = took.collect();
    if !took.is_empty() {
        let _ = writeln!(text, "latency    {}", wrapped(&took.join("; ")));
    }
    text
}

/// Words under a heading: broken where the line would pass `WIDTH` columns.
fn wrapped(words: &str) -> String {
    let (mut text, mut column) = (String::new(), HEADING);
    for word in words.split(' ') {
        let width = word.chars().count() + 1;
        if column + width > WIDTH && !text.is_empty() {
            let _ = write!(text, "\n{:HEADING$}", "");
            column = HEADING;
        } else if !text.is_empty() {
            text.push(' ');
        }
        column += width;
        text.push_str(word);
    }
    text
}

/// What led to the first finding.
fn before(around: &[String]) -> String {
    if around.is_empty() {
        return String::new();
    }
    let lines = around.iter().rev().take(60).rev();
    let lines: String = lines.map(|line| format!("  {line}\n")).collect();
    format!("\nwhat led to it:\n{lines}")
}

/// `12.345s`
#[must_use]
pub fn seconds(ms: i64) -> String {
    format!("{}.{:03}s", ms / 1_000, ms % 1_000)
}

fn pairs(list: &[(String, u64)]) -> String {
    if list.is_empty() {
        return "none".into();
    }
    listed(list.iter().map(|(name, count)| format!("{name} {count}")).collect())
}

/// A list under a heading: broken between its members where the line would pass `WIDTH` columns.
fn listed(members: Vec<String>) -> String {
    let (mut text, mut column) = (String::new(), HEADING);
    for (index, member) in members.into_iter().enumerate() {
        if index > 0 {
            text.push(',');
            if column + 2 + member.len() >= WIDTH {
                let _ = write!(text, "\n{:HEADING$}", "");
                column = HEADING;
            } else {
                text.push(' ');
                column += 2;
            }
        }
        column += member.len();
        text.push_str(&member);
    }
    text
}

const HEADING: usize = 11;
const WIDTH: usize = 100;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_list_goes_on_under_its_beginning() {
        let members: Vec<String> = (10..50).map(|number| format!("R{number} 1")).collect();
        let text = format!("checks     {}", listed(members.clone()));
        assert!(
            text.lines().count() > 1 && text.lines().all(|line| line.len() <= WIDTH + 1),
            "{text}"
        );
        assert!(text.lines().skip(1).all(|line| line.starts_with("           R")), "{text}");
        let words: Vec<&str> = text["checks".len()..].split(',').map(str::trim).collect();
        assert_eq!(words, members);
        assert_eq!(listed(vec!["one".into()]), "one");
    }
}
