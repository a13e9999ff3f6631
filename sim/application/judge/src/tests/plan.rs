//! The faults that are planned for a baseline.

use seedlog::message::Api;
use seedlog::time::Instant;

use super::calls::caller;
use crate::baseline::Baseline;
use crate::clock::ClockKind;
use crate::fault::Action::{self, *};
use crate::fault::{
    CallPoint, Class, Fault, InputState, InvalidFault, Target, When, Written as Writes,
};
use crate::fixtures::Sent::Written;
use crate::fixtures::*;
use crate::plan::{
    Case, Plan, Recovery, Scope, Shard, at_corresponding_calls, lets_pass, states_at_kill, validate,
};

/// Returns the faults of the essential cases.
fn essential(baseline: &Baseline) -> Vec<Fault> {
    let cases = Plan::new(baseline, &plan_scope()).cases.into_iter();
    cases.filter(|case| case.is_essential).flat_map(|case| case.faults).collect()
}

#[test]
fn a_topic_without_tokens_gets_the_same_faults() {
    let mut baseline = baseline_of(|it, inputs| {
        it.handle(inputs.clone()).send_to("changelog", inputs, Written);
    });
    baseline.history.observed.logs.values_mut().next().unwrap().has_tokens = false;
    let actions = |topic: &str| -> Vec<Action> {
        // The combined cases exist only for the main topic.
        let cases = Plan::new(&baseline, &plan_scope()).cases.into_iter().filter(|case| {
            case.is_essential
                && case
                    .faults
                    .iter()
                    .all(|fault| !fault.request.is_none() && fault.action != DelayedFailover)
        });
        let faults = cases.flat_map(|case| case.faults);
        let faults =
            faults.filter(|fault| fault.topic.as_deref() == Some(topic) && !fault.is_long());
        let mut actions: Vec<Action> = faults.map(|it| it.action).collect();
        actions.sort();
        actions
    };
    assert!(!baseline.history.has_tokens("changelog"));
    assert_eq!(actions("changelog"), actions(INVOICES));
    for action in [ServerError, RepeatedError, Outage, SlowBroker, HoldAll] {
        assert!(actions(INVOICES).contains(&action), "{action:?}");
    }
}

#[test]
fn a_changelog_does_not_repeat_the_tests_of_the_producer_that_writes_the_output() {
    const CHANGELOG: &str = "totals-changelog";
    let essential_actions = |sequence: Option<i32>| {
        let baseline = baseline_of(|it, inputs| {
            it.sequence = sequence;
            it.handle(inputs.clone()).send_to(CHANGELOG, inputs, Written);
        });
        let mut faults = essential(&baseline);
        faults.retain(|fault| fault.topic.as_deref() == Some(CHANGELOG));
        Vec::from_iter(faults.into_iter().map(|fault| fault.action))
    };
    let of_same_producer = essential_actions(Some(0));
    assert!(of_same_producer.contains(&RepeatedError));
    assert!(!of_same_producer.contains(&SlowBroker));
    assert!(essential_actions(None).contains(&SlowBroker));
}

#[test]
fn each_leader_is_slow_once_and_crashes_once() {
    let baseline = baseline_of(|it, inputs| {
        it.partition += 1;
        it.handle(inputs);
    });
    for action in [SlowBroker, BrokerCrash] {
        let faults = essential(&baseline).into_iter().filter(|it| it.action == action);
        assert_eq!(faults.map(|it| it.partition).collect::<Vec<_>>(), [Some(1), Some(2)]);
    }
}

#[test]
fn requests_that_trials_never_send_get_no_faults() {
    // As in Spring, the position is committed once, because the group has no offsets.
    let baseline = baseline_of(|it, inputs| {
        if inputs.start == 0 {
            it.request(Api::ListOffsets, None).commit(0);
        }
        it.is_transactional = true;
        it.handle(inputs);
    });
    let faults: Vec<Fault> =
        Plan::new(&baseline, &plan_scope()).cases.into_iter().flat_map(|it| it.faults).collect();
    assert!(
        faults
            .iter()
            .all(|it| !matches!(it.request.api(), Some(Api::OffsetCommit | Api::ListOffsets)))
    );
    assert!(faults.iter().any(|it| (it.action, it.request) == (LongPause, Api::EndTxn.into())));
    assert!(faults.iter().all(|it| validate(&["app"], it).is_ok()));
}

#[test]
fn what_is_left_out_is_named() {
    let scope =
        Scope { is_replicated: false, has_fixed_port: true, skipped: vec![Kill], ..plan_scope() };
    let mut plan = Plan::new(&copier(), &scope);
    let chains: Vec<Case> = (0..200).filter_map(|_| plan.chain(true)).collect();
    let mut faults = plan.cases.iter().chain(&chains).flat_map(|case| &case.faults);
    assert!(faults.all(|it| !matches!(it.action, Kill | Pause | Join | BrokerCrash | Failover)));
    assert_eq!((plan.omitted.len(), chains.len()), (3, 200));
}

#[test]
fn shards_split_the_plan_whatever_the_speed_of_their_machines() {
    // Only a fast application gets the largest backlogs, which are optional.
    let scope = Scope { skipped: vec![Backlog], ..plan_scope() };
    let whole = Plan::new(&copier(), &scope).cases;
    let mut sizes = Vec::new();
    for index in 0..3 {
        let mut baseline = copier();
        baseline.timing.per_input = std::time::Duration::from_millis(100 * index);
        sizes.push(
            Plan::new(&baseline, &Scope { shard: Shard::new(index, 3), ..scope.clone() })
                .cases
                .len(),
        );
    }
    assert_eq!(sizes.iter().sum::<usize>(), whole.len());
    assert!(sizes.iter().all(|size| size * 5 > whole.len()), "{sizes:?}");
}

fn at_call(action: Action, target: Target, operation: &str) -> Fault {
    let point = CallPoint {
        dependency: "PostgreSQL".into(),
        operation: operation.into(),
        occurrence: None,
    };
    Fault { call: Some(point), ..Fault::new(action, "app", When::Before, target) }
}

fn operations<'a>(faults: impl IntoIterator<Item = &'a Fault>) -> Vec<&'a str> {
    faults.into_iter().flat_map(|fault| &fault.call).map(|point| &*point.operation).collect()
}

#[test]
fn an_invalid_fault_names_its_field() {
    let kill = at_call(Kill, Target::Http, "POST /charges");
    let state = Some(InputState { written: Writes::All, committed: false });
    let combination = InvalidFault::Combination { action: ReadOnly, request: Target::Http };
    assert_eq!(Fault { action: ReadOnly, ..kill.clone() }.parse(), Err(combination));
    assert_eq!(Fault { call: None, ..kill.clone() }.parse(), Err(InvalidFault::Call));
    assert_eq!(Fault { action: HttpError, ..kill.clone() }.parse(), Err(InvalidFault::Status));
    assert_eq!(Fault { action: Pause, state, ..kill }.parse(), Err(InvalidFault::State));
}

#[test]
fn bookkeeping_and_the_writes_of_a_start_are_not_essential() {
    let mut baseline = baseline_of(|app, inputs| {
        if inputs.start == 0 {
            app.request(Api::Produce, Some("started"));
        }
        app.handle(inputs.clone()).request(Api::Produce, Some("mm2-offsets.a.internal"));
        app.call("UPDATE shedlock", inputs, |call| call.inputs.clear());
    });
    baseline.timing = copier().timing;
    assert_eq!(actions(&essential(&baseline)), actions(&essential(&copier())));
    let cases = Plan::new(&baseline, &plan_scope()).cases;
    let topics = cases.iter().flat_map(|case| &case.faults[0].topic);
    assert_eq!(topics.filter(|topic| topic.starts_with("mm2")).count(), 3);
}

#[test]
fn sql_errors_outlast_retries_and_reach_locking_reads() {
    let faults = essential(&baseline_of(|app, inputs| {
        app.fetch(inputs.clone()).ok("SELECT prices", inputs.clone());
        app.call("SELECT stock", inputs.clone(), |call| call.locks_rows = true);
        app.ok("INSERT payments", inputs.clone()).commit(inputs.end);
    }));
    let statements = faults.iter().filter(|fault| fault.request == Target::SqlStatement);
    let with = |action| operations(statements.clone().filter(move |fault| fault.action == action));
    assert_eq!(with(ReadOnly), ["INSERT payments"]);
    assert_eq!(with(RepeatedError), ["INSERT payments", "SELECT stock with a lock"]);
    assert_eq!(with(SerializationFailure), ["SELECT stock with a lock", "INSERT payments"]);
}

#[test]
fn a_kill_waits_for_its_state_but_not_forever() {
    let baseline = caller(&["POST /charges"]);
    let state = Some(InputState { written: Writes::All, committed: false });
    let kill = Fault { state, ..at_call(Kill, Target::Http, "POST /charges") }.parse().unwrap();
    let passes =
        |app: &Builder, passed| lets_pass(&kill, &baseline, &app.history, &"app#1".into(), passed);
    let mut app = Builder::new();
    assert!(passes(app.inputs(4).fetch(0..4), 0));
    assert!(!passes(app.ok("POST /charges", 0..1), 1));
    assert!(passes(app.commit(1), 1));
    assert!(!passes(&app, 8));
}

#[test]
fn the_state_at_a_kill_leaves_out_the_work_of_the_next_instance() {
    let mut app = Builder::new();
    app.inputs(4).fetch(0..4).send(2..3, Written).commit(1).fault(Kill).start("app#2").handle(1..4);
    let state = |input| states_at_kill(&copier(), &app.history, [input]).pop_first();
    assert_eq!(state(0), Some(InputState { written: Writes::None, committed: true }));
    assert_eq!(state(1), None);
    assert_eq!(state(2), Some(InputState { written: Writes::All, committed: false }));
}

#[test]
fn the_nearby_moments_of_a_kill_do_not_depend_on_a_race() {
    let baseline = caller(&["POST /charges"]);
    let kill = at_call(Kill, Target::Http, "POST /charges");
    let nearby = Plan::new(&baseline, &plan_scope()).nearby(&baseline, std::slice::from_ref(&kill));
    assert!(nearby.contains(&vec![Fault { after_requests: Some(1), ..kill.clone() }]));
    assert!(nearby.contains(&vec![Fault { when: When::After, ..kill }]));

    let kill = Fault::new(Kill, "app", When::EarlyCommit, Api::OffsetCommit);
    let nearby = Plan::new(&copier(), &plan_scope()).nearby(&copier(), &[kill]);
    assert!(nearby.iter().any(|faults| faults[0].action == HoldAll && faults[1].is_optional()));
}

#[test]
fn a_fault_moves_only_if_its_call_is_gone() {
    let baseline = caller(&["SELECT prices", "INSERT seen", "UPDATE accounts"]);
    let moved = |operation| {
        at_corresponding_calls(&baseline, &[at_call(Pause, Target::SqlStatement, operation)])
            .concat()
    };
    assert_eq!(operations(&moved("SELECT accounts")), ["UPDATE accounts", "INSERT seen"]);
    assert_eq!(moved("SELECT prices"), []);
}

#[test]
fn a_two_phase_commit_is_fenced_only_if_its_timeout_is_short() {
    for (seconds, is_fenced) in [(60, true), (900, false)] {
        let baseline = baseline_of(|app, inputs| {
            app.is_transactional = true;
            let timeout = std::time::Duration::from_secs(seconds);
            app.client().transaction_timeouts.insert("copy".into(), timeout);
            app.fetch(inputs.clone()).send(inputs, Written).end(true);
            app.history.observed.requests.retain(|kind, _| kind.api != Api::JoinGroup);
        });
        let plan = Plan::new(&baseline, &plan_scope());
        let mut faults = plan.cases.iter().map(|case| &case.faults[0]);
        let has_fence =
            faults.any(|fault| fault.action == FatalError && fault.request == Api::EndTxn);
        assert_eq!(has_fence, is_fenced);
        assert_eq!(plan.cases.iter().any(|case| case.faults[0].action == Pause), is_fenced);
        assert_eq!(plan.omitted.is_empty(), is_fenced);
        let long = long_faults(baseline, ClockKind::Simulated, &[QuietPeriod]);
        let longest = long.iter().filter_map(|fault| fault.seconds).max();
        assert_eq!(longest, Some(if is_fenced { 660 } else { 450 }));
    }
}

fn long_faults(mut baseline: Baseline, clock: ClockKind, skipped: &[Action]) -> Vec<Fault> {
    baseline.history.observed.clock = clock;
    let mut cases = Plan::new(&baseline, &Scope { skipped: skipped.into(), ..plan_scope() }).cases;
    assert!(cases.is_sorted_by_key(|case| (!case.is_essential, case.is_long())));
    cases.retain(Case::is_long);
    assert!(cases.iter().all(|case| case.is_essential && case.faults[0].parse().is_ok()));
    cases.into_iter().flat_map(|case| case.faults).collect()
}

fn actions(faults: &[Fault]) -> Vec<Action> {
    faults.iter().map(|fault| fault.action).collect()
}

#[test]
fn long_faults_are_few_and_are_skipped_with_their_short_forms() {
    let mut all = long_faults(copier(), ClockKind::Simulated, &[]);
    let within_poll_interval = all.remove(0);
    assert_eq!(within_poll_interval, Fault { seconds: Some(240), ..all[0].clone() });
    assert_eq!(
        actions(&all),
        [LongOutage, KafkaOutage, Silence, KafkaSilence, Downtime, QuietPeriod]
    );
    assert!(all.iter().all(|fault| fault.seconds > Some(600)));
    let mut short = all.iter().filter_map(Fault::shortened);
    assert!(short.all(|fault| fault.parse().is_ok() && !fault.is_long()));
    let rest = long_faults(copier(), ClockKind::Simulated, &[Outage, Kill]);
    assert_eq!(actions(&rest), [QuietPeriod]);
}

#[test]
fn the_real_clock_has_one_long_outage_for_each_dependency() {
    let baseline = caller(&["SELECT prices", "INSERT seen", "UPDATE accounts"]);
    let faults = long_faults(baseline, ClockKind::Real, &[]);
    assert_eq!(actions(&faults), [LongOutage, KafkaOutage]);
    assert_eq!(operations(&faults), ["INSERT seen"]);
    assert!(faults.iter().all(|fault| fault.seconds == Some(130)));
}

#[test]
fn a_slow_call_outlasts_the_poll_interval_of_its_client() {
    let baseline = baseline_of(|app, inputs| {
        app.client().max_poll_interval = Some(std::time::Duration::from_secs(900));
        app.fetch(inputs.clone()).ok("POST /charges", inputs.clone()).commit(inputs.end);
    });
    let faults = long_faults(baseline, ClockKind::Simulated, &[]);
    assert!(faults.iter().any(|fault| fault.action == SlowCall && fault.seconds == Some(930)));
}

#[test]
fn a_lookup_from_a_timer_gets_its_errors_once() {
    let baseline = copier();
    let mut plan = Plan::new(&baseline, &plan_scope());
    let mut app = Builder::new();
    app.inputs(4).handle(0..4).wait(5_000).start("app#2").request(Api::ListOffsets, None);
    assert_eq!(plan.add_lookups(&baseline, &app.history), []);
    app.wait(5_000).request(Api::ListOffsets, None);
    let cases = plan.add_lookups(&baseline, &app.history);
    assert!(cases.iter().any(|case| case.is_essential && case.faults[0].action == ServerError));
    assert_eq!(plan.add_lookups(&baseline, &app.history), []);
}

#[test]
fn the_known_hang_of_librdkafka_is_essential_and_follows_the_other_short_faults() {
    for (library, hangs) in [("apache-kafka-java", false), ("confluent-kafka-python", true)] {
        let baseline = baseline_of(|app, inputs| {
            let signature = app.history.observed.signatures.entry("app".into()).or_default();
            signature.libraries.insert(library.into(), "1".into());
            if inputs.start == 0 {
                app.request(Api::OffsetFetch, None);
            }
            app.handle(inputs);
        });
        let plan = Plan::new(&baseline, &plan_scope());
        let mut short = plan.cases.iter().filter(|case| case.is_essential && !case.is_long());
        let is_hang = |case: &Case| case.faults[0].request == Api::OffsetFetch;
        assert_eq!(short.any(is_hang), hangs);
        assert!(short.all(|case| case.faults.iter().any(|it| it.action == CommittedTransactions)));
    }
}

fn plan_of(baseline: &Baseline, classes: &[Class]) -> Plan {
    Plan::new(baseline, &Scope { classes: classes.into(), ..plan_scope() })
}

fn has_essential(plan: &Plan, expected: &[Action]) -> bool {
    plan.cases.iter().any(|case| case.is_essential && actions(&case.faults) == expected)
}

#[test]
fn a_chosen_class_has_essential_cases_and_no_others_run() {
    for baseline in [copier(), caller(&["POST /charges"])] {
        for class in [Class::Load, Class::Deploys, Class::Crashes, Class::Errors, Class::Outages] {
            let mut plan = plan_of(&baseline, &[class]);
            assert!(plan.cases[0].is_essential, "{class:?}");
            let chains: Vec<Case> = std::iter::from_fn(|| plan.chain(true)).take(20).collect();
            for case in plan.cases.iter().chain(&chains) {
                assert_eq!(case.class(), class);
                assert!(case.faults.iter().all(|fault| fault.parse().is_ok()), "{case:?}");
            }
        }
    }
}

#[test]
fn the_classes_take_turns_after_the_early_commits() {
    let cases = Plan::new(&copier(), &plan_scope()).cases;
    assert!(cases[..2].iter().all(|case| case.faults.iter().any(Fault::is_optional)));
    let mut classes: Vec<Class> = cases[2..7].iter().map(Case::class).collect();
    classes.sort();
    assert_eq!(
        classes,
        [Class::Load, Class::Deploys, Class::Crashes, Class::Errors, Class::Outages]
    );
}

#[test]
fn a_deploy_under_load_replaces_the_same_fault_without_load() {
    let mut baseline = copier();
    let plan = plan_of(&baseline, &[Class::Deploys]);
    assert!(has_essential(&plan, &[SteadyInput, Terminate]) && !has_essential(&plan, &[Terminate]));
    assert!(has_essential(&plan, &[SteadyInput, ScaleOutAndIn]) && !has_essential(&plan, &[Join]));
    baseline.can_repeat = false;
    let plan = plan_of(&baseline, &[Class::Deploys]);
    for action in [Terminate, ScaleOutAndIn, RollingReplacement, BrokerRestart] {
        assert!(has_essential(&plan, &[action]), "{action:?}");
    }
}

#[test]
fn an_outage_meets_a_shutdown_a_rebalance_and_a_backlog() {
    for baseline in [copier(), caller(&["INSERT payments"])] {
        let plan = plan_of(&baseline, &[Class::Outages]);
        for expected in [[Outage, Terminate], [Outage, Join], [Backlog, Outage]] {
            assert!(has_essential(&plan, &expected), "{expected:?}");
        }
    }
}

#[test]
fn a_call_that_only_a_recovery_makes_gets_its_faults_once() {
    let baseline = caller(&["POST /charges"]);
    let mut plan = Plan::new(&baseline, &plan_scope());
    let mut app = Builder::new();
    app.inputs(4).fetch(0..4).ok("POST /charges", 0..4).ok("GET /charges", 0..1);
    let recovery = Recovery {
        baseline: &baseline,
        history: &app.history,
        fault: &at_call(Disconnect, Target::Http, "POST /charges"),
        time: Instant::ZERO..Instant::FAR,
    };
    let cases = plan.add_recovery(&recovery);
    assert!(cases[0].is_essential);
    assert_eq!(operations(&cases[0].faults), ["POST /charges", "GET /charges"]);
    assert_eq!(plan.add_recovery(&recovery), []);
}

#[test]
fn only_a_process_with_commits_counts_as_committing() {
    assert!(copier().commits("app"));
    assert!(!copier().commits("other") && !producer().commits("app"));
}

#[test]
fn each_type_of_event_gets_its_own_failed_send() {
    let aimed = |types: &[&str]| {
        let baseline = copier();
        let event_types = types.iter().cycle().take(baseline.count()).map(|it| (*it).into());
        let plan =
            Plan::new(&baseline, &Scope { event_types: event_types.collect(), ..plan_scope() });
        let essential = plan.cases.into_iter().filter(|case| case.is_essential);
        let faults = essential.flat_map(|case| case.faults);
        let sends = faults.filter(|fault| fault.action == ServerError && !fault.last);
        Vec::from_iter(sends.filter_map(|fault| fault.event_type))
    };
    assert_eq!(aimed(&["default", "type=refund"]), ["default", "type=refund"]);
    assert!(aimed(&["default"]).is_empty());
}
