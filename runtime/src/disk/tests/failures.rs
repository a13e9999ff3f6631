//! Disk failures. Each fault is injected into the simulated disk and into real files. The process
//! must see the same errors, and have the same records after the disk is repaired.
#![expect(clippy::wildcard_enum_match_arm, reason = "the test process handles only disk inputs")]

#[path = "../../../tests/small_disk.rs"]
mod small_disk;

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::{PermissionsExt as _, chown, symlink};
use std::sync::Mutex;

use nix::unistd::{Uid, setfsuid};
use seedlog::ids::CallId;
use seedlog::machine::{Effect, FileKey, Machine};
use seedlog::op::{Op, Outcome};
use seedlog::record::{BatchHeader, batches, verify};
use seedlog::time::Duration;
use seedlog_sim::world::{self, PowerLoss, ProcessId, Seed, World, WorldConfig};
use tokio::runtime::{Builder as Threads, Runtime};
use tokio::task::JoinHandle;

use self::small_disk::mount_small;
use super::*;
use crate::disk::Disk;
use crate::mailbox::{Clock, NodeMessage};
use crate::metrics::Metrics;
use crate::node::{Network, Node, View};
use crate::status::Status;

/// Commands for the process. Any other call ID appends that many batches.
const FLUSH: CallId = CallId(100);
const SAVE: CallId = CallId(101);
const READ: CallId = CallId(102);

/// The size of the first batch of an append, so that a later batch can fit where it does not.
const LARGE: usize = 16 << 10;
/// The user ID of `nobody`. Root would bypass file permissions.
const NOBODY_UID: u32 = 65_534;
/// The file that fills the disk.
const FILLER: &str = "filler";
/// The offset of the batch to corrupt.
const CORRUPTED: Offset = Offset(5);

/// The errors that a process received, and the records that it kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Observed {
    errors: Vec<Input>,
    /// The offsets that are readable at the end.
    kept: Vec<i64>,
}

/// A process with one log. Like a broker, it halts when its disk fails.
#[derive(Clone)]
struct LogProcess {
    log: Log,
    observed: Arc<Mutex<Observed>>,
}

impl LogProcess {
    fn append(&mut self, now: Now, count: u64, out: &mut Effects) {
        for number in 0..count {
            let value = vec![7; if number == 0 { LARGE } else { 40 }];
            let mut batch = Builder::new();
            batch.append(Timestamp(900), Some(b"key"), Some(&value));
            self.log.append_as_leader(now, LeaderEpoch(1), &batch.build(), out).unwrap();
        }
    }

    fn load(&self, from: Offset, out: &mut Effects) {
        if from < self.log.end_offset() {
            out.push(Effect::Load { log: LOG, from, max_bytes: 1 << 20 });
        } else {
            done(READ, out);
        }
    }

    /// Each batch has one record.
    fn loaded(&self, batches: &[Bytes], out: &mut Effects) {
        let bases = batches.iter().map(|batch| BatchHeader::parse_torn(batch).unwrap().base_offset);
        let whole = bases.clone().zip(batches).filter(|(_, batch)| verify(batch).is_ok());
        self.observed.lock().unwrap().kept.extend(whole.map(|(base, _)| base.0));
        self.load(bases.last().expect("a load should return a batch").next(), out);
    }
}

fn done(call: CallId, out: &mut Effects) {
    out.push(Effect::Return { call, outcome: Outcome::Done });
}

impl Machine for LogProcess {
    fn step(&mut self, now: Now, input: Input, out: &mut Effects) {
        match input {
            Input::Call { call: FLUSH, .. } => {
                self.log.checkpoint(out);
                self.log.flush(out);
            }
            Input::Call { call: SAVE, .. } => {
                out.push(Effect::Save { file: FileKey::CleanShutdown, value: "1".into() });
            }
            Input::Call { call: READ, .. } => self.load(self.log.start_offset(), out),
            Input::Call { call, .. } => {
                self.append(now, call.0, out);
                done(call, out);
            }
            Input::Flushed { upto, .. } if upto == self.log.end_point() => done(FLUSH, out),
            Input::Saved { file: FileKey::CleanShutdown } => done(SAVE, out),
            Input::Loaded { batches, .. } => self.loaded(&batches, out),
            Input::Lost { .. } | Input::LostFile { .. } => {
                self.observed.lock().unwrap().errors.push(input);
                out.push(Effect::Halt);
            }
            _ => {}
        }
    }

    fn deadline(&self) -> Option<Instant> {
        None
    }
}

impl world::Node for LogProcess {
    type Config = Arc<Mutex<Observed>>;

    fn start(
        observed: &Self::Config,
        _: [u8; 32],
        now: Now,
        disk_state: Survived,
        out: &mut Effects,
    ) -> Self {
        let log = match &disk_state.logs[..] {
            [] => Log::create(LOG, name(), config(), out),
            [log] => Log::recover(LOG, log, &disk_state, config(), now, out),
            _ => panic!("expected at most one log"),
        };
        LogProcess { log, observed: Arc::clone(observed) }
    }
}

/// Runs the process on one kind of disk.
trait Bench {
    fn start(&mut self);
    /// Sends a command, and waits until it completes or the process halts.
    fn call(&mut self, call: CallId);
    /// Kills the process if it is running.
    fn kill(&mut self);
    fn repair(&mut self);
}

struct Simulated {
    world: World<LogProcess>,
    process: ProcessId,
}

impl Simulated {
    fn new(observed: &Arc<Mutex<Observed>>) -> Self {
        let mut world = World::new(Seed(1), WorldConfig::default());
        let process = world.add("keeper", Arc::clone(observed));
        Simulated { world, process }
    }

    fn fill(&mut self) {
        self.world.fill_disk(self.process, true);
    }

    fn fail(&mut self) {
        self.world.fail_disk(self.process, None);
    }

    fn tear_write(&mut self) {
        self.world.power_loss(self.process, PowerLoss::Torn, &mut ());
    }

    fn corrupt(&mut self) {
        assert!(self.world.rot(self.process, LOG, Some(CORRUPTED)));
    }
}

impl Bench for Simulated {
    fn start(&mut self) {
        self.world.start(self.process, &mut ());
    }

    fn call(&mut self, call: CallId) {
        self.world.call(self.process, call, Arc::new(Op::Flush));
        self.world.run_for(Duration::from_millis(50), &mut ());
    }

    fn kill(&mut self) {
        self.world.crash(self.process, &mut ());
    }

    fn repair(&mut self) {
        self.world.fill_disk(self.process, false);
    }
}

struct FileHarness<'a> {
    directory: &'a Directory,
    observed: Arc<Mutex<Observed>>,
    threads: Runtime,
    node: Option<Running>,
}

struct Running {
    mailbox: Mailbox,
    outcomes: mpsc::UnboundedReceiver<(CallId, Outcome)>,
    ends: JoinHandle<Disk>,
}

impl<'a> FileHarness<'a> {
    fn new(directory: &'a Directory, observed: &Arc<Mutex<Observed>>) -> Self {
        let threads = Threads::new_current_thread().enable_time().build().unwrap();
        FileHarness { directory, observed: Arc::clone(observed), threads, node: None }
    }
}

impl Bench for FileHarness<'_> {
    fn start(&mut self) {
        let (mailbox, inbox) = mpsc::unbounded_channel();
        let (outcome_tx, outcomes) = mpsc::unbounded_channel();
        let mut disk = Disk::Files(Box::new(Files::open(&self.directory.0).unwrap()));
        let disk_state = disk.recover(&mailbox).unwrap();
        let view = View {
            name: "keeper".to_owned(),
            status: |_| Status::ready(""),
            metrics: |_| Metrics::default(),
            credential: |_, _, _| None,
        };
        let network = Network::Process(Arc::default());
        let node = Node::new(mailbox.clone(), disk, network, Clock::start(), view, outcome_tx);
        let observed = Arc::clone(&self.observed);
        let start = move |now, out: &mut _| -> LogProcess {
            world::Node::start(&observed, [0; 32], now, disk_state, out)
        };
        let ends = self.threads.spawn(async { node.run(start, inbox).await.0 });
        self.node = Some(Running { mailbox, outcomes, ends });
    }

    fn call(&mut self, call: CallId) {
        let Running { mailbox, outcomes, .. } =
            self.node.as_mut().expect("the process should be running");
        let _ = mailbox.send(NodeMessage::Input(Input::Call { call, op: Arc::new(Op::Flush) }));
        self.threads.block_on(async {
            while outcomes.recv().await.is_some_and(|(completed, _)| completed != call) {}
        });
    }

    fn kill(&mut self) {
        if let Some(Running { mailbox, ends, .. }) = self.node.take() {
            let _ = mailbox.send(NodeMessage::Stop);
            drop(self.threads.block_on(ends).expect("no thread should panic"));
        }
    }

    fn repair(&mut self) {
        self.directory.allow(0o755);
        for dir in self.directory.both() {
            for file in fs::read_dir(dir).unwrap().map(|file| file.unwrap()) {
                if file.file_type().unwrap().is_symlink() || file.file_name() == FILLER {
                    fs::remove_file(file.path()).unwrap();
                }
            }
        }
    }
}

/// Fault injection.
impl Directory {
    /// Returns the data directory and the log directory.
    fn both(&self) -> [PathBuf; 2] {
        [self.0.clone(), self.0.join("orders-0")]
    }

    fn allow(&self, mode: u32) {
        for dir in self.both() {
            fs::set_permissions(dir, fs::Permissions::from_mode(mode)).unwrap();
        }
    }

    /// Redirects the next segment and the next small file to a device.
    fn redirect(&self, device: &str) {
        symlink(device, self.0.join("orders-0/00000000000000000007.log")).unwrap();
        symlink(device, self.0.join(".kafka_cleanshutdown.new")).unwrap();
    }

    fn fill(&self) {
        let error = fs::write(self.0.join(FILLER), vec![0; 1 << 20]).unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
    }

    fn tear_write(&self) {
        let log = fs::File::options().write(true).open(self.newest("log")).unwrap();
        log.set_len(log.metadata().unwrap().len() - 10).unwrap();
    }

    fn corrupt(&self) {
        let log = self.newest("log");
        let mut bytes = fs::read(&log).unwrap();
        let stored = Bytes::copy_from_slice(&bytes);
        let prefix = batches(&stored).map(|batch| batch.unwrap());
        let prefix = prefix.take_while(|(header, _)| header.base_offset <= CORRUPTED);
        let end: usize = prefix.map(|(_, batch)| batch.len()).sum();
        bytes[end - 10] ^= 4;
        fs::write(log, bytes).unwrap();
    }
}

/// Where the files are stored.
#[derive(Clone, Copy)]
enum Location {
    Anywhere,
    SmallDisk,
    /// A directory that is accessed as a user other than root.
    Unprivileged,
}

impl Location {
    /// Sets up the location for the calling thread. Returns the reason if that is not possible.
    fn enter(self, directory: &Directory) -> Result<(), String> {
        match self {
            Location::Anywhere => {}
            Location::SmallDisk => mount_small(&directory.0, "256k")?,
            Location::Unprivileged if Uid::effective().is_root() => {
                fs::create_dir(&directory.0).unwrap();
                chown(&directory.0, Some(NOBODY_UID), None).unwrap();
                setfsuid(NOBODY_UID.into());
            }
            Location::Unprivileged => {}
        }
        Ok(())
    }
}

struct Case {
    name: &'static str,
    location: Location,
    before: &'static [CallId],
    /// Whether the process is killed before the fault.
    is_killed: bool,
    simulated: fn(&mut Simulated),
    in_files: fn(&Directory),
    then: &'static [CallId],
    errors: Option<Input>,
    kept: &'static [i64],
}

/// Seven batches fill a segment, and four of them are flushed.
const DEFAULT_CASE: Case = Case {
    name: "nothing",
    location: Location::Anywhere,
    before: &[CallId(4), FLUSH, CallId(3)],
    is_killed: false,
    simulated: |_| {},
    in_files: |_| {},
    then: &[],
    errors: None,
    kept: &[0, 1, 2, 3, 4, 5, 6],
};
const LOST: Option<Input> = Some(Input::Lost { log: LOG });
const LOST_FILE: Option<Input> = Some(Input::LostFile { file: FileKey::CleanShutdown });

const FULL: Case = Case {
    name: "full",
    simulated: Simulated::fill,
    in_files: |directory| directory.redirect("/dev/full"),
    then: &[CallId(3)],
    errors: LOST,
    ..DEFAULT_CASE
};
/// Address 0 of a process is not mapped, so reads and writes there fail with EIO.
const BROKEN: Case = Case {
    name: "EIO",
    simulated: Simulated::fail,
    in_files: |directory| directory.redirect("/proc/self/mem"),
    ..FULL
};
const READ_ONLY: Case = Case {
    name: "read-only",
    location: Location::Unprivileged,
    in_files: |directory| directory.allow(0o555),
    ..FULL
};
const BIT_ROT: Case = Case {
    name: "a flipped bit",
    is_killed: true,
    simulated: Simulated::corrupt,
    in_files: Directory::corrupt,
    kept: &[0, 1, 2, 3, 4],
    ..DEFAULT_CASE
};

const CASES: &[Case] = &[
    FULL,
    Case { name: "full, for a small file", then: &[SAVE], errors: LOST_FILE, ..FULL },
    Case {
        name: "full, but for a small batch behind a large one",
        location: Location::SmallDisk,
        before: &[CallId(4), FLUSH, CallId(1)],
        in_files: Directory::fill,
        then: &[CallId(2)],
        kept: &[0, 1, 2, 3, 4],
        ..FULL
    },
    BROKEN,
    Case { name: "EIO, for a small file", then: &[SAVE], errors: LOST_FILE, ..BROKEN },
    Case {
        name: "no flush",
        // `/dev/null` accepts writes but fails `fsync`.
        in_files: |directory| directory.redirect("/dev/null"),
        then: &[CallId(3), FLUSH],
        ..BROKEN
    },
    READ_ONLY,
    Case { name: "read-only, for a small file", then: &[SAVE], errors: LOST_FILE, ..READ_ONLY },
    Case {
        name: "a torn tail",
        before: &[CallId(4), FLUSH, CallId(1)],
        is_killed: true,
        simulated: Simulated::tear_write,
        in_files: Directory::tear_write,
        kept: &[0, 1, 2, 3],
        ..DEFAULT_CASE
    },
    BIT_ROT,
    Case {
        // Recovery does not validate flushed batches, so the later ones are kept.
        name: "a flipped bit in what was flushed",
        before: &[CallId(7), FLUSH, SAVE],
        kept: &[0, 1, 2, 3, 4, 6],
        ..BIT_ROT
    },
    Case {
        name: "no index",
        is_killed: true,
        in_files: |directory| fs::remove_file(directory.newest("batches")).unwrap(),
        ..DEFAULT_CASE
    },
];

impl Case {
    fn check<B: Bench>(&self, mut bench: B, fault: impl Fn(&mut B), observed: &Mutex<Observed>) {
        bench.start();
        self.before.iter().for_each(|call| bench.call(*call));
        if self.is_killed {
            bench.kill();
        }
        fault(&mut bench);
        self.then.iter().for_each(|call| bench.call(*call));
        bench.kill();
        bench.repair();
        bench.start();
        bench.call(READ);
        bench.kill();
        let expected =
            Observed { errors: self.errors.iter().cloned().collect(), kept: self.kept.to_vec() };
        assert_eq!(*observed.lock().unwrap(), expected, "{}", self.name);
    }
}

#[test]
fn disk_faults_behave_the_same_in_files_and_in_the_simulator() {
    for case in CASES {
        let observed = Arc::default();
        case.check(Simulated::new(&observed), case.simulated, &observed);
        let observed = Arc::default();
        let directory = Directory::new();
        let in_files = || {
            if let Err(reason) = case.location.enter(&directory) {
                // Write directly to stderr, because the test harness captures `eprintln!`.
                let _ = writeln!(std::io::stderr(), "skipped: {}: {reason}", case.name);
                return;
            }
            let bench = FileHarness::new(&directory, &observed);
            case.check(bench, |bench| (case.in_files)(bench.directory), &observed);
        };
        // The mount and the user ID apply only to this thread.
        std::thread::scope(|scope| scope.spawn(in_files).join().unwrap());
    }
}

/// These faults exist only with real files. The simulator can always read and delete its data.
#[test]
fn read_and_delete_errors_are_reported_as_disk_failures() {
    let directory = Directory::new();
    let (mailbox, mut inbox) = mpsc::unbounded_channel();
    let mut files = Files::open(&directory.0).unwrap();
    let disk_state = files.recover(&mailbox).unwrap();
    let mut out = Effects::new();
    let mut process_under_test: LogProcess =
        world::Node::start(&Arc::default(), [0; 32], now(), disk_state, &mut out);
    process_under_test.append(now(), 1, &mut out);
    out.drain().for_each(|effect| assert_eq!(files.execute(effect).unwrap_or_default(), None));
    let from = Offset::ZERO;
    let to = process_under_test.log.end_offset();
    let range =
        LogRange { log: LOG, from, to, bytes: process_under_test.log.size().try_into().unwrap() };
    assert_eq!(files.read(range).len(), 1);
    let log = fs::File::options().write(true).open(directory.newest("log")).unwrap();
    log.set_len(100).unwrap();
    assert!(files.read(range).is_empty());
    // The disk worker may have reported a saved checkpoint first.
    let mut messages = std::iter::from_fn(|| inbox.try_recv().ok());
    assert!(
        messages.any(|message| matches!(message, NodeMessage::Input(Input::Lost { log: LOG })))
    );
    let load = Effect::Load { log: LOG, from, max_bytes: 1 };
    assert_eq!(files.execute(load), Ok(LOST));
    fs::create_dir(directory.0.join(".kafka_cleanshutdown")).unwrap();
    let delete = Effect::Delete { file: FileKey::CleanShutdown };
    assert_eq!(files.execute(delete), Ok(LOST_FILE));
}

/// On a full disk, creating a file can succeed although writing to it fails.
#[test]
fn a_partly_created_log_directory_is_reused() {
    let observed = Arc::default();
    let directory = Directory::new();
    let log = directory.0.join("orders-0");
    fs::create_dir_all(&log).unwrap();
    fs::File::create(log.join("partition.metadata")).unwrap();
    let mut bench = FileHarness::new(&directory, &observed);
    bench.start();
    bench.call(CallId(2));
    bench.kill();
    bench.start();
    bench.call(READ);
    assert_eq!(observed.lock().unwrap().kept, [0, 1]);
}

#[test]
fn a_start_names_the_file_that_it_cannot_read() {
    let directory = Directory::new();
    let mut files = Files::open(&directory.0).unwrap();
    symlink("/proc/self/mem", directory.0.join("meta.properties")).unwrap();
    let (mailbox, _) = mpsc::unbounded_channel();
    let error = files.recover(&mailbox).unwrap_err();
    assert!(error.to_string().contains("meta.properties: Input/output error"), "{error}");
}
