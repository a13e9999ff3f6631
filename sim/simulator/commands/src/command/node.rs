//! `sim replay` for the recorded inputs of a real node (`seedlog broker --record`).

use std::io::Read;
use std::time::UNIX_EPOCH;

use seedlog::machine::Effect;
use seedlog::time::{Duration, Now};
use seedlog_recording::{RecordedEffect, Replay, Setup, Step, Unreadable};
use serde_json::{Value, json};

use super::cli::ReplayArgs;
use super::error::RecordingError;
use super::execute::{caught, why_panicked};
use super::print;
use crate::run::{Verdict, shorten};

/// One start of the node, and how far its replay matched the recording.
struct Incarnation {
    node: String,
    release: String,
    /// The time of the first step, by the node's clock. `None` if there was no step.
    started: Option<String>,
    steps: u64,
    as_recorded: u64,
    verdict: Verdict,
    /// A description of the step that diverged or panicked.
    divergence: String,
}

/// Feeds the recorded inputs to the node's state machine, one incarnation at a time, and reports
/// where the effects differ from the recording.
pub fn command(args: &ReplayArgs) -> Result<u8, RecordingError> {
    let file = args.recording.display().to_string();
    if args.delays.is_some() {
        return Err(RecordingError::DelaysOfNode { file });
    }
    let unreadable = |source| RecordingError::Unreadable { file: file.clone(), source };
    let mut replay = Replay::open(&args.recording).map_err(unreadable)?;
    let mut verdict = Verdict::Held;
    let mut starts = Vec::new();
    while let Some(incarnation) = replay_incarnation(&mut replay, args).map_err(unreadable)? {
        if args.json {
            starts.push(incarnation.json());
        } else {
            print::out(&incarnation.text());
        }
        if verdict != Verdict::Panicked && incarnation.verdict != Verdict::Held {
            verdict = incarnation.verdict;
        }
    }
    let is_torn = replay.is_torn();
    if args.json {
        let all = json!({ "verdict": verdict.name(), "starts": starts, "cut_off": is_torn });
        print::out(&format!("{all}\n"));
    } else if is_torn {
        print::out(
            "the rest of the recording is truncated or corrupt; the node may have been killed \
             while writing it\n",
        );
    }
    Ok(verdict.exit_code())
}

/// Replays the next incarnation of the node. Returns `None` at the end of the recording.
fn replay_incarnation<R: Read>(
    replay: &mut Replay<R>,
    args: &ReplayArgs,
) -> Result<Option<Incarnation>, Unreadable> {
    let Some(start) = replay.start()? else { return Ok(None) };
    let kind = if matches!(start.setup, Setup::Broker(_)) { 'b' } else { 'c' };
    let short = format!("{kind}{}", start.setup.server().node);
    let mut incarnation = Incarnation {
        node: start.setup.name(),
        release: start.release.clone(),
        started: None,
        steps: 0,
        as_recorded: 0,
        verdict: Verdict::Held,
        divergence: String::new(),
    };
    while let Some(step) = replay.read()? {
        incarnation.steps += 1;
        incarnation.started.get_or_insert_with(|| time(step.now));
        if incarnation.verdict != Verdict::Held {
            continue;
        }
        let position = StepPosition { step: incarnation.steps, node: &short, now: step.now };
        let other = match caught(|| replay.take(&step)) {
            Ok(other) => other,
            Err(payload) => {
                incarnation.verdict = Verdict::Panicked;
                incarnation.divergence =
                    format!("{}panic: {}\n", position.input_text(&step), why_panicked(&*payload));
                continue;
            }
        };
        if (args.from..=args.to).contains(&incarnation.steps) {
            print::out(&position.shown(args, &step, replay.effects()));
        }
        match other {
            None => incarnation.as_recorded += 1,
            Some(at) => {
                incarnation.verdict = Verdict::Undecided;
                incarnation.divergence =
                    position.input_text(&step) + &position.effects_text(replay.effects());
                incarnation.divergence += &recorded(&step, at);
            }
        }
    }
    Ok(Some(incarnation))
}

impl Incarnation {
    fn text(&self) -> String {
        let Incarnation { node, release, started, steps, as_recorded, divergence, .. } = self;
        let started = started.as_deref().unwrap_or("and stopped immediately");
        let outcome = match self.verdict {
            Verdict::Held => format!("{steps} steps, all as recorded"),
            Verdict::Undecided | Verdict::Violated | Verdict::Panicked => {
                format!("{as_recorded} of {steps} steps as recorded, and then\n{divergence}")
            }
        };
        format!("{node}, started {started} by seedlog {release}: {}\n", outcome.trim_end())
    }

    fn json(&self) -> Value {
        json!({
            "node": self.node, "release": self.release, "started": self.started,
            "verdict": self.verdict.name(), "steps": self.steps, "as_recorded": self.as_recorded,
            "parted": (self.verdict != Verdict::Held).then_some(&self.divergence),
        })
    }
}

/// The step and node that an output line refers to.
struct StepPosition<'a> {
    step: u64,
    node: &'a str,
    now: Now,
}

impl StepPosition<'_> {
    /// Formats the parts of a step that the flags select.
    fn shown(&self, args: &ReplayArgs, step: &Step, effects: &[Effect]) -> String {
        if args.trace {
            return self.input_text(step) + &self.effects_text(effects);
        }
        let noted = |effect: &&Effect| args.state_changes && matches!(effect, Effect::Note(_));
        self.effects_text(effects.iter().filter(noted))
    }

    fn input_text(&self, step: &Step) -> String {
        match &step.input {
            Some(input) => self.line(">", format!("{input:?}")),
            None => self.line("!", "Started".to_owned()),
        }
    }

    fn effects_text<'a>(&self, effects: impl IntoIterator<Item = &'a Effect>) -> String {
        effects.into_iter().map(|effect| self.line("    <", format!("{effect:?}"))).collect()
    }

    /// Formats a line like `sim trace`, but with the node's wall-clock time.
    fn line(&self, symbol: &str, text: String) -> String {
        let StepPosition { step, node, now } = self;
        format!("{step:>8} {} {node:<4} {symbol} {}\n", time(*now), shorten(text))
    }
}

/// Formats the node's wall-clock time.
fn time(now: Now) -> String {
    let since = Duration::from_millis(u64::try_from(now.wall.0).unwrap_or(0));
    humantime::format_rfc3339_millis(UNIX_EPOCH + since).to_string()
}

/// Describes the recorded effects of a step that diverged.
fn recorded(step: &Step, at: usize) -> String {
    let Some(did) = &step.did else { return "recorded: a panic\n".to_owned() };
    let names: Vec<&str> = did.iter().copied().map(RecordedEffect::name).collect();
    let names = if names.is_empty() { "nothing".to_owned() } else { names.join(", ") };
    format!("recorded: {names}; effect {} differs\n", at + 1)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use bytes::Bytes;
    use clap::Parser as _;
    use seedlog::ids::{LogId, PartitionId, TopicId};
    use seedlog::machine::{FileKey, LogName, Survived, SurvivedLog};
    use seedlog_recording::{HEAD, Writer};

    use super::*;
    use crate::command::cli::Command;
    use crate::command::cli::tests::Cli;

    /// Replays a broker that starts with the given disk contents and was recorded as halting.
    fn started(disk: Survived) -> Incarnation {
        let released = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../../../crates/recording/tests/released/broker-1.rec");
        let mut replay = Replay::open(&released).expect("the recording is valid");
        let mut start = replay
            .start()
            .expect("the recording is readable")
            .expect("the recording has a start")
            .clone();
        start.survived = disk;
        let mut file = HEAD.to_vec();
        let mut writer = Writer::default();
        writer.start(&start);
        writer.step(Now::default(), &None, Some(&[Effect::Halt]));
        let written = writer.end(|block| {
            file.extend_from_slice(block);
            Ok(())
        });
        written.expect("writing to a vector cannot fail");
        let cli = Cli::parse_from(["sim", "replay", "node.rec"]);
        let Command::Replay(args) = cli.command else { panic!("expected `sim replay`") };
        let mut replay = Replay::new(&file[..]).expect("the recording is valid");
        replay_incarnation(&mut replay, &args)
            .expect("the recording is readable")
            .expect("the recording has a start")
    }

    #[test]
    fn a_diverging_step_is_shown_with_its_recorded_effects() {
        let incarnation = started(Survived::default());
        assert_eq!(incarnation.verdict, Verdict::Undecided);
        let text = incarnation.text();
        let begin = "broker 1, started 1970-01-01T00:00:00.000Z by seedlog 0.1.0: 0 of 1 steps as \
                     recorded, and then\n       1 1970-01-01T00:00:00.000Z b1   ! Started\n";
        assert!(text.starts_with(begin), "{text}");
        assert!(text.contains("b1       < Save { file: MetaProperties"), "{text}");
        assert!(text.ends_with("\nrecorded: Halt; effect 1 differs\n"), "{text}");
    }

    #[test]
    fn a_panic_is_a_finding_with_the_step_that_led_to_it() {
        let id = PartitionId { topic: TopicId::ZERO, partition: 0 };
        let garbage = SurvivedLog {
            log: LogId(1),
            name: LogName::Partition { topic: "orders".into(), id }.into(),
            headers: Bytes::from_static(b"garbage"),
            chunks: Vec::new(),
        };
        let clean = (FileKey::CleanShutdown, Bytes::from_static(b"1"));
        let incarnation = started(Survived { files: vec![clean], logs: vec![garbage] });
        assert_eq!(incarnation.verdict, Verdict::Panicked);
        assert!(
            incarnation.divergence.contains("b1   ! Started\npanic: the driver"),
            "{}",
            incarnation.divergence
        );
    }
}
