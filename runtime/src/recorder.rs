//! Writes down what a machine is given and what it does (`--record`), on a thread of its own.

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
use crate::log::warn;

/// So many bytes may wait to be written. Then the machine waits, too: its disk is as slow.
const MOST_WAITING: usize = 32 << 20;
const PAUSE: Duration = Duration::from_millis(1);
/// What a step takes besides its records.
const STEP: usize = 256;

/// Steps are written so much later, together: to wake the thread for each would take the machine
/// longer than the step.
const LINGER: Duration = Duration::from_millis(5);
const BLOCK: usize = 64 << 10;

/// Takes the steps of one machine; the default one leaves them.
#[derive(Default)]
pub struct Recorder {
    /// None if nothing is recorded, or no longer.
    steps: Option<Sender<Taken>>,
    /// Their bytes.
    waiting: Arc<AtomicUsize>,
    /// What the machine works on.
    given: Option<(Now, Option<Input>)>,
    thread: Option<JoinHandle<()>>,
}

struct Taken {
    now: Now,
    input: Option<Input>,
    /// None: the machine has panicked.
    effects: Option<Vec<Effect>>,
    size: usize,
}

impl Recorder {
    /// Goes on in a file, or makes it.
    ///
    /// # Errors
    /// It cannot be written, or is something else.
    pub fn open(path: &Path, start: Start) -> Result<Recorder, String> {
        let at = |error| {
            let place = path.display();
            format!("{place}: cannot be written: {error}; name a file in a folder of yours")
        };
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path);
        let mut file = file.map_err(at)?;
        hold(&file, path)?;
        let end = end_of(&file).map_err(at)?;
        if end.is_none() && file.metadata().map_err(at)?.len() > 0 {
            let place = path.display();
            return Err(format!("{place}: is there, and is no recording: name another file"));
        }
        // What was cut off is of no use.
        file.set_len(end.unwrap_or(0)).map_err(at)?;
        file.seek(SeekFrom::End(0)).map_err(at)?;
        if end.is_none() {
            file.write_all(HEAD).map_err(at)?;
        }
        Ok(Recorder::to(path, file, start))
    }

    fn to(path: &Path, file: impl Write + Send + 'static, start: Start) -> Recorder {
        let ((steps, taken), waiting) = (channel(), Arc::<AtomicUsize>::default());
        let (path, left) = (path.to_owned(), Arc::clone(&waiting));
        let write = move || {
            if let Err(error) = write(file, start, &taken, &left) {
                let place = path.display();
                warn(format_args!("{place}: {error}: the recording ends here"));
            }
        };
        let thread = std::thread::Builder::new().name("recorder".into()).spawn(write);
        let thread = Some(thread.expect("the system gives a thread"));
        Recorder { steps: Some(steps), waiting, given: None, thread }
    }

    /// The machine is about to take an input, or to start.
    pub fn given(&mut self, now: Now, input: Option<&Input>) {
        if self.steps.is_some() {
            self.given = Some((now, input.cloned()));
        }
    }

    /// That is what came of it.
    pub fn did(&mut self, effects: &Effects) {
        if self.given.is_some() {
            let notes = |effect: &&Effect| !matches!(effect, Effect::Note(_));
            self.pass(Some(effects.as_slice().iter().filter(notes).cloned().collect()));
        }
    }

    fn pass(&mut self, effects: Option<Vec<Effect>>) {
        let (Some((now, input)), Some(steps)) = (self.given.take(), &self.steps) else { return };
        let appended = effects
            .iter()
            .flatten()
            .map(|effect| if let Effect::Append { batch, .. } = effect { batch.len() } else { 0 });
        let size = STEP + appended.sum::<usize>();
        let is_over = || self.thread.as_ref().is_none_or(JoinHandle::is_finished);
        while self.waiting.load(Ordering::Relaxed) > MOST_WAITING && !is_over() {
            sleep(PAUSE);
        }
        self.waiting.fetch_add(size, Ordering::Relaxed);
        if steps.send(Taken { now, input, effects, size }).is_err() {
            self.steps = None;
        }
    }
}

impl Drop for Recorder {
    /// Everything is in the file when the node has ended. If the machine has panicked, that ends
    /// with what it was given last.
    fn drop(&mut self) {
        self.pass(None);
        self.steps = None;
        self.thread.take().map(JoinHandle::join);
    }
}

/// Writes until nobody is left who could send a step.
fn write(
    mut file: impl Write,
    start: Start,
    steps: &Receiver<Taken>,
    waiting: &AtomicUsize,
) -> io::Result<()> {
    let mut writer = Writer::default();
    writer.start(&start);
    drop(start);
    let mut next = None;
    loop {
        while let Some(Taken { now, input, effects, size }) = next {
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
        let (release, setup) = (String::new(), Setup::Controller(Arc::new(setup)));
        Start { release, setup, seed: [0; 32], survived: Survived::default() }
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
        for _ in 0..=MOST_WAITING / STEP + 1 {
            recorder.given(Now::default(), Some(&Input::Wake));
            recorder.did(&Effects::new());
        }
        assert!(recorder.steps.is_none());
    }

    #[test]
    fn what_is_no_recording_stays_as_it_is() {
        let path = std::env::temp_dir().join(format!("seedlog-{}.rec", std::process::id()));
        std::fs::write(&path, "mine").expect("it is written");
        let error = Recorder::open(&path, start()).err().expect("it is refused");
        assert!(error.ends_with("is there, and is no recording: name another file"), "{error}");
        assert_eq!(std::fs::read(&path).expect("it is there"), b"mine");
        std::fs::remove_file(&path).expect("it is removed");
    }
}
