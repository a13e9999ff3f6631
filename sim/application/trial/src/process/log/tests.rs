use std::io::Read as _;

use serde_json::{Value, json};

use super::*;
use crate::logged_error::frames;

const SECRET: &str = "made-up-1";

fn log(output: impl Read) -> Vec<String> {
    let log = Log::default();
    log.read(output, &Secrets::new(vec![SECRET.into()]));
    log.lines().into_iter().map(|(_, line)| line).collect()
}

fn error_in(lines: &[String]) -> String {
    application_error(&Vec::from_iter(lines.iter().map(String::as_str))).unwrap_or_default()
}

/// Returns a line of each format whose innermost own frame is in the middle of many others.
fn formats(count: usize) -> Vec<String> {
    let around = |own: Value, other: &dyn Fn(usize) -> Value| -> Vec<Value> {
        (0..count).map(other).chain([own]).chain((0..count).map(other)).collect()
    };
    let jvm = |[class, method, line]: [&str; 3]| {
        let frame = |name: &str, number| json!({class: name, method: "run", line: number});
        around(frame("shop.Orders$1", 12), &|number| frame("library.Pool", number))
    };
    let frames = jvm(["class", "method", "line"]);
    let others = "\tat library.Pool.run(Pool.java:1)\n".repeat(count);
    let trace = format!(
        "a.BootException: stopped\n{others}\tat shop.Orders.run(Orders.java:12)\n{others}\
         Caused by: a.ConfigException: no DB_URL\n{others}"
    );
    let python = |path: &str, line| json!({"filename": path, "lineno": line});
    let mut of_python = around(python("/shop/a.py", 12), &|line| python("/library/b.py", line));
    of_python.insert(0, python("/shop/main.py", 3));
    let cause = json!({"message": "no DB_URL"});
    let lines = [
        // Quarkus, Log4j's JsonLayout and Logback's JsonEncoder
        json!({"level": "ERROR", "exception": {"frames": frames,
            "causedBy": {"exception": cause}}}),
        json!({"level": "ERROR", "thrown": {"extendedStackTrace": frames, "cause": cause},
            "source": {"class": "shop.Main", "method": "log", "line": 3}}),
        json!({"level": "ERROR", "throwable": {"cause": cause,
            "stepArray": jvm(["className", "methodName", "lineNumber"])}}),
        // Logstash, and the nested form of the Elastic Common Schema
        json!({"level": "ERROR", "stack_trace": trace}),
        json!({"log": {"level": "ERROR"}, "error": {"stack_trace": trace}}),
        // structlog, pino and slog
        json!({"level": "error", "exception": [{"exc_value": "no DB_URL", "frames": of_python}]}),
        json!({"level": 50, "err": {"stack":
            format!("Error: no DB_URL\n{others}    at run (/shop/a.js:12:1)")}}),
        json!({"level": "ERROR", "body": others, "err": "no DB_URL",
            "source": {"file": "/shop/a.go", "line": 12}}),
    ];
    let mut lines = Vec::from_iter(lines.map(|mut line| {
        line["value"] = format!("{} 731900001 {SECRET}", "x".repeat(count)).into();
        line.to_string()
    }));
    lines.push(format!("level=error stack={trace:?} order=731900001 password={SECRET}"));
    lines
}

#[test]
fn a_line_of_any_length_keeps_its_cause_its_place_and_its_token() {
    for line in [0, 20, 400].into_iter().flat_map(formats) {
        let lines = log(line.as_bytes());
        let text = lines.join("\n");
        assert!(error_in(&lines).contains("no DB_URL"), "{text}");
        let own = frames::in_text(&text).into_iter().find(|frame| frame.path.contains("shop/"));
        assert_eq!(own.map(|frame| frame.line), Some(12), "{text}");
        assert!(lines[0].contains("731900001") && !text.contains(SECRET), "{text}");
        assert!(text.len() < 4_000, "{text}");
    }
}

#[test]
fn a_long_line_keeps_a_reason_in_any_member() {
    let reason = format!("no DB_URL{}", ", so nothing works".repeat(10));
    for mut line in [
        json!({"reason": reason}),
        json!({"errors": [reason]}),
        json!({"err": {"message": format!("[\n  {reason}\n]")}}),
    ] {
        line["level"] = "error".into();
        line["value"] = "x".repeat(MAX_LINE).into();
        let text = log(line.to_string().as_bytes()).concat();
        assert!(text.contains(&reason), "{text}");
    }
}

#[test]
fn colors_do_not_hide_the_cause_in_a_long_line() {
    for line in formats(400) {
        assert_eq!(log(format!("\x1b[31m{line}\x1b[0m").as_bytes()), log(line.as_bytes()));
    }
}

#[test]
fn no_cut_leaves_a_part_of_a_secret() {
    for padding in 0..SECRET.len() {
        let text = "x".repeat(padding) + &SECRET.repeat(600);
        let object =
            json!({"level": "error", "error": format!("Error: {text}\n at a"), "msg": text});
        let text = log(format!("ERROR {text}\n{object}").as_bytes()).concat();
        assert!(!text.contains("mad") && !text.contains("-1"), "{text}");
    }
}

#[test]
fn a_huge_line_keeps_both_ends() {
    let middle = std::io::repeat(b'x').take(5 << 20);
    let start = br#"{"level":"error","body":""#.as_slice();
    let lines = log(start.chain(middle).chain(b"\",\"error\":\"no DB_URL\"}\nnext".as_slice()));
    assert_eq!(error_in(&lines), "no DB_URL");
    assert!(lines.concat().len() < 2_000 && lines.ends_with(&["next".into()]));
}

#[test]
fn a_rare_error_stays_among_many_others_in_bounded_memory() {
    let flood = String::from_iter((0..2_500).map(|number| {
        let word = format!("{number:b}").replace('0', "a").replace('1', "b");
        format!("ERROR no {word} {}\n", "x".repeat(500))
    }));
    let error = "ERROR cannot store\nTraceback (most recent call last):\n  \
                 File \"/shop/a.py\", line 12, in run\n    store()\nshop.Closed: 1\nINFO next\n";
    let text = log([&flood, error, &flood, &flood].concat().as_bytes()).join("\n");
    assert!(text.contains(error) && text.contains("lines omitted"));
    assert!(text.len() < 2_300_000, "{}", text.len());
}

#[test]
fn a_stack_trace_stays_whole_at_each_limit() {
    let error = "ERROR cannot store\na.StoreException: closed\n at shop.A.run(A.java:12)\n";
    let information = |count| "INFO polling\n".repeat(count);
    for split in 1..3 {
        let parts = [FIRST_LINES - split, 10, LAST_LINES - split].map(information);
        let text = log(parts.join(error).as_bytes()).join("\n");
        assert_eq!(text.matches(error).count(), 2);
    }
}

#[test]
fn an_error_survives_whatever_surrounds_it_in_a_long_line() {
    let padding = "abc def ".repeat(400);
    let cause = json!({"message": "no DB_URL"});
    let error = json!({"level": "ERROR", "a": padding, "exception": cause, "z": padding});
    let attributes = json!({"exception.message": "no DB_URL", "exception.stacktrace": padding});
    let lines = [
        format!("2025-01-01T00:00:00Z {error}"),
        json!({"log": error.to_string(), "stream": "stderr"}).to_string(),
        json!({"body": "stopped", "severity_text": "ERROR", "attributes": attributes}).to_string(),
        format!("ERROR stopped context={padding} error=\"no DB_URL\" config={padding}"),
        format!("{}ERROR no DB_URL\r\n", "INFO loading\r".repeat(400)),
    ];
    for line in lines {
        let kept = log(line.as_bytes());
        assert!(error_in(&kept).contains("no DB_URL"), "{kept:?}");
    }
}
