use proptest::prelude::*;
use seedlog::message::Api;

use super::named::FAULTS;
use super::*;
use crate::REFERENCE;

fn rule(text: &str) -> Rule {
    let Ok(Command::Rule(rule)) = parse(text) else { panic!("{text}: {:?}", parse(text)) };
    *rule
}

#[test]
fn a_rule_has_a_filter_a_count_and_an_effect() {
    let parsed =
        rule(r#"on produce response client.id=a contains="order \"17\"" nth=3 times=all close"#);
    let expected = Filter {
        apis: vec![Api::Produce],
        is_response: true,
        client: Some("a".into()),
        contains: Some("order \"17\"".into()),
        ..Filter::default()
    };
    assert_eq!(parsed.filter, Some(expected));
    assert_eq!((parsed.nth, parsed.times, parsed.effect), (3, None, RuleEffect::Close));
}

#[test]
fn a_named_fault_waits_unless_it_has_only_a_target() {
    assert_eq!(rule("leader-election topic=orders partition=1").filter, None);
    for text in ["leader-election", "leader-election topic=orders nth=1", "member-expired client=a"]
    {
        assert!(rule(text).is_armed(), "{text}");
    }
    let apis = |text| rule(text).filter.map(|filter| filter.apis);
    assert_eq!(apis("coordinator-move transactional-id=t nth=1"), Some(vec![Api::EndTxn]));
}

#[test]
fn an_error_after_the_append_applies_to_the_response() {
    let is_response = |text| rule(text).filter.is_some_and(|filter| filter.is_response);
    assert!(is_response("on Produce error NOT_ENOUGH_REPLICAS_AFTER_APPEND"));
    assert!(!is_response("on Produce error not_enough_replicas"));
}

#[test]
fn mistakes_are_explained() {
    for (text, expected) in [
        ("", "empty"),
        ("on Prodcue drop", "did you mean \"Produce\""),
        ("on Produce", "expected hold, delay"),
        ("on Produce group=g drop", "group= does not apply"),
        ("on Produce nth=0 drop", "nth=0: expected a whole number from 1"),
        ("on Produce topic=a topic=b drop", "given twice"),
        ("on Produce contains=\"open drop", "closing \" is missing"),
        ("on Heartbeat throttle 1s", "only to Produce and Fetch"),
        ("on Produce delay soon", "not a duration"),
        ("on Produce error REBALANCE_IN_PROGRESS", "one of: CLUSTER_AUTHORIZATION_FAILED"),
        ("on Produce response error MESSAGE_TOO_LARGE", "after it took effect"),
        ("on Fetch do lost-end-txn", "has its own trigger"),
        ("lost-end-txn topic=orders", "does not apply to EndTxn"),
        ("leader_election", "did you mean \"leader-election\""),
        (&"x".repeat(5_000), "longer than 4096 bytes"),
    ] {
        let error = parse(text).expect_err(text).to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn the_reference_has_each_fault_and_its_examples_parse() {
    for row in FAULTS {
        assert!(REFERENCE.contains(&format!("\n| `{}` |", row.name)), "{}", row.name);
    }
    let examples =
        REFERENCE.lines().filter(|line| line.starts_with("on ") && !line.contains("API"));
    assert!(examples.map(rule).count() >= 5);
}

proptest! {
    #[test]
    fn any_command_gives_a_result_or_one_line(
        text in "(on |slow-broker |remove )((Produce|any|response|do|error|delay|hold|nth=|times=|\
                 topic=|by=|name=|all|-?[0-9]{1,22}|ms|[\"'\\\\()=]|\\PC) ?){0,8}"
    ) {
        let parsed = parse(&text).map_err(|error| error.to_string());
        prop_assert!(!parsed.is_err_and(|error| error.is_empty() || error.contains('\n')));
    }
}
