//! The conditions on names. The corpus of the runner has a recorded case for each other rule.

use super::Rule;

/// Each case has a rule, the names that it matches, and similar names that it does not match.
const CASES: &[(Rule, &str, &str)] = &[
    (Rule::StateTopic, "shop-totals-changelog repartition__shop", "changelog changelog-entries"),
    (Rule::FrameworkTopic, "connect-offsets mm2-status.a.internal _schemas", "order-status"),
    (Rule::FrameworkTable, "public.shedlock SequelizeMeta redis:order:seq", "locks sequels"),
    (
        Rule::DeadLetterName,
        "orders-dlq ordersDlq orders.DLT orders_dead_letters deadLetterQueue orders.dead",
        "dead-stock-log dead-stock deadlines dlq-metrics orders-errors",
    ),
    (Rule::FailureName, "orders-errors ordersFailed parking-lot", "error-log orders-invalid"),
    (Rule::RetryName, "orders-retry-5s ordersRetry retry1", "retrying-customers"),
    (Rule::RejectionName, "orders-invalid ordersDlq payment.failed", "badges invalidations"),
    (Rule::MonitoringName, "app-logs serviceMetrics", "logins catalog"),
    (Rule::ResultName, "orders-out validOrders", "orders-invalid outages"),
    (Rule::OutboxName, "outbox order_outbox outboxEvent", "inbox boxes"),
    (Rule::StatusField, "value.status orderState", "value.statement"),
    (Rule::RetryField, "value.attempts locked_by", "value.amount bytes"),
    (Rule::WindowField, "value.windowStart hour", "value.vendor"),
    (Rule::IdField, "value.orderId invoice_number userid", "value.paid id.amount"),
    (Rule::ErrorField, "value.errorMessage headers.exception", "value.terror"),
    (Rule::LogFile, "{dir}/app.log app.log.* logs/today", "{dir}/db/*.log catalog shop.db"),
];

#[test]
fn each_rule_matches_its_names_and_no_similar_ones() {
    for (rule, matching, similar) in CASES {
        for name in matching.split(' ') {
            assert!(rule.matches(name), "{rule:?} should match {name}");
        }
        for name in similar.split(' ') {
            assert!(!rule.matches(name), "{rule:?} should not match {name}");
        }
    }
}

#[test]
fn each_rule_with_a_condition_on_names_has_a_case() {
    for rule in Rule::ALL {
        let has_case = CASES.iter().any(|(tested, ..)| tested == rule);
        assert_eq!(rule.name_condition().is_some(), has_case, "{rule:?}");
    }
}

#[test]
fn the_manual_has_each_rule_with_its_reason() {
    let manual = include_str!("../../../../../docs/reference/sim-test-rules.md");
    for rule in Rule::ALL {
        let row = format!("| `{}` | {} |", rule.id(), rule.reason());
        assert!(manual.contains(&row), "add this row: {row}");
    }
}
