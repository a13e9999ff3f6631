//! Steps and invariants, with the program in `application.rs`.

use std::fs;
use std::path::Path;

use super::application::project;
use super::verdicts::{KILL, expect, run};

const ORDER: &str = r#"
[[test.step]]
topic = "orders"
value = '{"id":"{token}","customer":"{entity}"}'
"#;

fn invariant(condition: &str, query: &str) -> String {
    format!("[[test.invariant]]\nname = 'my rule'\n{condition} = \"{query}\"\n")
}

fn write(directory: &Path, tables: &[&str]) {
    let head = "[test]\ncommand = 'sh billing'\noutput = 'invoices'\ncount = 6\n";
    fs::write(directory.join("test.toml"), head.to_owned() + &tables.concat()).expect("writable");
}

fn replay(directory: &Path, tables: &[&str]) -> (Option<i32>, String) {
    write(directory, &[tables, &[KILL]].concat());
    let options = ["--reruns", "1", "--html", "page.html", "--writable", "."];
    run(directory, &[&["test", "--replay", "test.toml"], &options[..]].concat())
}

#[test]
fn a_temporary_state_violates_never_and_not_never_at_rest() {
    let directory = project("temporary-state");
    let open = "select key from records group by key having sum(topic = 'invoices') = 0";
    expect(replay(&directory, &[ORDER, &invariant("never", open)]), 1, "\"my rule\" does not hold");
    expect(replay(&directory, &[ORDER, &invariant("never-at-rest", open)]), 0, "held");
}

#[test]
fn a_search_in_which_sometimes_returns_no_row_is_undecided() {
    let directory = project("sometimes");
    write(&directory, &[ORDER, &invariant("sometimes", "select * from records where key = 'x'")]);
    let search = ["test", "test.toml", "--faults", "crashes", "--shard", "1/8", "--budget", "15s"];
    expect(run(&directory, &search), 3, "my rule");
}

#[test]
fn a_bad_query_is_an_error_with_its_line() {
    let directory = project("bad-query");
    for query in [
        "selec 1",
        "select nothing from records",
        "delete from records returning key",
        "select * from records where key = '{entity}'",
    ] {
        expect(replay(&directory, &[ORDER, &invariant("never", query)]), 2, "test.toml:11");
    }
}

#[test]
fn a_query_for_a_misspelled_topic_does_not_hold() {
    let directory = project("misspelled-topic");
    let query = "select * from records where topic in ('orders', 'invocies') and key = 'x'";
    expect(replay(&directory, &[ORDER, &invariant("never", query)]), 3, "\"invocies\"");
}

#[test]
fn try_names_a_violated_rule_with_its_row_and_a_rule_that_tests_nothing() {
    let directory = project("try-rules");
    let try_rule = |input: &str, condition: &str| {
        let query = format!("select topic from records where topic = 'invoices' and {condition}");
        write(&directory, &[input, &invariant("never", &query)]);
        run(&directory, &["test", "test.toml", "--try"])
    };
    let violated = try_rule(ORDER, "value ->> '$.invoice.id' > 0");
    for text in ["\"my rule\" does not hold", "topic = 'invoices'", "cast the field"] {
        expect(violated.clone(), 3, text);
    }
    let without_steps = ORDER.replace("[[test.step]]\ntopic", "input").replace("{entity}", "a");
    expect(
        try_rule(&without_steps, "value ->> 'customer' = 'x'"),
        3,
        "did you mean \"invoice.customer\"",
    );
}

#[test]
fn captured_values_and_rows_stay_text() {
    let directory = project("captured-text");
    let text = "a'b\"c $(touch ran) `touch ran` {token} </script>";
    let response = serde_json::json!({ "name": text }).to_string();
    fs::write(directory.join("response"), response).expect("the file is writable");
    let steps = r#"
        [[test.step]]
        command = "cat response"
        capture = { name = "name" }
        [[test.step]]
        command = """printf '%s\\n' {name} "{name}" '{name}' >>seen"""
        [[test.step]]
        wait = "2m"
        [[test.step]]
        topic = "orders"
        value = '{"id":"{token}","name":"{name}"}'
    "#;
    let names = "select value ->> '$.invoice.name' from records where topic = 'invoices'";
    expect(replay(&directory, &[steps, &invariant("never", names)]), 1, "{token} </script>");
    let read = |name| fs::read_to_string(directory.join(name)).expect(name);
    assert!(read("seen").lines().all(|line| line == text), "{}", read("seen"));
    assert!(read("page.html").contains(r"{token} \u003c/script>"));
    assert!(!directory.join("ran").exists());
}
