//! Chooses topics from hand-written histories.

use std::ops::Range;
use std::sync::Arc;

use seedlog::message::Api;

use super::*;
use crate::fixtures::{Builder, Sent};
use crate::history::{EventKind, Field, Fields, Partition, TopicRequests, Turn};
use crate::logged_error::reports_error;

struct Application {
    builder: Builder,
    /// The inputs of the current turn.
    turn: Range<usize>,
}

fn fields(path: &str, text: &str) -> Fields {
    [(path.into(), Field::Value { text: text.into(), is_round_time: false })].into()
}

impl Application {
    fn subscribing(topics: &[&str]) -> Application {
        let mut app = Application { builder: Builder::new(), turn: 0..0 };
        app.builder.history.observed.traffic.groups.insert("billing".into(), !topics.is_empty());
        for topic in topics {
            app.topic(topic);
            app.builder.history.observed.subscriptions.insert((*topic).into());
        }
        app
    }

    fn topic(&mut self, name: &str) -> &mut TopicRequests {
        let history = &mut self.builder.history;
        history.observed.logs.entry(Partition { topic: name.into(), index: 0 }).or_default();
        history.observed.traffic.topics.entry(name.into()).or_default()
    }

    fn lacks(&mut self, name: &str) -> &mut Application {
        self.builder.history.observed.traffic.topics.entry(name.into()).or_default();
        self
    }

    fn gets(&mut self, topic: &str) -> &mut Application {
        self.topic(topic);
        self.turn = self.turn.end..self.turn.end + 4;
        let history = &mut self.builder.inputs(4).history;
        let at = history.active;
        history.observed.traffic.turns.push(Turn { topic: topic.into(), at });
        for input in self.turn.clone() {
            history.inputs_mut()[input].partition.topic = topic.into();
            history.observed.traffic.input_fields.insert(input, fields("value.amount", "1"));
        }
        self.builder.fetch_from(topic, self.turn.clone());
        self
    }

    fn writes(&mut self, topic: &str) -> &mut Application {
        self.writes_field(topic, "value.total", "1")
    }

    fn writes_field(&mut self, topic: &str, path: &str, text: &str) -> &mut Application {
        self.topic(topic);
        self.builder.send_to(topic, self.turn.clone(), Sent::Written);
        for trace in &mut self.builder.history.inputs_mut()[self.turn.clone()] {
            trace.records.last_mut().unwrap().fields = Some(Arc::new(fields(path, text)));
        }
        self
    }

    fn writes_without_token(&mut self, topic: &str) -> &mut Application {
        self.topic(topic);
        let history = &mut self.builder.wait(1_000).send_to(topic, 0..0, Sent::Written).history;
        history.observed.batches.last_mut().unwrap().has_tokens = false;
        self
    }

    fn run(&self) -> FirstRun {
        FirstRun::of_history(&self.builder.history, &[])
    }

    fn choice(&self) -> TopicChoice {
        TopicChoice::new(&Given::default(), &Plan::default(), &self.run())
    }

    fn next(&self, plan: &Plan) -> Option<Plan> {
        plan.next(&Given::default(), &self.run(), || vec!["guessed".into()])
    }

    #[track_caller]
    fn has_roles(&self, expected: &str) {
        let choice = self.choice();
        assert_eq!(choice.summary().unwrap(), expected);
        assert!(choice.is_usable && choice.questions.is_empty(), "{choice:?}");
    }

    fn seen(&self) -> TopicsSeen {
        let mut seen = TopicsSeen::default();
        seen.add(&self.builder.history);
        seen
    }
}

#[test]
fn own_retry_topics_are_tried_last_and_are_no_inputs_if_they_only_relay() {
    let mut app = Application::subscribing(&["orders", "orders-retry-5s", "orders.DLT"]);
    let plan = app.next(&Plan::default()).unwrap();
    assert_eq!(plan.inputs, ["orders", "orders-retry-5s", "orders.DLT"]);
    app.gets("orders").writes("invoices");
    app.gets("orders-retry-5s").writes("orders").writes("invoices").gets("orders.DLT");
    assert!(app.next(&plan).is_none());
    app.has_roles("input orders; output invoices; retries or errors orders-retry-5s, orders.DLT");
    assert_eq!(app.choice().declared, ["orders-retry-5s", "orders.DLT"]);
}

#[test]
fn the_failures_of_other_services_are_inputs() {
    for topics in [&["orders-dlq"][..], &["orders", "payment-failed"], &["orders", "mail-retry"]] {
        assert_eq!(Application::subscribing(topics).next(&Plan::default()).unwrap().inputs, topics);
    }
}

#[test]
fn a_topic_for_errors_or_logs_is_never_the_output() {
    for [topic, path] in
        [["orders.DLQ", "value"], ["app-logs", "value"], ["review", "headers.x-exception"]]
    {
        let mut app = Application::subscribing(&["orders"]);
        let choice = app.gets("orders").writes_field(topic, path, "no total").choice();
        assert!(!choice.is_usable && choice.outputs.is_empty(), "{topic}");
        assert_eq!(choice.questions, [Question::NoResult { topic: topic.into() }]);
    }
    let mut app = Application::subscribing(&["orders"]);
    assert!(!app.gets("orders").writes("audit").writes("orders-dlq").choice().is_usable);
}

#[test]
fn mere_copies_and_unfinished_chains_leave_a_question() {
    let question = [Question::MayBeDeadLetters { origin: "orders".into(), topic: "later".into() }];
    let mut app = Application::subscribing(&["orders"]);
    app.gets("orders").writes_field("later", "value.amount", "1");
    assert_eq!(app.choice().questions, question);
    let mut app = Application::subscribing(&["orders", "later"]);
    assert_eq!(app.gets("orders").writes("later").choice().questions, question);
}

#[test]
fn a_chain_has_one_input_even_if_its_middle_had_the_first_turn() {
    let mut app = Application::subscribing(&["checked", "orders"]);
    app.gets("checked").writes("review").gets("orders").writes("checked").writes("invoices");
    app.has_roles("input orders; output invoices; intermediate checked; other review");
}

#[test]
fn an_input_without_outputs_is_a_question_until_the_application_writes_to_it() {
    let mut app = Application::subscribing(&["orders", "refunds"]);
    let mut choice = app.gets("orders").writes("invoices").gets("refunds").choice();
    choice.review(&app.seen());
    assert!(matches!(choice.questions[..], [Question::Untested { .. }]));
    app.writes("credits").has_roles("input orders, refunds; output credits, invoices");
    choice.review(&app.writes("refunds").seen());
    assert_eq!(choice.questions, []);
}

#[test]
fn a_listener_that_appears_only_in_a_trial_is_a_question() {
    let mut app = Application::subscribing(&["orders"]);
    let mut choice = app.gets("orders").writes("invoices").choice();
    choice.review(&Application::subscribing(&["orders", "refunds"]).seen());
    assert!(matches!(choice.questions[..], [Question::Late { .. }]));
}

#[test]
fn no_name_and_no_compaction_hides_an_input() {
    for topic in ["orders-errors", "orders-retry"] {
        let mut app = Application::subscribing(&["orders", topic]);
        app.gets("orders").writes("invoices").gets(topic).writes("refunds");
        app.has_roles(&format!("input orders, {topic}; output invoices, refunds"));
    }
    for topic in ["orders-errors", "users"] {
        let mut app = Application::subscribing(&["orders", topic]);
        app.topic(topic).is_compacted = true;
        let choice = app.gets("orders").writes("invoices").gets(topic).choice();
        assert!(matches!(choice.questions[..], [Question::Untested { .. }]));
    }
}

#[test]
fn events_and_counters_about_failures_are_no_errors() {
    let mut app = Application::subscribing(&["payment-failed"]);
    app.gets("payment-failed").writes("order-rejected");
    app.has_roles("input payment-failed; output order-rejected");
    assert!(!reports_error("processed order, errors=0, failed=0 error=None"));
    assert!(reports_error("invalid order 7"));
}

#[test]
fn tables_are_not_inputs() {
    let mut app = Application::subscribing(&["orders", "users"]);
    app.topic("billing-users-changelog").is_compacted = true;
    app.gets("orders").writes("invoices").gets("users").writes("billing-users-changelog");
    app.gets("rates").has_roles(
        "input orders; output invoices; reference data (left empty) rates, users; internal \
         billing-users-changelog",
    );
}

#[test]
fn totals_are_outputs_and_heartbeats_are_not() {
    let mut app = Application::subscribing(&["orders"]);
    for _ in 0..2 {
        app.writes_without_token("health").writes_without_token("stock");
    }
    app.gets("orders").writes_without_token("health").writes_without_token("totals");
    app.has_roles("input orders; output totals; ignored health; other stock");
}

#[test]
fn missing_topics_exist_at_the_next_start() {
    let mut app = Application::subscribing(&[]);
    app.builder.event(EventKind::Exited("exited with code 1".into()));
    assert!(app.next(&Plan::default()).is_none());
    let plan = app.lacks("orders").next(&Plan::default()).unwrap();
    assert!(plan.inputs == ["orders"] && plan.declared.contains("guessed"));
    let mut app = Application::subscribing(&["orders"]);
    assert!(app.gets("orders").lacks("invoices").next(&plan).unwrap().has_topic("invoices"));
}

#[test]
fn a_group_without_a_match_is_a_question() {
    let mut app = Application::subscribing(&["orders"]);
    let traffic = &mut app.builder.request(Api::Metadata, None).history.observed.traffic;
    traffic.lists_all_topics = true;
    traffic.groups.insert("tenants".into(), false);
    let choice = app.gets("orders").writes("invoices").choice();
    assert_eq!(choice.questions, [Question::Pattern { group: Some("tenants".into()) }]);
}

#[test]
fn names_are_guessed_from_patterns_settings_and_code() {
    let mut guesses = Guesses::default();
    guesses.add_pattern(r"(^(?:eu|us)\.orders-\d{2}$)|([a-z]+_in)");
    guesses.add_settings("topics:\n  - refunds\n  out: ${OUT:credits}\npassword: other");
    guesses.add_code("subscribe({ topics: [/^pay\\..*/, 'known'] })\nP = \"tenant\\\\..+\"");
    let sources = [guesses, Guesses::default(), Guesses::default()];
    assert_eq!(
        Guesses::merge(sources, ["known"].into_iter()).join(" "),
        "eu.orders-11 us.orders-11 a_in refunds credits pay.test tenant.test"
    );
}
