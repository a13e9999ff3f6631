//! Finds the thread that waits for a request, in a dump that was taken while it had no response.
//!
//! A thread counts only if its frames, or else the statement at which it waits, show a client for
//! that kind of request. If several places remain, none is named.

use seedlog_judge::trial::{Finished, RequestDump};
use serde::{Deserialize, Serialize};
use tracing::debug;

use super::threads::{CURRENT_THREAD, GOROUTINE, Stack, TASK};
use super::{Excerpt, Place, places_in};
use crate::call::{Operation, Protocol};
use crate::diagnosis::{RequestType, SentRequest, Software, recognize};
use crate::history::Signature;
use crate::text::contains_any;

/// All these lists have parts of frames and statements, in lower case.
const KAFKA_CLIENTS: &str = "kafka sarama franz-go quixstreams faust";
const COMMIT_FRAMES: &str = "commit sendoffsets send_offsets";
const SEND_FRAMES: &str = "produce flush (*writer)";
const HTTP_FRAMES: &str = "http/client.py httpcore aiohttp/client http.(*client) httpclient \
    httpurlconnection okhttp hc.client5 apache.http undici _http_client node:http axios fetch";
/// A thread with one of these waits for a message, or has let a pool send the request of another.
const OTHER_WORK: &str = "notif pubsub release";
/// Python shows nothing of a function in C. A thread that ends at one of these commits no offsets.
const PYTHON_WAITS: &str = "poll consume( sleep( flush( execute threading.py queue.py selectors.py \
    socket.py ssl.py waiting.py";
/// The path of a library's file begins after one of these.
const LIBRARY_DIRECTORIES: [&str; 4] = ["/node_modules/", "-packages/", "/pkg/mod/", "/vendor/"];
const MAX_CALLERS: usize = 2;
const MAX_STACK_LINES: usize = 60;
/// The log may have lost the start of a longer dump.
const MAX_DUMP_LINES: usize = 1_900;

/// Returns the frames of the clients that can send a call.
fn client_frames(operation: &Operation) -> Option<&'static str> {
    Some(match operation.product().map(|product| product.name) {
        Some("PostgreSQL") => "psycopg asyncpg pg8000 pgx /pg/ /pg-pool/ lib/pq postgres",
        Some("MySQL") => "mysql mariadb",
        Some("MongoDB") => "mongo",
        Some("Redis") => "redis jedis lettuce valkey",
        Some("S3") => HTTP_FRAMES,
        None if operation.protocol == Protocol::Http => HTTP_FRAMES,
        Some(_) | None => return None,
    })
}

/// Returns a frame in lower case, and without the directories that the user has named.
fn simplified(frame: &str) -> String {
    let frame = frame.replace("file://", "").to_lowercase();
    let is_start = |at: &usize| frame[..*at].ends_with([' ', '"', '(']);
    let Some(start) = frame.match_indices('/').map(|(at, _)| at).find(is_start) else {
        return frame;
    };
    let (function, path) = frame.split_at(start);
    let in_library =
        LIBRARY_DIRECTORIES.iter().filter_map(|name| Some(path.rfind(name)? + name.len() - 1));
    // In the standard library, the directory of a file is its package.
    let parent = path.rmatch_indices('/').nth(1).map_or(0, |(at, _)| at);
    format!("{function}{}", &path[in_library.max().unwrap_or(parent)..])
}

/// A library that sends a request in its own thread.
struct Library {
    /// A part of a frame, as it is printed.
    frame: &'static str,
    text: &'static str,
}

const COMMITTERS: [Library; 6] = [
    Library {
        frame: "KafkaMessageListenerContainer",
        text: "Spring's listener container commits the offset once your listener has returned \
               or acknowledged (spring.kafka.listener.ack-mode)",
    },
    Library {
        frame: "org.apache.kafka.streams.",
        text: "Kafka Streams commits the offset (processing.guarantee, commit.interval.ms)",
    },
    Library {
        frame: "org.apache.kafka.connect.",
        text: "Kafka Connect commits the offset (offset.flush.interval.ms)",
    },
    Library {
        frame: "sarama.(*offsetManager)",
        text: "Sarama commits the highest offset that MarkMessage has got, because of \
               Consumer.Offsets.AutoCommit",
    },
    Library {
        frame: "kgo.(*groupConsumer).loopCommit",
        text: "franz-go commits the offset in the background, unless you set \
               kgo.DisableAutoCommit()",
    },
    Library {
        frame: "kafka-go.(*Reader).commitLoopInterval",
        text: "kafka-go commits the offset in the background, because of CommitInterval",
    },
];
const HIBERNATE_FLUSH: &str = "org.hibernate.engine.spi.ActionQueue";

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum Origin {
    /// The innermost frame of the project, and the next ones.
    Project { place: Place, callers: Vec<Place> },
    /// A sentence that names the library and its setting.
    Library(String),
}

/// The code that has sent a request.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Sender {
    pub request: SentRequest,
    pub origin: Origin,
    /// The thread as its runtime has printed it.
    pub stack: Vec<String>,
}

/// A stack, divided at the innermost frame of the project.
struct Thread<'a> {
    stack: Stack<'a>,
    /// The frames that the project has called, or else all, in lower case.
    inner: Vec<String>,
    places: Vec<Place>,
    /// The source at the first place, in lower case.
    statement: String,
}

impl<'a> Thread<'a> {
    fn new(
        stack: Stack<'a>,
        trial: &Finished,
        excerpt: &dyn Fn(&Place) -> Option<Excerpt>,
    ) -> Thread<'a> {
        let lines = &stack.lines;
        let own = lines.iter().position(|line| !places_in(trial, line).is_empty());
        // In Go, the line before a file has its function.
        let function_lines = usize::from(stack.header.message.starts_with(GOROUTINE));
        let inner = &lines[..own.map_or(lines.len(), |own| own.saturating_sub(function_lines))];
        let mut places = places_in(trial, &lines.join("\n"));
        places.dedup();
        let statement = places.first().and_then(excerpt).map(|source| source.statement().concat());
        Thread {
            inner: inner.iter().map(|line| simplified(line)).collect(),
            statement: statement.unwrap_or_default().to_lowercase(),
            places,
            stack,
        }
    }

    fn has_frame(&self, parts: &str) -> bool {
        self.inner.iter().any(|frame| contains_any(frame, parts))
    }

    fn has_kafka_frame(&self, parts: &str) -> bool {
        let mut frames = self.inner.iter();
        frames.any(|frame| contains_any(frame, KAFKA_CLIENTS) && contains_any(frame, parts))
    }

    /// A Kafka client also has functions such as `fetch`.
    fn has_client_frame(&self, parts: &str) -> bool {
        let mut frames = self.inner.iter();
        frames.any(|frame| contains_any(frame, parts) && !contains_any(frame, KAFKA_CLIENTS))
    }

    /// Python shows no frames of a client that is written in C.
    fn is_in_native_call(&self, parts: &str) -> bool {
        self.inner.is_empty() && contains_any(&self.statement, parts)
    }

    fn waits_for(&self, kind: &RequestType) -> bool {
        let statement = &self.statement;
        match kind {
            RequestType::Commit => {
                self.has_kafka_frame(COMMIT_FRAMES)
                    || self.is_in_native_call("send_offsets_to_transaction(")
                    // Without that argument, it may be the commit of a database.
                    || (self.is_in_native_call("commit(") && statement.contains("async"))
            }
            RequestType::Send(_) => {
                self.has_kafka_frame(SEND_FRAMES)
                    || self.is_in_native_call("flush( commit_transaction(")
                    || (statement.contains(".send(") && contains_any(statement, ".get( .join("))
            }
            RequestType::Call(_) if self.has_frame(OTHER_WORK) => false,
            RequestType::Call(operation) => {
                let is_sql =
                    operation.product().is_some_and(|product| product.name.ends_with("SQL"));
                client_frames(operation).is_some_and(|parts| self.has_client_frame(parts))
                    || (is_sql && self.is_in_native_call("execute"))
            }
        }
    }

    /// Returns whether it evidently does something else than commit offsets.
    fn is_elsewhere(&self) -> bool {
        let innermost = self.inner.first().unwrap_or(&self.statement);
        let is_python = self.stack.header.message.to_lowercase().contains("thread 0x");
        !contains_any(&self.statement, "commit close( stop(")
            && (!is_python || contains_any(innermost, PYTHON_WAITS))
    }

    fn is_sender(&self, id: u32) -> bool {
        let header = &self.stack.header.message;
        let names = [format!(" nid={id:#x} "), format!(" nid={id} ")];
        header.starts_with(CURRENT_THREAD) || names.iter().any(|name| header.contains(name))
    }

    fn runs(&self, frame: &str) -> bool {
        self.stack.lines.iter().any(|line| line.contains(frame))
    }

    fn origin(&self, kind: &RequestType) -> Option<Origin> {
        if let [place, callers @ ..] = &self.places[..] {
            let callers = callers.iter().take(MAX_CALLERS).cloned().collect();
            return Some(Origin::Project { place: place.clone(), callers });
        }
        let text = match kind {
            RequestType::Commit => {
                COMMITTERS.iter().find(|library| self.runs(library.frame))?.text.into()
            }
            RequestType::Call(operation) if self.runs(HIBERNATE_FLUSH) => {
                format!("Hibernate sends {operation} at the commit, after your method has returned")
            }
            RequestType::Call(_) | RequestType::Send(_) => return None,
        };
        Some(Origin::Library(text))
    }

    fn to_sender(&self, request: &SentRequest) -> Option<Sender> {
        let lines =
            [&*self.stack.header.message].into_iter().chain(self.stack.lines.iter().copied());
        Some(Sender {
            request: request.clone(),
            origin: self.origin(&request.kind)?,
            stack: lines.take(MAX_STACK_LINES).map(String::from).collect(),
        })
    }
}

/// Says why a client commits while no thread waits for that. A framework may commit from a task of
/// its own, so the settings of its client explain nothing.
pub(super) fn background_commit(signature: &Signature) -> Option<String> {
    let software = recognize(signature);
    let is_java = signature.libraries.contains_key("apache-kafka-java");
    let reason = if software == Software::Librdkafka {
        "librdkafka does that because of enable.auto.commit, or after an asynchronous commit()"
    } else if software == Software::KafkaJs {
        "KafkaJS does that because of autoCommit"
    } else if software == Software::Aiokafka {
        "aiokafka does that because of enable_auto_commit"
    } else if is_java && software == Software::Other {
        "the Java client does that because of enable.auto.commit, or after commitAsync()"
    } else {
        return None;
    };
    Some(format!("the offset is committed in the background; {reason}"))
}

impl Sender {
    /// Reads the dump with which a trial has ended.
    pub fn find(
        trial: &Finished,
        request: &SentRequest,
        excerpt: &dyn Fn(&Place) -> Option<Excerpt>,
    ) -> Option<Sender> {
        let RequestDump { at, by, sender } = trial.observations.dump.clone()?;
        let notes = trial.log.iter().filter(|note| note.at >= at && *note.process == *by);
        let dump = Vec::from_iter(notes.cloned());
        dump.iter().for_each(|note| debug!("dump: {}", note.message));
        let stacks = Stack::all_in(&dump).into_iter();
        let threads = Vec::from_iter(stacks.map(|stack| Thread::new(stack, trial, excerpt)));
        let waiting =
            Vec::from_iter(threads.iter().filter(|thread| thread.waits_for(&request.kind)));
        // An event loop sends for its tasks, and a library's thread for those that wait for it.
        let has_tasks = threads.iter().any(|it| it.stack.header.message.starts_with(TASK));
        let sending = sender.and_then(|id| threads.iter().find(|thread| thread.is_sender(id)));
        if let Some(thread) = sending.filter(|thread| thread.waits_for(&request.kind)) {
            return thread.to_sender(request);
        } else if sending.is_some_and(|thread| !thread.places.is_empty() && !has_tasks)
            || dump.len() > MAX_DUMP_LINES
        {
            return None;
        }
        let mut own = waiting.iter().filter(|thread| !thread.places.is_empty());
        if let Some(first) = own.next() {
            let is_only_place = own.all(|other| other.places[0] == first.places[0]);
            return first.to_sender(request).filter(|_| is_only_place);
        } else if request.kind != RequestType::Commit {
            return None;
        } else if let Some(sender) = waiting.iter().find_map(|thread| thread.to_sender(request)) {
            return Some(sender);
        }
        let is_elsewhere = threads.iter().any(|thread| !thread.places.is_empty())
            && threads.iter().all(Thread::is_elsewhere);
        let signature = trial.history.signatures.get(request.by.process())?;
        let text = background_commit(signature).filter(|_| is_elsewhere)?;
        Some(Sender { request: request.clone(), origin: Origin::Library(text), stack: Vec::new() })
    }
}
