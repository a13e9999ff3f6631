//! What operators do to a cluster: `seedlog topic`, `seedlog group` and `seedlog txn`. The core's
//! admin client asks the brokers, be they of this project or Apache Kafka's.
//!
//! - `topic`, `group`, `reset`, `txn`: the commands;
//! - `lookup`: the group and offset queries that `group` and `reset` share;
//! - `refusal`: an error of Kafka's, what it means and what helps;
//! - `table`: lines and columns for people.

mod group;
mod lookup;
mod refusal;
mod reset;
mod table;
mod topic;
mod txn;

use std::collections::BTreeMap;
use std::sync::Arc;

use clap::{Args, value_parser};
use seedlog::config::AdminConfig;
use seedlog::error::ErrorCode;
use seedlog::ids::Endpoint;
use seedlog::message::{Request, Response};
use seedlog::op::{Op, Outcome};
use seedlog::time::Duration;
use serde_json::{Value, json};

pub use self::group::{GroupArgs, group};
pub use self::refusal::refusal;
use self::table::printable;
pub use self::topic::{TopicArgs, topic};
pub use self::txn::{TxnArgs, txn};
use crate::address::endpoints;
use crate::cli::client_settings::FileArgs;
use crate::cli::error::Error;
use crate::cli::terminal::print;
use crate::client::Client;

/// Whom to ask, and how to answer.
#[derive(Args)]
struct Server {
    /// Brokers to ask first: host:port,..
    #[arg(long, global = true, default_value = "127.0.0.1:9092", value_parser = endpoints)]
    bootstrap: Arc<[Endpoint]>,
    /// Prints one JSON document.
    #[arg(long, global = true)]
    json: bool,
    /// How long the cluster may take for an answer.
    #[arg(long, global = true, default_value_t = 20, value_name = "SECONDS")]
    #[arg(value_parser = value_parser!(u64).range(1..=3_600))]
    timeout: u64,
    #[command(flatten)]
    file: FileArgs,
}

impl Server {
    fn connect(&self) -> Result<Admin, Error> {
        let timeout = Duration::from_secs(self.timeout);
        let asked: Vec<String> = self.bootstrap.iter().map(ToString::to_string).collect();
        let (connector, _) = self.file.gather(&[], AdminConfig::NAMES)?;
        let client = Client::admin(&self.bootstrap, connector, timeout, true);
        Ok(Admin { client, timeout, asked: asked.join(",") })
    }

    fn show(&self, document: &Value, text: String) {
        print(if self.json { format!("{document}\n") } else { text });
    }
}

/// A cluster, through an admin client.
struct Admin {
    client: Client,
    timeout: Duration,
    /// Where it was looked for.
    asked: String,
}

impl Admin {
    /// Asks everything at once. Gives the answers in the order of the requests.
    async fn ask_all(&mut self, requests: Vec<Request>) -> Result<Vec<Response>, String> {
        let mut answers = BTreeMap::new();
        let count = requests.len();
        let changes = requests.iter().any(is_change);
        for request in requests {
            self.client.send(Op::Admin(request));
        }
        while answers.len() < count {
            let (call, outcome) = self.client.outcome().await;
            let (error, doubt) = match outcome {
                Outcome::Answered(response) => {
                    answers.insert(call, Arc::unwrap_or_clone(response));
                    continue;
                }
                Outcome::Failed(error) => (error, false),
                Outcome::Unknown(error) => (error, changes),
                Outcome::Done
                | Outcome::Sent { .. }
                | Outcome::Polled(_)
                | Outcome::Rebalanced(_)
                | Outcome::Committed(_) => panic!("an admin client answers or fails"),
            };
            if error != ErrorCode::RequestTimedOut {
                return Err(refusal(&self.asked, error, None));
            }
            let (asked, waited) = (&self.asked, self.timeout.as_secs());
            let doubt = if doubt { "; it may have been done all the same" } else { "" };
            return Err(format!(
                "no answer from {asked} within {waited} s (--timeout); look whether the brokers \
                 are there and run{doubt}"
            ));
        }
        Ok(answers.into_values().collect())
    }
}

fn is_change(request: &Request) -> bool {
    matches!(
        request,
        Request::CreateTopics(_)
            | Request::DeleteTopics(_)
            | Request::CreatePartitions(_)
            | Request::IncrementalAlterConfigs(_)
            | Request::DeleteGroups(_)
            | Request::OffsetCommit(_)
            | Request::WriteTxnMarkers(_)
    )
}

/// Asks an [`Admin`] one request, or `each` of several at once. Gives the answers, which have the
/// same name.
macro_rules! ask {
    ($admin:expr, $api:ident($request:expr)) => {
        $crate::cli::tools::ask!($admin, each $api([$request])).pop().expect("one answer a request")
    };
    ($admin:expr, each $api:ident($requests:expr)) => {{
        let requests = $requests.into_iter().map(seedlog::message::Request::$api).collect();
        let answers = $admin.ask_all(requests).await?.into_iter().map(|answer| {
            let seedlog::message::Response::$api(answer) = answer else {
                panic!("a client matches answers to requests")
            };
            answer
        });
        answers.collect::<Vec<_>>()
    }};
}
use ask;

/// What became of several things that were to be changed, one by one.
struct Report {
    /// What they are, as a key in JSON.
    key: &'static str,
    documents: Vec<Value>,
    text: String,
    refused: Vec<String>,
}

impl Report {
    fn new(key: &'static str) -> Self {
        Report { key, documents: Vec::new(), text: String::new(), refused: Vec::new() }
    }

    /// Takes what became of one; `done` is said if there is no error.
    fn add(&mut self, name: &str, error: ErrorCode, message: Option<&str>, done: &str) {
        let mut document = json!({ "name": name, "error": null });
        let name = printable(name);
        if error.is_ok() {
            self.text += &format!("{name}: {done}\n");
        } else {
            document["error"] = json!(error.name());
            document["message"] = json!(message);
            self.refused.push(refusal(&name, error, message));
        }
        self.documents.push(document);
    }

    fn end(self, server: &Server) -> Result<(), String> {
        server.show(&json!({ self.key: self.documents }), self.text);
        if self.refused.is_empty() { Ok(()) } else { Err(self.refused.join("\nseedlog: ")) }
    }
}
