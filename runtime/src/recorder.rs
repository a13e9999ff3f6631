//! Records the inputs and effects of a state machine (`--record`), on a separate thread.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{JoinHandle, sleep};
use std::time::Duration;

use seedlog::machine::{Effect, Effects, Input};
use seedlog::time::Now;
use seedlog_recording::{HEAD, Start, Writer, end_of};

use crate::disk::hold;
use crate::error::StorageError;
use crate::log::warn;

/// The maximum number of queued bytes. Beyond it, the machine blocks until the writer catches up.
const MAX_QUEUED_BYTES: usize = 32 << 20;
const PAUSE: Duration = Duration::from_millis(1);
/// The estimated size of a step, excluding its records.
const STEP: usize = 256;

/// How long the writer collects steps. Waking it for each step would cost more than the step.
const LINGER: Duration = Duration::from_millis(5);
const BLOCK: usize = 64 << 10;

/// Records the steps of one machine. The default value records nothing.
#[derive(Default)]
pub struct Recorder {
    /// `None` if recording is disabled or has failed.
    steps: Option<Sender<QueuedStep>>,
    /// The number of queued bytes.
    waiting: Arc<AtomicUsize>,
    /// The time and input of the step in progress.
    given: Option<(Now, Option<Input>)>,
    thread: Option<JoinHandle<()>>,
}

struct QueuedStep {
    now: Now,
    input: Option<Input>,
    /// `None` if the machine panicked.
    effects: Option<Vec<Effect>>,
    size: usize,
}

impl Recorder {
    /// Opens a recording for appending, or creates it.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written or is not a recording.
    pub fn open(path: &Path, start: Start) -> Result<Recorder, StorageError> {
        let at = |error| StorageError::UnwritableRecording { path: path.into(), source: error };
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path);
        let mut file = file.map_err(at)?;
        hold(&file, path)?;
        let end = end_of(&file).map_err(at)?;
        if end.is_none() && file.metadata().map_err(at)?.len() > 0 {
            return Err(StorageError::NotARecording { path: path.into() });
        }
        // Drop an incomplete last block.
        file.set_len(end.unwrap_or(0)).map_err(at)?;
        file.seek(SeekFrom::End(0)).map_err(at)?;
        if end.is_none() {
            file.write_all(HEAD).map_err(at)?;
        }
        Ok(Recorder::to(path, file, start))
    }

    fn to(path: &Path, file: impl Write + Send + 'static, start: Start) -> Recorder {
        let (steps, taken) = channel();
        let waiting = Arc::<AtomicUsize>::default();
        let path = path.to_owned();
        let left = Arc::clone(&waiting);
        let write = move || {
            if let Err(error) = write(file, start, &taken, &left) {
                let file_name = path.display();
                warn(format_args!("{file_name}: {error}; recording has stopped"));
            }
        };
        let thread = std::thread::Builder::new().name("recorder".into()).spawn(write);
        let thread = Some(thread.expect("spawning a thread should succeed"));
        Recorder { steps: Some(steps), waiting, given: None, thread }
    }

    /// Records the input of the next step, or `None` for the start.
    pub fn given(&mut self, now: Now, input: Option<&Input>) {
        if self.steps.is_some() {
            self.given = Some((now, input.cloned()));
        }
    }

    /// Records the effects of the current step.
    pub fn record_effects(&mut self, effects: &Effects) {
        if self.given.is_some() {
            let notes = |effect: &&Effect| !matches!(effect, Effect::Note(_));
            self.pass(Some(effects.as_slice().iter().filter(notes).cloned().collect()));
        }
    }

    fn pass(&mut self, effects: Option<Vec<Effect>>) {
        let Some((now, input)) = self.given.take() else { return };
        let Some(steps) = &self.steps else { return };
        let appended = effects
            .iter()
            .flatten()
            .map(|effect| if let Effect::Append { batch, .. } = effect { batch.len() } else { 0 });
        let size = STEP + appended.sum::<usize>();
        let is_done = || self.thread.as_ref().is_none_or(JoinHandle::is_finished);
        while self.waiting.load(Ordering::Relaxed) > MAX_QUEUED_BYTES && !is_done() {
            sleep(PAUSE);
        }
        self.waiting.fetch_add(size, Ordering::Relaxed);
        if steps.send(QueuedStep { now, input, effects, size }).is_err() {
            self.steps = None;
        }
    }
}

impl Drop for Recorder {
    /// Writes all queued steps. After a panic, the last entry is the input that caused it.
    fn drop(&mut self) {
        self.pass(None);
        self.steps = None;
        self.thread.take().map(JoinHandle::join);
    }
}

/// Writes steps until the channel closes.
fn write(
    mut file: impl Write,
    start: Start,
    steps: &Receiver<QueuedStep>,
    waiting: &AtomicUsize,
) -> io::Result<()> {
    let mut writer = Writer::default();
    writer.start(&start);
    drop(start);
    let mut next = None;
    loop {
        while let Some(QueuedStep { now, input, effects, size }) = next {
            writer.step(now, &input, effects.as_deref());
            waiting.fetch_sub(size, Ordering::Relaxed);
            next = if writer.size() < BLOCK { steps.try_recv().ok() } else { None };
        }
        writer.end(|block| file.write_all(block))?;
        next = steps.try_recv().ok();
        if next.is_none() {
            let Ok(first) = steps.recv() else { return Ok(()) };
            next = Some(first);
            sleep(LINGER);
        }
    }
}

#[cfg(test)]
mod tests {
    use seedlog::config::{ControllerConfig, QuorumConfig, ServerConfig};
    use seedlog::controller::ControllerSetup;
    use seedlog::defect::Defects;
    use seedlog::ids::{Endpoint, Listeners, NodeId};
    use seedlog::machine::Survived;
    use seedlog_recording::Setup;

    use super::*;

    fn start() -> Start {
        let server = ServerConfig {
            node: NodeId(4),
            cluster_id: "seedlog".into(),
            endpoint: Endpoint { host: "here".into(), port: 1 },
            listeners: Listeners::default(),
            rack: None,
            voters: Arc::new([]),
            quorum: QuorumConfig::default(),
            defects: Defects::NONE,
        };
        let controller = ControllerConfig::default();
        let setup = ControllerSetup { server, controller, with_brokers: false };
        let setup = Setup::Controller(Arc::new(setup));
        Start { release: String::new(), setup, seed: [0; 32], survived: Survived::default() }
    }

    struct Full;

    impl Write for Full {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(io::ErrorKind::StorageFull.into())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_full_disk_ends_the_recording_and_not_the_machine() {
        let mut recorder = Recorder::to(Path::new("full.rec"), Full, start());
        for _ in 0..=MAX_QUEUED_BYTES / STEP + 1 {
            recorder.given(Now::default(), Some(&Input::Wake));
            recorder.record_effects(&Effects::new());
        }
        assert!(recorder.steps.is_none());
    }

    #[test]
    fn a_file_that_is_not_a_recording_is_left_unchanged() {
        let path = std::env::temp_dir().join(format!("seedlog-{}.rec", std::process::id()));
        std::fs::write(&path, "mine").expect("the write should succeed");
        let error = Recorder::open(&path, start()).err().expect("it should be rejected");
        assert!(
            error.to_string().ends_with("is not a recording; pass another path to --record"),
            "{error}"
        );
        assert_eq!(std::fs::read(&path).expect("it should exist"), b"mine");
        std::fs::remove_file(&path).expect("the file should be removed");
    }
}
