//! `sim replay` of what a real node was given (`seedlog broker --record`).

use std::io::Read;
use std::time::UNIX_EPOCH;

use seedlog::machine::Effect;
use seedlog::time::{Duration, Now};
use seedlog_recording::{Did, Replay, Setup, Step, Unreadable};
use serde_json::{Value, json};

use super::cli::ReplayArgs;
use super::execute::{caught, why_panicked};
use super::print;
use crate::run::{Verdict, shorten};

/// One start of the node, and how far it did as recorded.
struct Life {
    node: String,
    release: String,
    /// By the node's clock; none if it has not come to its first step.
    started: Option<String>,
    steps: u64,
    as_recorded: u64,
    verdict: Verdict,
    /// The step in which it did something else or panicked.
    parted: String,
}

/// Gives the node's machine its inputs again, start by start, and says where it does anything else
/// than recorded.
///
/// # Errors
/// The line to show to the user.
pub fn command(args: &ReplayArgs) -> Result<u8, String> {
    let file = args.recording.display();
    if args.delays.is_some() {
        return Err(format!("--delays: {file} is of a real node, whose time is recorded"));
    }
    let unreadable = |error: Unreadable| format!("{file}: {error}");
    let mut replay = Replay::open(&args.recording).map_err(unreadable)?;
    let (mut verdict, mut starts) = (Verdict::Held, Vec::new());
    while let Some(life) = live(&mut replay, args).map_err(unreadable)? {
        if args.json {
            starts.push(life.json());
        } else {
            print::out(&life.text());
        }
        if verdict != Verdict::Panicked && life.verdict != Verdict::Held {
            verdict = life.verdict;
        }
    }
    let is_torn = replay.is_torn();
    if args.json {
        let all = json!({ "verdict": verdict.name(), "starts": starts, "cut_off": is_torn });
        print::out(&format!("{all}\n"));
    } else if is_torn {
        print::out("the rest is cut off or damaged, as when a node is killed while it writes\n");
    }
    Ok(verdict.exit_code())
}

/// One start of the node, from its first step to its last; none at the end of the recording.
fn live<R: Read>(replay: &mut Replay<R>, args: &ReplayArgs) -> Result<Option<Life>, Unreadable> {
    let Some(start) = replay.start()? else { return Ok(None) };
    let kind = if matches!(start.setup, Setup::Broker(_)) { 'b' } else { 'c' };
    let short = format!("{kind}{}", start.setup.server().node);
    let mut life = Life {
        node: start.setup.name(),
        release: start.release.clone(),
        started: None,
        steps: 0,
        as_recorded: 0,
        verdict: Verdict::Held,
        parted: String::new(),
    };
    while let Some(step) = replay.read()? {
        life.steps += 1;
        life.started.get_or_insert_with(|| time(step.now));
        if life.verdict != Verdict::Held {
            continue;
        }
        let place = Place { step: life.steps, node: &short, now: step.now };
        let other = match caught(|| replay.take(&step)) {
            Ok(other) => other,
            Err(payload) => {
                life.verdict = Verdict::Panicked;
                life.parted = format!("{}panic: {}\n", place.given(&step), why_panicked(&*payload));
                continue;
            }
        };
        if (args.from..=args.to).contains(&life.steps) {
            print::out(&place.shown(args, &step, replay.effects()));
        }
        match other {
            None => life.as_recorded += 1,
            Some(at) => {
                life.verdict = Verdict::Undecided;
                life.parted = place.given(&step) + &place.did(replay.effects());
                life.parted += &recorded(&step, at);
            }
        }
    }
    Ok(Some(life))
}

impl Life {
    fn text(&self) -> String {
        let Life { node, release, started, steps, as_recorded, parted, .. } = self;
        let started = started.as_deref().unwrap_or("and ended at once");
        let went = match self.verdict {
            Verdict::Held => format!("{steps} steps, all as recorded"),
            Verdict::Undecided | Verdict::Violated | Verdict::Panicked => {
                format!("{as_recorded} of {steps} steps as recorded, and then\n{parted}")
            }
        };
        format!("{node}, started {started} by seedlog {release}: {}\n", went.trim_end())
    }

    fn json(&self) -> Value {
        json!({
            "node": self.node, "release": self.release, "started": self.started,
            "verdict": self.verdict.name(), "steps": self.steps, "as_recorded": self.as_recorded,
            "parted": (self.verdict != Verdict::Held).then_some(&self.parted),
        })
    }
}

/// Which step of which node a line is about.
struct Place<'a> {
    step: u64,
    node: &'a str,
    now: Now,
}

impl Place<'_> {
    /// What the user wants to see of a step.
    fn shown(&self, args: &ReplayArgs, step: &Step, effects: &[Effect]) -> String {
        if args.trace {
            return self.given(step) + &self.did(effects);
        }
        let noted = |effect: &&Effect| args.notes && matches!(effect, Effect::Note(_));
        self.did(effects.iter().filter(noted))
    }

    fn given(&self, step: &Step) -> String {
        match &step.input {
            Some(input) => self.line(">", format!("{input:?}")),
            None => self.line("!", "Started".to_owned()),
        }
    }

    fn did<'a>(&self, effects: impl IntoIterator<Item = &'a Effect>) -> String {
        effects.into_iter().map(|effect| self.line("    <", format!("{effect:?}"))).collect()
    }

    /// As `sim trace` has it, but with the node's own time.
    fn line(&self, mark: &str, what: String) -> String {
        let Place { step, node, now } = self;
        format!("{step:>8} {} {node:<4} {mark} {}\n", time(*now), shorten(what))
    }
}

/// What the node's clock showed.
fn time(now: Now) -> String {
    let since = Duration::from_millis(u64::try_from(now.wall.0).unwrap_or(0));
    humantime::format_rfc3339_millis(UNIX_EPOCH + since).to_string()
}

/// What was recorded where the node now does something else.
fn recorded(step: &Step, at: usize) -> String {
    let Some(did) = &step.did else { return "recorded: a panic\n".to_owned() };
    let names: Vec<&str> = did.iter().copied().map(Did::name).collect();
    let names = if names.is_empty() { "nothing".to_owned() } else { names.join(", ") };
    format!("recorded: {names}; effect {} is another one now\n", at + 1)
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use bytes::Bytes;
    use seedlog::ids::LogId;
    use seedlog::machine::{FileKey, LogName, Survived, SurvivedLog};
    use seedlog_recording::{HEAD, Writer};

    use super::*;

    /// How a broker starts again that has found this, and then was recorded to halt.
    fn started(survived: Survived) -> Life {
        let released = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../crates/recording/tests/released/broker-1.rec");
        let mut replay = Replay::open(&released).expect("it is one");
        let mut start = replay.start().expect("it reads").expect("it has a start").clone();
        start.survived = survived;
        let (mut file, mut writer) = (HEAD.to_vec(), Writer::default());
        writer.start(&start);
        writer.step(Now::default(), &None, Some(&[Effect::Halt]));
        let written = writer.end(|block| {
            file.extend_from_slice(block);
            Ok(())
        });
        written.expect("a vector takes all");
        let args = ReplayArgs {
            recording: PathBuf::new(),
            delays: None,
            trace: false,
            notes: false,
            from: 0,
            to: u64::MAX,
            json: false,
        };
        let mut replay = Replay::new(&file[..]).expect("it is one");
        live(&mut replay, &args).expect("it reads").expect("it has a start")
    }

    #[test]
    fn a_step_that_does_something_else_is_shown_with_what_was_recorded() {
        let life = started(Survived::default());
        assert_eq!(life.verdict, Verdict::Undecided);
        let text = life.text();
        let begin = "broker 1, started 1970-01-01T00:00:00.000Z by seedlog 0.1.0: 0 of 1 steps as \
                     recorded, and then\n       1 1970-01-01T00:00:00.000Z b1   ! Started\n";
        assert!(text.starts_with(begin), "{text}");
        assert!(text.contains("b1       < Save { file: MetaProperties"), "{text}");
        assert!(text.ends_with("\nrecorded: Halt; effect 1 is another one now\n"), "{text}");
    }

    #[test]
    fn a_panic_is_a_finding_with_the_step_that_led_to_it() {
        let garbage = SurvivedLog {
            log: LogId(0),
            name: LogName::Metadata.into(),
            headers: Bytes::from_static(b"garbage"),
            chunks: Vec::new(),
        };
        let clean = (FileKey::CleanShutdown, Bytes::from_static(b"1"));
        let life = started(Survived { files: vec![clean], logs: vec![garbage] });
        assert_eq!(life.verdict, Verdict::Panicked);
        assert!(life.parted.contains("b1   ! Started\npanic: a driver"), "{}", life.parted);
    }
}
