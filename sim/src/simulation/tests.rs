//! Tests [`Simulation`] with correct and incorrect user code.

mod custom_processors;

use seedlog::client::app::Context;
use seedlog::client::app::tickets::Tickets;
use seedlog::client::consumer::assignor::{Assignments, Counts, Member};
use seedlog::op::ConsumedRecord;

use seedlog_run::execute::around;
use std::path::Path;

use super::reproduce::{command, example_name};
use super::*;
use crate::app::keyed;

/// Writes a scenario to a temporary file of the calling test.
#[expect(clippy::disallowed_methods, reason = "the test needs a temporary directory")]
fn scenario_file(name: &str, text: &str) -> PathBuf {
    let test = std::thread::current().name().unwrap_or_default().replace(':', "-");
    let name = format!("simulation-{}-{test}-{name}.toml", std::process::id());
    let path = std::env::temp_dir().join(name);
    std::fs::write(&path, text).expect("the temporary directory is writable");
    path
}

/// Returns a simulation with an application of this kind and a requirement that cannot be met.
fn simulation(kind: &str) -> (Simulation, PathBuf) {
    let text = format!(
        "# Many.\nrequire = [\"processed >= 1000000\"]\n\
         [workload]\nproducers = 0\nconsumers = 0\n[phases]\nsafety = \"1s\"\n\
         [[topics]]\nname = \"in\"\n[[topics]]\nname = \"out\"\n\
         [[feed]]\nkind = \"tickets\"\ntopic = \"in\"\nformat = \"avro\"\n\
         [[app]]\nkind = \"{kind}\"\ninput = \"in\"\noutput = \"out\"\nformat = \"avro\"\n"
    );
    let path = scenario_file(kind, &text);
    (Simulation::of(&path), path)
}

const RERUN: &str = "SEED=7 cargo test -p seedlog-sim \
     simulation::tests::a_run_with_user_code_is_reproduced_by_its_test -- --exact";

#[test]
fn a_run_with_user_code_is_reproduced_by_its_test() {
    let (custom, _) = simulation("mine");
    let custom = custom
        .processor("mine", |setup| Tickets { output: setup.output(), format: setup.format() });
    let report = custom.run(7);
    assert!(report.count("processed") > 0 && report.count("malformed") == 0, "{report:?}");
    assert_eq!(report.repro.to_string(), RERUN);
    let text = panic_of(|| custom.check(7..8));
    assert!(
        text.ends_with(&format!("\nTo reproduce:\n{RERUN}")) && !text.contains("sim run"),
        "{text}"
    );

    let (known, path) = simulation("tickets");
    let both = format!("\nTo reproduce:\nsim run {} --seed 7\n{RERUN}", path.display());
    let text = panic_of(|| known.check(7..8));
    assert!(text.ends_with(&both), "{text}");
}

#[test]
fn the_reproduce_command_selects_only_the_calling_test() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let unit = "/t/out/clerk-0123456789abcdef";
    let example = "/t/out/seats-0123456789abcdef";
    let table = [
        (None, None, "SEED=3 cargo test"),
        (Some(unit), Some("tests::one"), "SEED=3 cargo test -p mine tests::one -- --exact"),
        (
            Some(example),
            Some("tests::one"),
            "SEED=3 cargo test -p mine --example seats tests::one -- --exact",
        ),
    ];
    for (program, test, text) in table {
        let package = program.map(|_| "mine");
        let example = program.and_then(|program| example_name(root, Path::new(program)));
        assert_eq!(command(3, package, example.as_deref(), test), text);
    }
}

/// Returns the message with which `work` panics.
fn panic_of(work: impl FnOnce()) -> String {
    let work = std::panic::AssertUnwindSafe(work);
    let payload = seedlog_run::execute::caught(move || (work.0)()).expect_err("it panics");
    let text = payload.downcast_ref::<&str>().map(ToString::to_string);
    text.unwrap_or_else(|| payload.downcast::<String>().map_or(String::new(), |text| *text))
}

#[test]
fn a_setup_that_would_test_nothing_is_rejected() {
    let lost = || simulation("lost").0.processor("lost", |_| Lost);
    let none = "the seed range 5..5 is empty and would test nothing; use a range like 0..200";
    assert_eq!(panic_of(|| lost().check(5..5)), none);
    assert_eq!(panic_of(|| drop(lost().first_failure(5..5))), none);
    let twice = "an application named \"copy\" already exists: choose another name";
    assert_eq!(panic_of(|| drop(lost().processor("copy", |_| Lost))), twice);
    let twice = "a feed named \"tickets\" already exists: choose another name";
    assert_eq!(panic_of(|| drop(lost().feed("tickets", Unseeded))), twice);
    let unnamed = |word: &str, table: &str| {
        format!(
            "{word}(\"clerk\"): no [[{table}]] in the scenario has this kind, so it would not be \
             tested; set kind = \"clerk\" in one, or remove this call"
        )
    };
    let expecting = || lost().expect_output("clerk", |_| Vec::new());
    assert_eq!(panic_of(|| drop(expecting().run(7))), unnamed("expect_output", "app"));
    assert_eq!(panic_of(|| lost().processor("clerk", |_| Lost).check(7..8)), unnamed("app", "app"));
    assert_eq!(panic_of(|| lost().key("clerk", "queue").check(7..8)), unnamed("key", "app"));
    assert_eq!(panic_of(|| lost().feed("clerk", Unseeded).check(7..8)), unnamed("feed", "feed"));
    let known = simulation("tickets").0.expect_output("tickets", |_| Vec::new());
    let other = "expect_output(\"tickets\"): this kind was not registered with processor(), and \
                 defines its own expected output";
    assert_eq!(panic_of(|| drop(known.run(7))), other);
}

#[test]
fn a_run_with_an_idle_application_is_undecided() {
    let fed = |topic: &str, required: &str| {
        let (simulation, path) = simulation("idle");
        let text = std::fs::read_to_string(&path).expect("it was just written");
        let text = text
            .replace("processed >= 1000000", required)
            .replace("[[feed]]", "[[topics]]\nname = \"other\"\n[[feed]]")
            .replace("topic = \"in\"", &format!("topic = {topic:?}"));
        std::fs::write(&path, text).expect("the temporary directory is writable");
        simulation.processor("idle", |_| FnProcessor(|_, context| context.ack())).run(7)
    };
    let reason = "application idle processed nothing: its input in is empty";
    let idle = fed("other", "leaders >= 1");
    assert_eq!((idle.verdict, &*idle.why), (Verdict::Undecided, reason), "{idle:?}");
    let required = fed("other", "processed >= 0");
    assert_eq!(required.verdict, Verdict::Held, "the scenario allows it: {required:?}");
    let busy = fed("in", "leaders >= 1");
    assert_eq!(busy.verdict, Verdict::Held, "{busy:?}");
}

/// A processor that calls a function.
#[derive(Clone)]
struct FnProcessor(fn(&ConsumedRecord, &mut Context<'_>));

impl Processor for FnProcessor {
    fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
        (self.0)(record, context);
    }
}

fn copied(record: &ConsumedRecord) -> SendRecord {
    let key = record.key.clone();
    let value = record.value.clone();
    let record = keyed(key.unwrap_or_default(), value.unwrap_or_default());
    SendRecord { topic: "out".into(), ..record }
}

/// Returns a simulation with application crashes, whose processor must copy each record.
fn copying(delivery: &str, process: fn(&ConsumedRecord, &mut Context<'_>)) -> Simulation {
    let text = format!(
        "# Each is copied.\nrequire = [\"processed >= 20\"]\n\
         [workload]\nproducers = 0\nconsumers = 0\n[phases]\nsafety = \"15s\"\n\
         [[topics]]\nname = \"in\"\n[[topics]]\nname = \"out\"\n\
         [[topics]]\nname = \"log\"\n\
         [[feed]]\nkind = \"tickets\"\ntopic = \"in\"\n\
         [[app]]\nkind = \"mine\"\ninput = \"in\"\noutput = \"out\"\n\
         delivery = \"{delivery}\"\ninstances = 2\nsession.timeout.ms = 6000\n\
         [[fault]]\nkind = \"crash\"\ntarget = \"app\"\nevery = \"2s..4s\"\n\
         for = \"100ms..2s\"\n"
    );
    Simulation::of(scenario_file(delivery, &text))
        .processor("mine", move |_| FnProcessor(process))
        .expect_output("mine", |record| vec![SendRecord { topic: "".into(), ..copied(record) }])
}

const MODES: [&str; 3] = ["at-most-once", "at-least-once", "exactly-once"];

#[test]
fn expected_output_is_checked_according_to_the_delivery_mode() {
    for mode in MODES {
        let report = copying(mode, |record, context| context.emit(copied(record))).run(1);
        assert_eq!(report.verdict, Verdict::Held, "{mode}: {report:?}");
        assert!(report.count("check.A2") > 0, "{mode}: {report:?}");
        assert_eq!(report.count("check.A1") > 0, mode != "at-most-once", "{mode}: {report:?}");

        let dropped = copying(mode, |_, context| context.ack()).run(1);
        let broken = if mode == "at-most-once" { vec![] } else { vec!["A1"] };
        assert_eq!(dropped.broken(), broken, "{mode}: {dropped:?}");

        let duplicated = copying(mode, |record, context| {
            context.emit(copied(record));
            context.emit(copied(record));
        });
        let broken = if mode == "at-least-once" { vec![] } else { vec!["A2"] };
        assert_eq!(duplicated.run(1).broken(), broken, "{mode}");

        let elsewhere = copying(mode, |record, context| {
            context.emit(copied(record));
            context.emit(SendRecord { topic: "log".into(), ..copied(record) });
        });
        assert_eq!(elsewhere.run(1).broken(), ["A2"], "{mode}");
    }
}

#[test]
fn a_commit_past_unprocessed_records_is_found_without_expected_output() {
    let buggy = copying("at-least-once", |_, _| {}).set("defects=commit-then-process");
    let buggy = Simulation { registry: Registry::built_in(), ..buggy }
        .processor("mine", |_| FnProcessor(|record, context| context.emit(copied(record))));
    let report = buggy.first_failure(0..10).expect("a crash occurs between commit and processing");
    assert_eq!(report.broken(), ["A1"], "{report:?}");
    let detail = &report.findings[0].detail;
    assert!(detail.ends_with("but it was never processed"), "{detail}");
}

#[test]
fn the_timeline_of_a_violation_shows_application_events() {
    let duplicated = copying("exactly-once", |record, context| {
        context.emit(copied(record));
        context.emit(copied(record));
    });
    let report = duplicated.run(1);
    let timeline = around(Run::new(&duplicated.scenario(), 1, true), &report);
    assert!((3..=44).contains(&timeline.len()), "{timeline:#?}");
    for part in [" processes in-", " is assigned in-0", " emits out "] {
        assert!(timeline.iter().any(|line| line.contains(part)), "{part}: {timeline:#?}");
    }
}

#[test]
fn a_stuck_application_is_reported_with_its_record_and_error() {
    let unsent = " cannot send the output for in-0 offset 5 to out: MESSAGE_TOO_LARGE";
    let response = " receives MESSAGE_TOO_LARGE for its Produce request";
    // The record is rejected by the broker, or by the client itself.
    for (limit, expected) in [
        ("topic.max.message.bytes", &[unsent, response][..]),
        ("app.0.max.request.size", &[unsent]),
    ] {
        let large = copying("exactly-once", |record, context| {
            let value = if record.offset.0 == 5 { vec![0; 200_000] } else { Vec::new() };
            context.emit(SendRecord { value: Some(value.into()), ..copied(record) });
        });
        let large = large.set(&format!("{limit}=100000"));
        let report = large.run(1);
        assert_eq!(
            report.broken(),
            ["L0"],
            "an aborted and restarted transaction is not a hanging one"
        );
        let timeline = around(Run::new(&large.scenario(), 1, true), &report);
        for part in [" processes in-0 offset 5 "].iter().chain(expected) {
            assert!(timeline.iter().any(|line| line.contains(part)), "{part}: {timeline:#?}");
        }
    }
}

#[test]
fn a_run_is_traced_to_its_end() {
    let mut text = String::new();
    let report = copying("at-least-once", |record, context| context.emit(copied(record)))
        .trace(1, |lines| text.push_str(lines));
    assert_eq!(report.verdict, Verdict::Held, "{report:?}");
    let last: u64 = text
        .lines()
        .rev()
        .find_map(|line| line.split_whitespace().next()?.parse().ok())
        .expect("a line begins with its event");
    assert!(last <= report.events && last > report.events / 2, "{last} of {}", report.events);
}

#[test]
fn a_panic_in_user_code_names_the_application() {
    let report = copying("at-least-once", |_, _| panic!("no seats")).run(1);
    assert_eq!(report.verdict, Verdict::Panicked);
    let finding = &report.findings[0];
    assert_eq!(finding.claim(), "no application, feed or invariant panics");
    let (source, reason) = finding.detail.split_once(", panicked: no seats at ").expect("a place");
    assert!(source.contains(" (mine application), at in-"), "{source}");
    assert!(reason.contains("tests.rs:"), "{reason}");
}

/// A feed whose records do not depend on the seed alone.
#[derive(Clone)]
struct Unseeded;

static MADE: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(0);

impl Feed for Unseeded {
    fn next(&mut self, _: &mut dyn crate::world::Draw) -> Option<SendRecord> {
        let made = MADE.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        Some(keyed("key", made.to_string()))
    }
}

#[test]
fn nondeterminism_is_found_even_if_every_run_holds() {
    let clocked = copying("at-least-once", |record, context| context.emit(copied(record)))
        .feed("clocked", Unseeded)
        .set("feed.0.kind=clocked")
        .set("phases.safety=3s");
    let text = panic_of(|| clocked.check(1..2));
    assert!(text.starts_with("seed 1 is not deterministic; two runs gave:\n"), "{text}");
}

#[test]
fn a_custom_app_can_have_custom_keys() {
    let custom = || {
        simulation("lost").0.processor("lost", |setup| {
            assert_eq!(setup.own("limit"), Some("7"));
            Lost
        })
    };
    let set = |custom: Simulation| custom.set("app.0.limit=7");
    assert_eq!(set(custom().key("lost", "limit")).run(7).broken(), ["L0"]);
    let unknown = panic_of(|| drop(set(custom()).run(7)));
    assert!(unknown.starts_with("--set: app[0].limit: unknown key"), "{unknown}");
}

#[test]
fn a_changelog_must_be_removed_with_the_mode_that_needs_it() {
    let (tickets, _) = simulation("tickets");
    let tickets = tickets.set("app.0.changelog=out");
    let kept = panic_of(|| drop(tickets.set("app.0.delivery=at-least-once").run(7)));
    assert!(kept.ends_with("or changelog = \"none\""), "{kept}");
    for none in ["app.0.changelog=none", "app.0.changelog="] {
        let least = simulation("tickets").0.set("app.0.delivery=at-least-once").set(none);
        assert_eq!(least.run(7).verdict, Verdict::Undecided, "{none}");
    }
}

/// Assigns all partitions to one member.
fn assign_to_one(members: &[Member], counts: &Counts) -> Assignments {
    let all = counts.iter();
    let all = all.flat_map(|(topic, count)| (0..*count).map(|at| (topic.clone(), at)));
    let mut all = Some(all.collect());
    members.iter().map(|each| (each.id.clone(), all.take().unwrap_or_default())).collect()
}

#[test]
fn members_use_a_custom_assignor() {
    let text = "# One has all.\nrequire = [\"consumed >= 10\"]\n\
                [broker]\ngroup.initial.rebalance.delay.ms = 500\n\
                [workload]\nproducers = 1\nconsumers = 2\n[group]\ncommit = \"sync\"\n\
                [phases]\nsafety = \"30s\"\n\
                [[topics]]\nname = \"in\"\npartitions = 4\n\
                [[step]]\nwhen = [\"members(g) == 2\", \"owned(k1) == 4 or owned(k2) == 4\", \
                \"consumed >= 10\"]\ndo = [\"end\"]\n";
    let path = scenario_file("assignor", text);
    let known = Simulation::of(&path).run(7);
    assert_eq!(known.verdict, Verdict::Undecided, "{known:?}");
    let custom = Simulation::of(&path).assignor(assign_to_one).run(7);
    assert_eq!(custom.verdict, Verdict::Held, "{custom:?}");
}

/// A processor that emits records without a topic.
#[derive(Clone)]
struct Lost;

impl Processor for Lost {
    fn process(&mut self, _: &ConsumedRecord, context: &mut Context<'_>) {
        context.emit(keyed("key", "value"));
    }
}

#[test]
fn a_record_to_a_topic_that_does_not_exist_is_found_at_once() {
    let report = simulation("lost").0.processor("lost", |_| Lost).run(7);
    assert_eq!((report.verdict, report.broken()), (Verdict::Violated, vec!["L0".to_string()]));
    let detail = &report.findings[0].detail;
    let end = " to topic \"\", which does not exist, so processing can never finish";
    assert!(
        detail.starts_with("application lost emits a record for in-") && detail.ends_with(end),
        "{detail}"
    );
}

#[cfg(feature = "cli")]
#[test]
fn the_command_line_runs_user_code_on_every_thread() {
    let (custom, path) = simulation("silent");
    let custom = custom.processor("silent", |_| FnProcessor(|_, _| {}));
    let custom = custom.expect_output("silent", |input| vec![copied(input)]);
    for line in [
        "run",
        "sweep --jobs 2",
        "fork --at 900 --jobs 2",
        "shrink --budget 1s --jobs 2",
        "explain --budget 1s --seeds 2",
    ] {
        let words = ["sim"].into_iter().chain(line.split(' ')).map(Into::into);
        let words: Vec<_> = words.chain([path.clone().into_os_string()]).collect();
        assert_eq!(custom.registry.scope(|| crate::command::run(words.clone())), Ok(1), "{line}");
        assert!(crate::command::run(words).is_err_and(|it| it.contains("unknown application")));
    }
}
