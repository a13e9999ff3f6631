use std::time::Duration;

use super::*;
use crate::history::{History, Partition, Submission, Trace};
use crate::logged_error::application_error;
use crate::spec::Spec;
use crate::trial::{Note, Observations};
use crate::undecided::ReasonId;
use seedlog_spec::fixtures::{spec, test_of};

#[test]
fn the_cause_is_picked_from_the_log_of_each_language() {
    for (log, expected) in [
        (
            " value.deserializer = class ErrorHandlingDeserializer\n12:00 ERROR 1 --- Stopped\n\n\
             a.ListenerException: threw\n at a.B(B.java:1)\nCaused by: a.BadOrder: no lines\n \
             ... 3 more\n12:01 INFO closed after an error",
            "a.BadOrder: no lines",
        ),
        (
            "a.Exception: parse\nCaused by: a.Exception: bad UUID\nERROR again\na.Exception: parse",
            "a.Exception: bad UUID",
        ),
        ("APPLICATION FAILED TO START\nDescription:\n\nNo bean.\n\nAction:", "No bean."),
        (
            "ERROR:root:oops\nTraceback (most recent call last):\n  File \"a.py\", line 1\n    \
             raise Closed(1)\nshop.Closed: 1\nbye",
            "shop.Closed: 1",
        ),
        (
            "error: slow\npanic: no shop\n\ngoroutine 1:\nmain.fail()\nexit status 2",
            "panic: no shop",
        ),
        ("  throw err;\n  ^\nTypeError: a is 1\n    at b\nnpm error code 1", "TypeError: a is 1"),
        (
            "fail: Shop.Worker[0]\n      Stopped\n      System.Exception: outer\n       \
             ---> System.FormatException: inner\n         at A.B()",
            "System.FormatException: inner",
        ),
        (r#"{"level":"error","msg":"stopped","error":"no shop"}"#, "stopped: no shop"),
        (r#"{"level":50,"msg":"stopped","err":{"message":"a","stack":"cut..."#, "stopped: a"),
        (r#"{"@l":"Error","@m":"a","@x":"B.Exception: c\n at D"}"#, "a: B.Exception: c"),
        (r#"{"level":"info","msg":"error topic"}"#, ""),
        ("WARN option is unused\nlevel=info msg=\"0 failed\"", ""),
    ] {
        let found = application_error(&Vec::from_iter(log.lines()));
        assert_eq!(found.unwrap_or_default(), expected);
    }
}

fn run_with(line: &str, has_read: bool) -> Finished {
    let mut history = History::default();
    let mut trace = Trace::new(Instant::ZERO, None, Partition { topic: "orders".into(), index: 0 });
    trace.submission = Some(Submission::Pending);
    history.inputs_mut().extend(has_read.then_some(trace));
    Finished {
        id: 0,
        history,
        rounds: Vec::new(),
        settled: 0,
        end: End::Stalled(ReasonId::NoOutput.with("it stalled")),
        log: vec![Note { at: Instant::ZERO, process: "app#1".into(), message: line.into() }],
        observations: Observations {
            missing_schema: Some("/associations".into()),
            ..Observations::default()
        },
        idle: Duration::ZERO,
        ended: Instant::ZERO,
        recording: None,
    }
}

#[test]
fn a_rejected_request_explains_only_a_subscriber_of_the_input_that_never_fetches() {
    let test = test_of(spec()).unwrap();
    for (topic, is_explained) in [(&*test.inputs[0].name, true), ("other", false)] {
        let mut run = run_with("ERROR cannot consume: EOF", false);
        run.observations.protocol_error = Some("version 1 of Fetch is not supported".into());
        run.history.observed.subscriptions.insert(topic.into());
        let obstacle = Obstacle::of(&test, &run, Failure::Unfinished, &Project::default());
        assert_eq!(obstacle.id == ReasonId::RequestRejected, is_explained, "{obstacle}");
    }
}

/// Follows the steps until none adds an option, and returns those options.
fn follow_steps(run: &Finished) -> String {
    let files = vec![
        "SHOP_KAFKA_SEEDS, SHOP_DB_PORT, KAFKA_ADVERTISED_PORT".into(),
        "import a.Order;\n@KafkaListener(topics = {\"a\"})\npublic void on(Order order) {".into(),
    ];
    let project = Project { files, ..Project::default() };
    let mut test = test_of(spec()).unwrap();
    test.spec.no_isolation = true;
    let mut added: Vec<String> = Vec::new();
    loop {
        let obstacle = Obstacle::of(&test, run, Failure::Unfinished, &project);
        assert!(added.iter().all(|option| !obstacle.to_string().contains(option)), "{obstacle}");
        let [setting, ..] = obstacle.step.settings() else { return added.join(" ") };
        let mut table = toml::Table::try_from(&test.spec).unwrap();
        table.insert(setting.key.into(), setting.value.as_str().into());
        test.spec = Spec { no_isolation: true, ..table.try_into().unwrap() };
        added.push(setting.to_string());
    }
}

#[test]
fn a_failed_start_never_gets_an_option_that_was_given() {
    for (line, expected) in [
        ("listen tcp :9100: bind: address already in use", ""),
        ("error: dial tcp kafka:9092", "--env 'SHOP_KAFKA_SEEDS={bootstrap}'"),
        ("error: dial tcp db:5432", "--postgres --env 'SHOP_DB_PORT={postgres-port}'"),
        ("KeyError: 'SHOP_KAFKA_SEEDS'", "--env 'SHOP_KAFKA_SEEDS={bootstrap}'"),
    ] {
        assert_eq!(follow_steps(&run_with(line, false)), expected);
    }
}

#[test]
fn a_rejected_input_never_gets_an_option_that_was_given() {
    for (line, expected) in [
        ("ERROR data received by LongDeserializer is not 8", "--key '{key:int64}'"),
        ("ERROR No type information in headers", "--header __TypeId__=a.Order"),
        ("ERROR Unknown magic byte", "--schema FILE"),
        ("KeyError: 'customer'", "--value JSON"),
        ("INFO GET /associations 404 Not Found", "--value JSON"),
    ] {
        assert_eq!(follow_steps(&run_with(line, true)), expected);
    }
}

#[test]
fn no_rule_words_an_option_by_itself() {
    for source in [include_str!("mod.rs"), include_str!("servers.rs"), include_str!("records.rs")] {
        assert_eq!(source.lines().find(|line| line.contains("--")), None, "use Given::suggest");
    }
}
