use std::path::Path;
use std::time::Duration;

use seedlog::time::Instant;
use seedlog_judge::trial::{Finished, Job, Note, RequestDump};

use super::frames::in_text;
use super::sender::background_commit;
use super::{Excerpt, Origin, Place, Sender, Sources, TrialLog};
use crate::call::{Call, CallError, Failure};
use crate::diagnosis::{RequestType, SentRequest};
use crate::history::{Hang, Signature};
use crate::plan::{Case, Position};
use crate::secrets::Secrets;
use seedlog_judge::fixtures::Builder;

#[test]
fn each_runtime_has_its_frames() {
    for (line, expected) in [
        (r#"  File "/srv/shop/app.py", line 12, in handle"#, "/srv/shop/app.py:12"),
        (" at shop.billing.Invoices$1.run(Invoices.java:7)", "shop/billing/Invoices.java:7"),
        (" at app//shop.Main.main(Main.kt:3) ~[app.jar]", "shop/Main.kt:3"),
        (" /srv/shop/main.go:41 +0x1d", "/srv/shop/main.go:41"),
        ("    at handle (file:///srv/shop/app.mjs:9:11)", "/srv/shop/app.mjs:9"),
        (r#"{"stack":"Error\n    at run (/srv/a.js:2:1)"}"#, "/srv/a.js:2"),
        (
            " at org.springframework.aop.JoinPoint.proceed(Unknown Source)\n \
             at shop.Retry.around(Retry.java:5)\n \
             at org.springframework.aop.Proxy.invoke(Unknown Source)\n \
             at shop.Orders.save(Orders.java:8)",
            "shop/Orders.java:8",
        ),
        ("cannot connect to http://db.example:5432/app.py", ""),
        ("client.go:88: the name of a library's file", ""),
    ] {
        let frames =
            in_text(line).into_iter().map(|frame| format!("{}:{}", frame.path, frame.line));
        assert_eq!(String::from_iter(frames), expected);
    }
}

#[test]
fn a_place_needs_exactly_one_file_of_the_project() {
    let workspace = tempfile::tempdir().unwrap();
    let root = workspace.path();
    for path in [".git/HEAD", "src/app.py", "a/x/util.go", "b/x/util.go", "venv/lib/client.py"] {
        std::fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
        std::fs::write(root.join(path), "").unwrap();
    }
    let paths =
        [&root.join("src/app.py"), &root.join("venv/lib/client.py"), Path::new("x/util.go")];
    let log = paths.map(|path| Note {
        at: Instant::ZERO,
        process: "app".into(),
        message: format!("{}:1", path.display()),
    });
    let found = Sources::new(&root.join("src")).mentioned_in(&log, &[], None);
    assert_eq!(Vec::from_iter(found.into_values()), ["src/app.py"]);
}

#[test]
fn an_excerpt_has_plain_text_without_secrets_from_inside_the_project() {
    let workspace = tempfile::tempdir().unwrap();
    let root = &workspace.path().join("project");
    std::fs::create_dir_all(root.join(".git")).unwrap();
    let source =
        b"\xef\xbb\xbfpassword = 'made-up'\r\n\tsend(\x1b[31m,\r\n  known-value)\r\ncaf\xe9";
    std::fs::write(root.join("app.py"), source).unwrap();
    std::fs::write(workspace.path().join("outside"), source).unwrap();
    std::os::unix::fs::symlink("../outside", root.join("link.py")).unwrap();
    let secrets = Secrets::new(vec!["known-value".into()]);
    let excerpt =
        |file: &str, line| Sources::new(root).excerpt(&Place { file: file.into(), line }, &secrets);
    let found = excerpt("app.py", 2).unwrap();
    assert_eq!(found.lines, ["password = '***'", "    send(?[31m,", "  ***)", "caf\u{fffd}"]);
    assert_eq!(found.statement(), &found.lines[1..3]);
    assert!(excerpt("link.py", 2).or(excerpt("app.py", 5)).or(excerpt("app.py", 0)).is_none());
}

/// Returns the origin of a request in a dump. The project has one file, with this statement.
fn origin(kind: Option<RequestType>, dump: &str, sender: Option<u32>, statement: &str) -> String {
    let mut trial = with_failures(["UPDATE points"; 2], [dump, ""]);
    let call = &trial.history.calls()[0];
    let request = SentRequest::of_call(call);
    let request = SentRequest { kind: kind.unwrap_or(request.kind), ..request };
    trial.observations.dump = Some(RequestDump { at: call.at, by: call.by.clone(), sender });
    trial.observations.sources.insert("/srv/app.py".into(), "app.py".into());
    let signature = trial.history.observed.signatures.entry(request.by.process().into());
    signature.or_default().libraries.insert("librdkafka".into(), "2.0".into());
    let excerpt = |place: &Place| {
        Some(Excerpt {
            place: place.clone(),
            first_line: place.line,
            lines: vec![statement.into()],
            statement: 0..1,
        })
    };
    match Sender::find(&trial, &request, &excerpt).map(|sender| sender.origin) {
        Some(Origin::Project { place, .. }) => place.to_string(),
        Some(Origin::Library(text)) => text,
        None => String::new(),
    }
}

#[test]
fn of_several_threads_in_a_driver_only_the_known_sender_has_the_place() {
    let dump = "\"one\" nid=0xa runnable\n at org.postgresql.Query.run(Query.java:1)\n \
        at shop.Mails.read(Mails.java:7)\n\n\
        \"two\" nid=11 runnable\n at org.postgresql.Query.run(Query.java:1)\n \
        at shop.Mails.write(Mails.java:9)\n\n\
        \"three\" nid=12 runnable\n at org.postgresql.Query.run(Query.java:1)\n \
        at org.hibernate.engine.spi.ActionQueue.run(ActionQueue.java:1)";
    assert_eq!(origin(None, dump, Some(10), ""), "Mails.java:7");
    assert_eq!(origin(None, dump, Some(11), ""), "Mails.java:9");
    assert!(origin(None, dump, Some(12), "").starts_with("Hibernate sends UPDATE points"));
    assert_eq!(origin(None, dump, None, ""), "");
}

#[test]
fn a_thread_with_other_work_is_not_taken_for_the_sender() {
    let update = |dump: &str, sender| origin(None, dump, sender, "run(sql)");
    let waiting = |library: &str| {
        format!(
            "Thread 0x1:\n  File \"/srv/postgres/site-packages/{library}\", line 1 in read\n  \
             File \"/srv/app.py\", line 4 in run\n"
        )
    };
    assert_eq!(update(&waiting("psycopg/waiting.py"), None), "app.py:4");
    assert_eq!(update(&waiting("redis/client.py"), None), "");
    let sender = "Current thread 0x2:\n  File \"/srv/app.py\", line 9 in run";
    assert_eq!(update(&(waiting("psycopg/waiting.py") + sender), Some(2)), "");
    let released = "Socket 1 waits:\n at Client.release (/srv/node_modules/pg-pool/index.js:1:1)\n \
        at ping (/srv/app.py:9:1)";
    assert_eq!(update(&released.replace("release", "query"), None), "app.py:9");
    assert_eq!(update(released, None), "");
}

#[test]
fn a_commit_needs_evidence_for_its_place_and_for_the_background() {
    let dump = "Thread 0x1 (most recent call first):\n  File \"/srv/app.py\", line 4 in run";
    let commit = |dump, statement| origin(Some(RequestType::Commit), dump, None, statement);
    assert_eq!(commit(dump, "consumer.commit(asynchronous=False)"), "app.py:4");
    assert!(commit(dump, "consumer.poll(1)").contains("enable.auto.commit"));
    // It may be a database, and a dump may fail or have no frame of the project.
    assert_eq!(commit(dump, "connection.commit()"), "");
    assert_eq!(commit(dump, "acknowledge(message)"), "");
    assert_eq!(commit("", "consumer.poll(1)"), "");
    assert_eq!(commit(&dump.replace("/srv", "/opt"), "consumer.poll(1)"), "");
}

#[test]
fn the_commit_of_a_framework_is_not_taken_for_an_automatic_one_of_its_client() {
    let mut signature = Signature::default();
    signature.libraries.insert("aiokafka".into(), "0.14.0".into());
    assert!(background_commit(&signature).unwrap().contains("enable_auto_commit"));
    signature.names.insert("faust".into());
    assert_eq!(background_commit(&signature), None);
}

fn fail(call: &mut Call) {
    call.failure = Some(Failure { at: call.at, error: CallError::Status(500) });
}

/// Returns a trial in which two calls for an input fail, and are followed by some lines.
fn with_failures(calls: [&str; 2], logs: [&str; 2]) -> Finished {
    let mut builder = Builder::new();
    builder.inputs(1).call(calls[0], 0..1, fail).wait(10_000).call(calls[1], 0..1, fail);
    let mut trial =
        builder.finish(Job { id: 0, case: Case::new(Vec::new(), Position::Middle, false) });
    for (call, log) in trial.history.calls().iter().zip(logs) {
        let process = call.by.name();
        trial.log.extend(log.lines().map(|line| Note {
            at: call.at,
            process: process.clone(),
            message: line.into(),
        }));
    }
    trial.observations.sources.insert("shop/Mails.java".into(), "Mails.java".into());
    trial
}

#[test]
fn an_earlier_failure_of_the_same_call_gives_the_place() {
    let logs = ["ERROR cannot send\n at shop.Mails.send(Mails.java:7)", "ERROR no attempt is left"];
    let retried = with_failures(["POST /mails"; 2], logs);
    assert_eq!(TrialLog::new(&retried).place_for(0).unwrap().to_string(), "Mails.java:7");
    let other = with_failures(["POST /mails", "POST /invoices"], logs);
    assert_eq!(TrialLog::new(&other).place_for(0), None);
}

/// Returns a trial with a hang of ten minutes, and a stack trace at some of its seconds.
fn with_hang(goes_on: bool, seconds: impl IntoIterator<Item = u64>) -> Finished {
    let mut builder = Builder::new();
    builder.inputs(4).handle(0..1).client().has_started = true;
    let since = builder.history.active;
    builder.wait(5_000);
    if goes_on {
        builder.handle(1..2);
    }
    let end = builder.wait(600_000).history.active;
    let history = &mut builder.history;
    history.observed.hang = Some(Hang {
        since,
        at: end,
        inputs: vec![3],
        partition: history.inputs()[3].partition.clone(),
        is_blocked: true,
        clients: history.clients.clone(),
    });
    let job = Job { id: 0, case: Case::new(Vec::new(), Position::Middle, false) };
    let mut trial = builder.finish(job);
    let process = trial.history.batches[0].by.name().clone();
    let error =
        "ERROR cannot poll\n at shop.Mails.poll(Mails.java:7)\n at Thread.run(Thread.java:1)";
    for second in seconds {
        let at = since + Duration::from_secs(second);
        let note = |line: &str| Note { at, process: process.clone(), message: line.into() };
        trial.log.extend(error.lines().map(note));
    }
    trial.observations.sources.insert("shop/Mails.java".into(), "Mails.java".into());
    trial
}

#[test]
fn the_last_stack_trace_before_a_hang_is_its_place_unless_the_work_went_on() {
    for goes_on in [false, true] {
        assert_eq!(TrialLog::new(&with_hang(goes_on, [0])).place_for(3).is_none(), goes_on);
    }
}

#[test]
fn an_error_lasts_if_it_is_frequent_until_the_end_of_a_hang_and_is_not_usual() {
    let count = |trial: &Finished, normal| TrialLog::new(trial).lasting_errors(normal).len();
    let frequent = with_hang(false, (0..600).step_by(5));
    assert_eq!(count(&frequent, None), 1);
    assert_eq!(count(&frequent, Some(&frequent)), 0);
    assert_eq!(count(&with_hang(false, 0..100), None), 0);
    assert_eq!(count(&with_hang(false, (0..600).step_by(60)), None), 0);
}

#[test]
fn only_the_repetitions_of_an_error_have_the_same_text() {
    for (status, is_same) in [(500, true), (404, false)] {
        let second = format!("12:00:11.250 ERROR attempt 10 has status {status}");
        let logs = ["12:00:01.125 ERROR attempt 9 has status 500", &second];
        let trial = with_failures(["POST /mails"; 2], logs);
        let errors = TrialLog::new(&trial).errors_in(&(Instant::ZERO..Instant::FAR), None);
        assert_eq!(errors[0].message == errors[1].message, is_same);
    }
}

#[test]
fn an_error_after_the_commit_of_an_input_is_not_its_place() {
    let error = "ERROR cannot send\n at shop.Mails.send(Mails.java:7)";
    for (delay, has_place) in [(0, true), (900, false)] {
        let mut builder = Builder::new();
        builder.inputs(1).call("POST /mails", 0..1, fail).wait(1).commit(1);
        let job = Job { id: 0, case: Case::new(Vec::new(), Position::Middle, false) };
        let mut trial = builder.finish(job);
        let call = &trial.history.calls()[0];
        let (at, process) = (call.at + Duration::from_millis(delay), call.by.name());
        let note = |line: &str| Note { at, process: process.clone(), message: line.into() };
        trial.log.extend(error.lines().map(note));
        trial.observations.sources.insert("shop/Mails.java".into(), "Mails.java".into());
        assert_eq!(TrialLog::new(&trial).place_for(0).is_some(), has_place, "{delay}");
    }
}
