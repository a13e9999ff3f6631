//! Runs the trial of a finding again for the user's debugger.

use seedlog_sim_judge::trial::Runtime;

use crate::baseline::Baseline;
use crate::debugger::Debugger;
use crate::diagnosis::{Arrival, Diagnosis};
use crate::fault_free;
use crate::inputs::token;
use crate::report::printable;
use crate::search::{Console, Finding, Search, SearchError, lock};
use crate::spec::Inspection;
use crate::trial::{End, Finished};

const DEBUGGING: &str = "running the trial for the debugger";
const MAX_INPUT_LENGTH: usize = 2_000;
const NO_AGENT: &str = "--debug works with the JVM, Python and Node.js, which this instance does \
    not run; Delve and gdb need ptrace, so they can attach only with --clock real and \
    SEEDLOG_TRACE=0, where time passes at a breakpoint";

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

impl Search<'_> {
    fn instructions(
        &self,
        arrival: &Arrival,
        trial: &Finished,
        agent: &Agent,
        port: u16,
    ) -> Vec<String> {
        let Arrival { input, instance, .. } = arrival;
        let origin = &trial.history.inputs()[*input].partition.topic;
        let text = self.context.inputs.text(*input);
        let value = printable(self.context.test, &text, MAX_INPUT_LENGTH);
        vec![
            format!(
                "stopped: shortly before input {} of {origin} reaches {instance}",
                token(*input)
            ),
            format!("input:   {value}"),
            format!("attach:  {}", agent.attach.replace("{port}", &port.to_string())),
            "next:    set your breakpoints, and then press Enter here; other inputs may come first"
                .into(),
        ]
    }

    /// Returns the violation of the debugged trial.
    fn judge_debugged(
        &self,
        baseline: Option<&Baseline>,
        old: &Finished,
        new: Finished,
    ) -> Option<Diagnosis> {
        if let Some(baseline) = baseline.filter(|_| !old.rounds.is_empty()) {
            return self.suspects_in(baseline, &new).into_iter().next().map(|it| it.diagnosis);
        }
        let mut runs = lock(&self.monitor.normal_runs).clone();
        runs.retain(|run| run.id != old.id);
        let id = new.id;
        runs.insert(0, new);
        let failure = fault_free::find(&runs, &self.context.test.judged_scope())?;
        failure.runs.iter().any(|run| run.id == id).then_some(failure.diagnosis)
    }

    /// The user may change the application in that trial, so its result replaces no finding.
    pub(super) fn debug(
        &self,
        debugger: &Debugger,
        baseline: Option<&Baseline>,
        finding: &mut Finding,
    ) -> Result<(), SearchError> {
        let warn = |text: &str| (self.console.line)(&format!("warning: {text}"));
        let Finding { diagnosis, trial, reruns, .. } = finding;
        if !trial.history.clock.is_simulated() {
            warn("--debug needs the simulated clock, which this test could not use");
            return Ok(());
        }
        let Some(arrival) = diagnosis.arrival(&trial.history) else {
            warn(
                "no instance got an input in the failing trial, so --debug has no moment to stop at",
            );
            return Ok(());
        };
        let runtimes = trial.observations.runtimes.get(arrival.instance.process());
        let runtime = runtimes.and_then(|known| known.first().copied());
        let Some((runtime, agent)) = runtime.zip(runtime.and_then(agent_of)) else {
            warn(NO_AGENT);
            return Ok(());
        };
        let instructions = |port| self.instructions(&arrival, trial, &agent, port);
        debugger
            .listen(runtime, agent.usual_port, &instructions)
            .map_err(SearchError::DebugPort)?;
        let show_progress = |activity: &str| {
            debugger.take_messages().iter().for_each(|line| (self.console.line)(line));
            (self.console.progress)(activity);
        };
        let search =
            Search { console: &Console { progress: &show_progress, ..*self.console }, ..*self };
        let inspection = Inspection::Arrival { arrival: arrival.clone(), runtime };
        let result = search.run_inspected(baseline, trial, inspection, DEBUGGING);
        show_progress(DEBUGGING);
        let has_stopped = debugger.close();
        let debugged = result?.filter(|trial| !matches!(trial.end, End::Aborted(_)));
        if (self.console.is_interrupted)() {
            return Ok(());
        } else if !has_stopped {
            warn(&format!(
                "{} does not accept a debugger; {}",
                arrival.instance, agent.requirement
            ));
            return Ok(());
        }
        reruns.count += 1;
        match debugged.and_then(|debugged| self.judge_debugged(baseline, trial, debugged)) {
            Some(found) => {
                reruns.reproduced += usize::from(found.violation == diagnosis.violation);
                (self.console.line)(&format!("with the debugger, {}", found.summary));
            }
            None => warn(
                "the trial with the debugger had no violation; the report is that of the one before",
            ),
        }
        Ok(())
    }
}
