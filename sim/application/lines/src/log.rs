//! Reads the log that the probes of one process write.
//!
//! Each entry is one line, whose fields are separated by tabs. Times are milliseconds since 1970.
//!
//! | Entry | Meaning |
//! |---|---|
//! | `lines`, `3,4,7`, path | These lines have probes. |
//! | `branches`, `4`, path | The branches that begin in these lines have probes. |
//! | `line` or `branch`, `4`, time, path | That probe has run for the first time. |
//! | `unreadable`, path | The file runs without probes. |
//! | `old-java`, version | The JVM cannot run the agent. |

use seedlog::time::Instant;
use seedlog_judge::lines::{FileLines, FirstRun, Lines, Probes, Unrecorded};

fn probes_of<'a>(lines: &'a mut Lines, kind: &str, path: &str) -> &'a mut Probes {
    let FileLines { lines, branches } = lines.files.entry(path.into()).or_default();
    if kind.starts_with("line") { lines } else { branches }
}

/// Adds the entries of a log. `time_of` converts its times to those of the trial.
pub fn read(lines: &mut Lines, log: &str, time_of: &dyn Fn(u64) -> Instant) {
    // A process may have been killed in the middle of its last entry.
    let complete = log.rsplit_once('\n').unwrap_or_default().0;
    for (order, entry) in complete.lines().enumerate() {
        match Vec::from_iter(entry.split('\t'))[..] {
            [kind @ ("lines" | "branches"), numbers, path] => {
                let probes = probes_of(lines, kind, path);
                numbers.split(',').flat_map(str::parse).for_each(|line| probes.add(line, None));
            }
            [kind @ ("line" | "branch"), line, time, path] => {
                if let (Ok(line), Ok(time)) = (line.parse(), time.parse()) {
                    let run = FirstRun { at: time_of(time), order };
                    probes_of(lines, kind, path).add(line, Some(run));
                }
            }
            ["unreadable", file] => {
                lines.unrecorded.insert(Unrecorded::Unreadable { file: file.into() });
            }
            ["old-java", version] => {
                lines.unrecorded.insert(Unrecorded::OldJava { version: version.into() });
            }
            _ => {}
        }
    }
}
