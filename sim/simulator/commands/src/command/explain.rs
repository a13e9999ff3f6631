//! `sim explain`.

use seedlog_recording::Origin;

use super::cli::{ExplainArgs, Seeds};
use super::error::{CommandError, RecordingError};
use super::held;
use super::output::{CommandReport, Output};
use super::progress::{INTERRUPTED, catch_ctrl_c, is_interrupted};
use super::shrink::{self, word};
use crate::analysis::explain::{LINES, Options, explain, page};
use crate::analysis::shrink::Effort;
use crate::run::shell_word;

/// The default number of seeds on which a fix is tested.
const SEEDS: u64 = 40;

/// Explains why a run fails, or what happened in a run that holds.
pub fn command(args: &ExplainArgs) -> Result<u8, CommandError> {
    if Origin::of(&args.selector.scenario) == Some(Origin::Serve) {
        let file = args.selector.scenario.display().to_string();
        return Err(RecordingError::ExplainOfServed { file }.into());
    }
    let output = Output { html: args.html.as_deref(), ..Output::default() };
    output.check(&[&args.selector.scenario])?;
    let whole = shrink::load_or_record(&args.selector)?;
    catch_ctrl_c();
    let explained = explain(
        &whole,
        &Options {
            effort: Effort::new(args.jobs, args.budget),
            shrinks: !args.no_shrink,
            has_page: args.html.is_some(),
            fixes: Some((args.seeds.map_or(0..SEEDS, |it| it.first..it.end), args.budget)),
            lines: LINES,
            budget_option: "--budget",
        },
    )?;
    let command = |path| format!("{} --html {}", command_of(args), word(path));
    let page = output.html.map(|path| page(&explained, &command(path)));
    let text = explained.print() + &held::next_steps(&explained.report, whole.scenario()?.as_ref());
    let report = CommandReport::new(explained.report.verdict, text, serde_json::Value::Null);
    let exit_code = output.write(CommandReport { page, ..report })?;
    Ok(if is_interrupted() { INTERRUPTED } else { exit_code })
}

/// Returns the command that reproduces this explanation.
fn command_of(args: &ExplainArgs) -> String {
    let mut line = format!("sim explain {}", word(&args.selector.scenario));
    line.extend(args.selector.seed.map(|seed| format!(" --seed {seed}")));
    line.extend(args.selector.set.iter().map(|set| format!(" --set {}", shell_word(set))));
    line.extend(args.seeds.map(|Seeds { first, end }| format!(" --seeds {first}..{end}")));
    line + if args.no_shrink { " --no-shrink" } else { "" }
}
