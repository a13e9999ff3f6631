//! The cause `signal-not-forwarded`.

use super::{Definition, Hooks};
use crate::history::{Event, EventKind};
use crate::trial::StoppedContainer;

pub const DEFINITION: Definition = Definition {
    text: "PID 1 does not pass the stop signal on, so the application is killed without its \
        shutdown",
    fix: "make the application PID 1: write CMD and ENTRYPOINT as JSON arrays, and start it with \
        `exec` in a script",
    seen: "PID 1 had children and outlasted the grace period, or the stop signal ended the shell \
        around the application. With that signal for the children, the same faults did no harm.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// Describes an event that suggests this cause. Only reruns can confirm it.
pub fn suggested_by(container: &StoppedContainer, event: &Event) -> Option<String> {
    let instance = &event.instance;
    if matches!(event.kind, EventKind::Exited(_)) {
        let shell = container.shell.as_ref()?;
        return Some(format!(
            "the stop signal had ended `{shell}`, and with it the container of {instance}; with \
             that signal only for the children of `{shell}`, the reruns passed"
        ));
    }
    let parent = container.parent.as_ref()?;
    (event.kind == EventKind::ShutdownTimedOut).then(|| {
        format!(
            "only `{parent}`, PID 1 of {instance}, had got the stop signal; with that signal for \
             its children, the reruns passed"
        )
    })
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{CommitBeforeAck, SignalNotForwarded};
    use crate::diagnosis::causes::tests::{Example, in_container};

    pub const EXAMPLES: &[Example] = &[
        Example::Other(SignalNotForwarded, || {
            in_container(SignalNotForwarded, |container| container.shell = Some("sh".into()))
        }),
        Example::Other(CommitBeforeAck, || in_container(SignalNotForwarded, |_| {})),
    ];
}
