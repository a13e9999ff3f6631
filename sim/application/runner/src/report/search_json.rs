//! What `sim test --json` says about the whole search. The names of the fields are released keys.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedlog::time::millis;
use serde::Serialize;
use serde_json::{Map, Value};

use super::classes::{ClassJson, ClassTable};
use super::quick::QuickReport;
use super::shards::PlanResult;
use super::{clock, network, reached, rows, stores, writes};
use crate::claim::Kind;
use crate::clock::ClockKind;
use crate::coverage::Coverage;
use crate::digest::Digest;
use crate::fault::{Class, Fault};
use crate::history::{Connection, ConnectionOutcome};
use crate::inventory::Status;
use crate::results::{Results, Settings};

#[derive(Serialize)]
struct SearchJson<'a> {
    #[serde(flatten)]
    coverage: CoverageJson<'a>,
    seconds: u64,
    outputs: Vec<String>,
    writes: Vec<WriteJson>,
    stores: Vec<StoreJson>,
    /// `None` if no connection could be seen.
    network: Option<Vec<ConnectionJson>>,
    topics: Option<Value>,
    model: Vec<RoleJson>,
    invariants: InvariantsJson,
    doubts: Vec<String>,
    doubt_ids: Vec<&'static str>,
    health: Vec<SymptomJson<'a>>,
    digest: Option<Digest>,
    clock: ClockJson<'a>,
    kafka: Option<&'a str>,
    classes: Vec<ClassJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reached: Option<reached::ReachedJson<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    quick: Option<QuickReport<'a>>,
    plan: PlanResult,
}

#[derive(Serialize)]
struct CoverageJson<'a> {
    trials: u64,
    stalled: u64,
    covered: usize,
    #[serde(rename = "coverage")]
    requests: Vec<RequestJson<'a>>,
    missed: Vec<MissedJson<'a>>,
    chains: usize,
    reactions: usize,
    trials_with: BTreeMap<&'static str, u64>,
    inputs: u64,
    not_judged: BTreeMap<&'static str, u64>,
}

#[derive(Serialize)]
struct RequestJson<'a> {
    process: &'a str,
    request: &'static str,
    run: u64,
    planned: u64,
}

#[derive(Serialize)]
struct MissedJson<'a> {
    faults: &'a [Fault],
    class: Class,
    essential: bool,
    why: String,
}

#[derive(Serialize)]
struct WriteJson {
    name: String,
    status: &'static str,
    detail: String,
    option: Option<String>,
}

#[derive(Serialize)]
struct StoreJson {
    name: &'static str,
    not_tested: Vec<String>,
}

#[derive(Serialize)]
struct ConnectionJson {
    process: Option<String>,
    host: String,
    port: u16,
    kind: &'static str,
    request: Option<String>,
    status: &'static str,
    detail: String,
}

#[derive(Serialize)]
struct RoleJson {
    name: String,
    role: &'static str,
    rule: &'static str,
}

#[derive(Serialize)]
struct InvariantsJson {
    commits: u64,
    checked_commits: u64,
}

#[derive(Serialize)]
struct SymptomJson<'a> {
    kind: &'static str,
    text: &'a str,
    faults: &'a str,
    count: u64,
}

#[derive(Serialize)]
struct ClockJson<'a> {
    kind: ClockKind,
    fallback: Option<&'a str>,
    simulated_ms: i64,
    real_ms: i64,
    may_not_repeat: &'a BTreeSet<String>,
    start_time: Option<u64>,
    longest_outage_ms: Option<i64>,
    outside_servers: Vec<String>,
}

/// Returns a map, in whose strings the secrets can then be hidden.
pub fn to_map(
    test: &Settings,
    results: &Results,
    classes: &ClassTable,
    time: Duration,
) -> Map<String, Value> {
    let outputs = results.baseline.iter().flat_map(|baseline| &baseline.judged);
    let roles = results.baseline.iter().flat_map(|baseline| baseline.model.assignments());
    let reasons = results.undecided.iter().map(|undecided| &undecided.reason);
    let connections = network::attempts(results);
    let evaluations = &results.coverage.evaluations;
    let json = SearchJson {
        coverage: coverage(&results.coverage),
        seconds: time.as_secs(),
        outputs: outputs.map(ToString::to_string).collect(),
        writes: inventory(results),
        stores: Vec::from_iter(test.products().map(|product| StoreJson {
            name: product.name,
            not_tested: stores::not_tested(product, results),
        })),
        network: (test.isolate || !connections.is_empty())
            .then(|| connections.into_iter().map(connection).collect()),
        topics: results.topics.as_ref().and_then(|topics| topics.json.parse().ok()),
        model: roles
            .map(|role| RoleJson { name: role.subject, role: role.role, rule: role.rule.id() })
            .collect(),
        invariants: InvariantsJson {
            commits: evaluations.commits,
            checked_commits: evaluations.checked_commits,
        },
        doubts: reasons.clone().map(ToString::to_string).collect(),
        doubt_ids: reasons.map(|reason| reason.id.name()).collect(),
        health: Vec::from_iter(results.health.0.iter().map(|(kind, seen)| SymptomJson {
            kind: kind.into(),
            text: &seen.text,
            faults: &seen.faults,
            count: seen.count,
        })),
        digest: results.digest,
        clock: clock_usage(test, results),
        kafka: test.kafka.as_deref(),
        classes: classes.json(),
        reached: results.reached.as_ref().map(reached::json),
        quick: QuickReport::new(test, results),
        plan: PlanResult::new(test, results, classes),
    };
    let Ok(Value::Object(map)) = serde_json::to_value(json) else {
        unreachable!("a struct with string keys is an object")
    };
    map
}

fn coverage(coverage: &Coverage) -> CoverageJson<'_> {
    let requests = rows::by_request(coverage).into_iter().map(|((process, request), counts)| {
        RequestJson { process, request, run: counts.covered, planned: counts.planned }
    });
    let missed = coverage.planned().filter(|entry| !entry.status.is_covered());
    let missed = missed.map(|entry| MissedJson {
        faults: &entry.case.faults,
        class: entry.case.class(),
        essential: entry.case.is_essential,
        why: entry.status.detail(),
    });
    let trials_with = Kind::ALL
        .map(|kind| (kind.key(), coverage.occurrences.get(&kind).map_or(0, |seen| seen.trials)));
    let not_judged = coverage.not_judged.iter().map(|(reason, count)| (reason.key(), *count));
    CoverageJson {
        trials: coverage.trials,
        stalled: coverage.stalled_trials,
        covered: coverage.entries.iter().filter(|entry| entry.status.is_covered()).count(),
        requests: requests.collect(),
        missed: missed.collect(),
        chains: coverage.share().chains,
        reactions: coverage.reactions.count(),
        trials_with: trials_with.into(),
        inputs: coverage.inputs,
        not_judged: not_judged.collect(),
    }
}

fn inventory(results: &Results) -> Vec<WriteJson> {
    let entries = writes::inventory(results).entries.into_iter();
    Vec::from_iter(entries.map(|(subject, status)| WriteJson {
        name: subject.to_string(),
        status: status.key(),
        detail: status.describe(&subject),
        option: match &status {
            Status::Unknown(gap) => Some(gap.waiver(&subject)),
            Status::Waived => Some(subject.waiver()),
            Status::Judged(_) | Status::Exempt(_) => None,
        },
    }))
}

fn connection(attempt: Connection) -> ConnectionJson {
    ConnectionJson {
        process: attempt.process,
        host: attempt.to.host,
        port: attempt.to.port,
        kind: attempt.kind,
        request: attempt.request.map(|line| format!("{} {}", line.method, line.path)),
        status: match attempt.outcome {
            ConnectionOutcome::Forwarded(_) => "forwarded",
            ConnectionOutcome::Exempt(_) => "exempt",
            ConnectionOutcome::Waived => "waived",
            ConnectionOutcome::Refused | _ => "refused",
        },
        detail: attempt.outcome.to_string(),
    }
}

fn clock_usage<'a>(test: &Settings, results: &'a Results) -> ClockJson<'a> {
    let times = &results.times;
    ClockJson {
        kind: results.clock,
        fallback: results.fallback.as_deref(),
        simulated_ms: millis(times.real + times.skipped),
        real_ms: millis(times.real),
        may_not_repeat: &times.disturbances,
        start_time: times.start_time,
        longest_outage_ms: times.longest_outage.map(millis),
        outside_servers: clock::outside_servers(test, results),
    }
}
