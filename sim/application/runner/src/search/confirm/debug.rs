//! Runs the trial of a finding again for the user's debugger.

use seedlog_judge::trial::Runtime;

use crate::baseline::Baseline;
use crate::clock::Conditions;
use crate::debugger::Debugger;
use crate::diagnosis::{Arrival, Diagnosis};
use crate::fault_free;
use crate::inputs::token;
use crate::report::printable;
use crate::results::Finding;
use crate::search::{Console, Search, SearchError, lock};
use crate::spec::Inspection;
use crate::trial::{End, Finished};

const DEBUGGING: &str = "running the trial for the debugger";
const MAX_INPUT_LENGTH: usize = 2_000;
/// The reruns whose seeds are tried after that of the finding.
const OTHER_RERUNS: [usize; 5] = [0, 1, 3, 5, 7];
const LOADING: &str = "repeating the failure with a debug agent";
const NO_CLOCK: &str = "--debug needs the simulated clock, which this trial did not use";
const NO_INPUT: &str =
    "no instance got an input in the failing trial, so --debug cannot stop at one";
const NO_AGENT: &str = "--debug supports only the JVM, Python and Node.js; to use Delve or gdb, \
    pass --clock real, but time then passes at a breakpoint";
const NOT_REPEATED: &str =
    "the debug agent changes the timing, and the failure did not repeat with it; it may not follow";

/// How a user attaches to a runtime.
struct Agent {
    usual_port: u16,
    /// `{port}` is a placeholder.
    attach: &'static str,
    /// What to check if it does not listen.
    requirement: &'static str,
}

const fn agent_of(runtime: Runtime) -> Option<Agent> {
    Some(match runtime {
        Runtime::Jvm => Agent {
            usual_port: 5_005,
            attach: "jdb -attach 127.0.0.1:{port}, or a remote JVM configuration of your IDE",
            requirement: "its JVM needs the module jdk.jdwp.agent, and must get JAVA_TOOL_OPTIONS",
        },
        Runtime::Node => Agent {
            usual_port: 9_229,
            attach: "node inspect 127.0.0.1:{port}, or chrome://inspect, or your IDE",
            requirement: "its command must keep NODE_OPTIONS",
        },
        Runtime::Python => Agent {
            usual_port: 5_678,
            attach: "a debugpy client at 127.0.0.1:{port}, such as Remote Attach in VS Code",
            requirement: "run `pip install debugpy` for its Python, and let its command keep \
                          PYTHONPATH",
        },
        Runtime::Go => return None,
    })
}

/// A trial with debug agents, and without a debugger.
struct AgentTrial {
    conditions: Conditions,
    trial: Finished,
    arrival: Arrival,
    has_failed: bool,
}

fn is_same(found: &Diagnosis, finding: &Finding) -> bool {
    found.violation == finding.diagnosis.violation
        && found.cause == finding.diagnosis.cause_in_trial()
}

impl Search<'_> {
    fn instructions(
        &self,
        finding: &Finding,
        chosen: &AgentTrial,
        agent: &Agent,
        port: u16,
    ) -> Vec<String> {
        let Arrival { input, instance, .. } = &chosen.arrival;
        let origin = &chosen.trial.history.inputs()[*input].partition.topic;
        let text = self.context.inputs.text(*input);
        let mut lines = vec![
            format!(
                "stopped: shortly before input {} of {origin} reaches {instance}",
                token(*input)
            ),
            format!("input:   {}", printable(self.context.test, &text, MAX_INPUT_LENGTH)),
        ];
        lines.extend(finding.code.excerpts.iter().map(|it| format!("place:   {}", it.place)));
        lines.extend([
            format!("attach:  {}", agent.attach.replace("{port}", &port.to_string())),
            "next:    set your breakpoints, and then press Enter here; other inputs may come first"
                .into(),
        ]);
        lines
    }

    /// Returns the violation of a trial that repeats that of a finding.
    fn judge_repetition(
        &self,
        baseline: Option<&Baseline>,
        finding: &Finding,
        trial: &Finished,
    ) -> Option<Diagnosis> {
        if let Some(baseline) = baseline.filter(|_| !finding.trial.rounds.is_empty()) {
            let diagnoses = self.suspects_in(baseline, trial).into_iter().map(|it| it.diagnosis);
            return diagnoses.min_by_key(|found| !is_same(found, finding));
        }
        let mut runs = lock(&self.monitor.normal_runs).clone();
        runs.retain(|run| run.id != finding.trial.id);
        runs.insert(0, trial.clone());
        let failure = fault_free::find(&runs, &self.context.test.judged_scope())?;
        failure.runs.iter().any(|run| run.id == trial.id).then_some(failure.diagnosis)
    }

    /// Looks for a seed with which the failure also happens while the debug agents are loaded.
    fn run_with_agents(
        &self,
        baseline: Option<&Baseline>,
        finding: &Finding,
        own: Conditions,
    ) -> Result<Option<AgentTrial>, SearchError> {
        let others =
            OTHER_RERUNS.map(|index| Conditions { seed: self.conditions(index).seed, ..own });
        let mut first = None;
        for conditions in [own].into_iter().chain(others) {
            let trial = self.run_inspected(
                baseline,
                &finding.trial,
                conditions,
                Inspection::Agents,
                LOADING,
            )?;
            let Some(trial) = trial.filter(|trial| !trial.history.inputs().is_empty()) else {
                break;
            };
            let found = self.judge_repetition(baseline, finding, &trial);
            let found = found.filter(|found| is_same(found, finding));
            let arrival = found.as_ref().unwrap_or(&finding.diagnosis).arrival(&trial.history);
            let chosen = arrival.map(|arrival| AgentTrial {
                conditions,
                arrival,
                trial,
                has_failed: found.is_some(),
            });
            if chosen.as_ref().is_some_and(|chosen| chosen.has_failed) {
                return Ok(chosen);
            }
            first = first.or(chosen);
        }
        Ok(first)
    }

    /// An agent changes the timing, and the user may change the application. So these trials never
    /// change the finding.
    pub(super) fn debug(
        &self,
        debugger: &Debugger,
        baseline: Option<&Baseline>,
        finding: &Finding,
    ) -> Result<(), SearchError> {
        let warn = |text: &str| {
            if !(self.console.is_interrupted)() {
                (self.console.line)(&format!("warning: {text}"));
            }
            Ok(())
        };
        let Finding { diagnosis, trial, .. } = finding;
        let Some(own) = trial.observations.clock.conditions else { return warn(NO_CLOCK) };
        let Some(Arrival { instance, .. }) = diagnosis.arrival(&trial.history) else {
            return warn(NO_INPUT);
        };
        let runtimes = trial.observations.runtimes.get(instance.process());
        let runtime = runtimes.and_then(|known| known.first().copied());
        let Some((runtime, agent)) = runtime.zip(runtime.and_then(agent_of)) else {
            return warn(NO_AGENT);
        };
        let refusal = format!("{instance} does not accept a debugger; {}", agent.requirement);
        let Some(chosen) = self.run_with_agents(baseline, finding, own)? else {
            return warn(&refusal);
        };
        if !chosen.has_failed {
            warn(NOT_REPEATED)?;
        }
        let instructions = |port| self.instructions(finding, &chosen, &agent, port);
        debugger
            .listen(runtime, agent.usual_port, &instructions)
            .map_err(SearchError::DebugPort)?;
        let show_progress = |activity: &str| {
            debugger.take_messages().iter().for_each(|line| (self.console.line)(line));
            (self.console.progress)(activity);
        };
        let search =
            Search { console: &Console { progress: &show_progress, ..*self.console }, ..*self };
        let inspection = Inspection::Arrival { arrival: chosen.arrival, runtime };
        let result =
            search.run_inspected(baseline, trial, chosen.conditions, inspection, DEBUGGING);
        show_progress(DEBUGGING);
        let has_stopped = debugger.close();
        let debugged = result?.filter(|trial| !matches!(trial.end, End::Aborted(_)));
        match debugged.and_then(|debugged| self.judge_repetition(baseline, finding, &debugged)) {
            _ if !has_stopped => warn(&refusal),
            Some(found) if is_same(&found, finding) => {
                (self.console.line)(&format!("the same violation followed: {}", found.summary));
                Ok(())
            }
            Some(found) => warn(&format!(
                "another violation followed, which the debugger may have caused: {}",
                found.summary
            )),
            None => warn("no violation followed in the trial with the debugger"),
        }
    }
}
