//! Runs model threads, which are lists of instructions.

use super::*;

#[derive(Clone, Copy)]
enum Instruction {
    Do(Work),
    Sleep(Nanos),
    Load,
    /// Stores the loaded value plus one.
    Store,
}

use Instruction::{Do, Load, Sleep, Store};

#[derive(Debug, PartialEq, Eq)]
struct Stored {
    at: Nanos,
    thread: usize,
    value: usize,
}

/// Returns the stores to a shared counter. `ids` has the ID of each program.
fn run(seed: u64, ids: &[Id], programs: &[Vec<Instruction>]) -> Vec<Stored> {
    let mut policy = Policy::new(seed);
    for (key, id) in (0..).zip(ids) {
        policy.add(*id, Class::Application, key);
        policy.wake(*id);
    }
    let mut remaining = Vec::from_iter(programs.iter().map(|program| program.iter()));
    let mut loaded = vec![0; ids.len()];
    let mut stores: Vec<Stored> = Vec::new();
    while let Some(time) = policy.deadlines().first {
        policy.advance_to(time);
        let id = policy.choose().unwrap();
        let thread = ids.iter().position(|other| *other == id).unwrap();
        for instruction in &mut remaining[thread] {
            match *instruction {
                Do(work) if policy.charge(id, work) => break,
                Do(_) => {}
                Sleep(length) => {
                    policy.wait(id, Some(time + length), Precision::Exact);
                    break;
                }
                Load => loaded[thread] = stores.last().map_or(0, |last| last.value),
                Store => stores.push(Stored { at: time, thread, value: loaded[thread] + 1 }),
            }
        }
    }
    stores
}

fn workers(round: &[Instruction]) -> [Vec<Instruction>; 2] {
    [3, 7].map(|pause| [&[Sleep(pause * MILLISECOND)], round].concat().repeat(20))
}

#[test]
fn the_seed_decides_the_order_and_the_thread_ids_do_not() {
    let programs = workers(&[Do(Work::Call), Do(Work::Send), Store]);
    for seed in 0..20 {
        assert_eq!(run(seed, &[1, 2], &programs), run(seed, &[90, 7], &programs));
        assert_ne!(run(seed, &[1, 2], &programs), run(seed + 2, &[1, 2], &programs));
    }
}

#[test]
fn files_and_log_lines_change_nothing_without_long_delays() {
    let plain = workers(&[Do(Work::Send), Store]);
    let mut changed = workers(&[Do(Work::Call), Do(Work::Send), Do(Work::Call), Store]);
    changed[0].splice(..0, [Do(Work::File); 3_000]);
    for seed in (0..20).filter(|seed| !has_long_delays(*seed)) {
        assert_eq!(run(seed, &[1, 2], &plain), run(seed, &[1, 2], &changed));
    }
}

#[test]
fn long_delays_expose_a_race_around_a_system_call() {
    let programs = workers(&[Load, Do(Work::Call), Store]);
    let loses_update = |seed: &u64| run(*seed, &[1, 2], &programs).last().unwrap().value < 40;
    assert!((0..100).filter(|seed| has_long_delays(*seed)).filter(loses_update).count() > 15);
}

#[test]
fn a_thread_that_polls_lets_the_time_pass() {
    let poller = [vec![Do(Work::Call); 10_000], vec![Store]].concat();
    let stores = run(0, &[1, 2], &[poller, vec![Sleep(5 * MILLISECOND), Store]]);
    assert_eq!(stores[0].thread, 1);
}

const MINUTE: Nanos = 60_000 * MILLISECOND;

const CALLS: usize = 200_000;

/// Returns the time in which a thread does some work. `after` follows each unit of it.
fn time_for(activity: Activity, work: &[Work], mut after: impl FnMut(&mut Policy)) -> Nanos {
    let mut policy = Policy::new(0);
    policy.activity = activity;
    policy.add(1, Class::Application, 0);
    for work in work {
        if policy.charge(1, *work) {
            finish_delay(&mut policy);
        }
        after(&mut policy);
    }
    policy.now() - START
}

fn finish_delay(policy: &mut Policy) {
    policy.advance_to(policy.deadlines().first.unwrap());
    assert_eq!(policy.choose(), Some(1));
}

#[test]
fn a_thread_that_spins_in_a_stall_soon_has_waited_ten_minutes() {
    let retries = [Work::Call, Work::Send, Work::Call, Work::File].repeat(CALLS / 4);
    let clock_reads = [Work::ClockReads; 650];
    for work in [&vec![Work::Call; CALLS][..], &vec![Work::File; CALLS], &retries, &clock_reads] {
        assert!(time_for(Activity::Stalled, work, |_| {}) > 10 * MINUTE);
        assert!(time_for(Activity::Resting, work, |_| {}) < MINUTE);
    }
}

#[test]
fn only_progress_ends_the_stall_of_a_spinning_thread() {
    let rests_later = |policy: &mut Policy| {
        if policy.now() > START + MINUTE {
            policy.activity = Activity::Resting;
        }
    };
    assert!(time_for(Activity::Stalled, &vec![Work::Call; CALLS], rests_later) > 10 * MINUTE);
}

#[test]
fn a_thread_also_spins_if_another_wakes_it_at_once() {
    let is_woken = |policy: &mut Policy| {
        policy.wait(1, None, Precision::Exact);
        policy.wake(1);
    };
    assert!(time_for(Activity::Stalled, &vec![Work::Call; CALLS], is_woken) > 10 * MINUTE);
}

#[test]
fn a_thread_that_sleeps_or_makes_progress_does_not_spin() {
    let sleeps = |policy: &mut Policy| {
        policy.wait(1, Some(policy.now() + 2 * STEP), Precision::Exact);
        finish_delay(policy);
    };
    assert_eq!(time_for(Activity::Stalled, &vec![Work::Call; CALLS], sleeps), 200_000 * 3 * STEP);
    let time = time_for(Activity::Working, &vec![Work::File; CALLS], Policy::note_progress);
    assert!(time < 20 * MILLISECOND);
}

#[test]
fn a_paused_thread_takes_its_turn_when_it_continues() {
    let mut policy = Policy::new(0);
    policy.add(1, Class::Application, 0);
    policy.set_paused(1, true);
    policy.wake(1);
    assert_eq!(policy.choose(), None);
    policy.set_paused(1, false);
    assert_eq!([policy.choose(), policy.choose()], [Some(1), None]);
}

#[test]
fn the_harness_runs_first_and_takes_no_time() {
    let mut policy = Policy::new(1);
    policy.add(1, Class::Application, 0);
    policy.add(2, Class::Harness, 1);
    policy.wake(1);
    policy.wake(2);
    assert_eq!(policy.choose(), Some(2));
    assert!(!policy.charge(2, Work::Send));
}

#[test]
fn the_timeout_of_a_server_is_late_by_less_than_the_interval() {
    let mut policy = Policy::new(0);
    policy.add(1, Class::Server, 0);
    policy.wait(1, Some(START + 25 * MILLISECOND), Precision::Exact);
    policy.set_server_interval(1_000 * MILLISECOND);
    let first = Some(START + 1_000 * MILLISECOND);
    assert_eq!(policy.deadlines(), Deadlines { first, first_exact: None });
    policy.set_server_interval(10 * MILLISECOND);
    assert_eq!(policy.deadlines().first, Some(START + 30 * MILLISECOND));
}

#[test]
fn a_debugged_application_sends_without_a_delay_and_a_server_does_not() {
    let mut policy = Policy::new(1);
    policy.add(1, Class::Application, 1);
    policy.add(2, Class::Server, 2);
    policy.activity = Activity::Debugged;
    assert!((0..2_000).all(|_| !policy.charge(1, Work::Send) && !policy.charge(1, Work::Call)));
    assert!(policy.charge(2, Work::Send));
    // A loop that polls must still end its turn.
    assert!((0..100_000).any(|_| policy.charge(1, Work::Call)));
}

#[test]
#[should_panic(expected = "not removed")]
fn waking_a_removed_thread_is_a_bug() {
    let mut policy = Policy::new(0);
    policy.add(1, Class::Application, 0);
    policy.remove(1);
    policy.wake(1);
}
