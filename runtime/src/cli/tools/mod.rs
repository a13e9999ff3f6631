//! The admin commands: `seedlog topic`, `seedlog group` and `seedlog txn`. They use the core's
//! admin client, and work with both seedlog and Apache Kafka.
//!
//! - `topic`, `group`, `reset`, `txn`: the commands;
//! - `lookup`: the group and offset queries that `group` and `reset` share;
//! - `errors`: explanations and fixes for Kafka error codes;
//! - `table`: table output.

mod errors;
mod group;
mod lookup;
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

use self::errors::AdminError;
pub use self::errors::explain_error;
pub use self::group::{GroupArgs, group};
use self::table::printable;
pub use self::topic::{TopicArgs, topic};
pub use self::txn::{TxnArgs, txn};
use crate::address::endpoints;
use crate::cli::client_settings::FileArgs;
use crate::cli::error::Error;
use crate::cli::terminal::print;
use crate::client::Client;

/// Connection and output options shared by the admin commands.
#[derive(Args)]
struct Server {
    /// Bootstrap brokers, as a comma-separated list of HOST:PORT.
    #[arg(long, global = true, default_value = "127.0.0.1:9092", value_parser = endpoints)]
    bootstrap: Arc<[Endpoint]>,
    /// Print the result as one JSON document.
    #[arg(long, global = true)]
    json: bool,
    /// How long to wait for a response from the cluster.
    #[arg(long, global = true, default_value_t = 20, value_name = "SECONDS")]
    #[arg(value_parser = value_parser!(u64).range(1..=3_600))]
    timeout: u64,
    #[command(flatten)]
    file: FileArgs,
}

impl Server {
    fn connect(&self) -> Result<Admin, Error> {
        let timeout = Duration::from_secs(self.timeout);
        let bootstrap: Vec<String> = self.bootstrap.iter().map(ToString::to_string).collect();
        let (connector, _) = self.file.load(&[], AdminConfig::NAMES)?;
        let client = Client::admin(&self.bootstrap, connector, timeout, true);
        Ok(Admin { client, timeout, bootstrap: bootstrap.join(",") })
    }

    fn show(&self, document: &Value, text: String) {
        print(if self.json { format!("{document}\n") } else { text });
    }
}

/// An admin client for one cluster.
struct Admin {
    client: Client,
    timeout: Duration,
    /// The bootstrap list, for error messages.
    bootstrap: String,
}

impl Admin {
    /// Sends all requests concurrently. Returns the responses in request order.
    async fn send_all(&mut self, requests: Vec<Request>) -> Result<Vec<Response>, AdminError> {
        let mut responses = BTreeMap::new();
        let count = requests.len();
        let changes = requests.iter().any(is_change);
        for request in requests {
            self.client.send(Op::Admin(request));
        }
        while responses.len() < count {
            let (call, outcome) = self.client.outcome().await;
            let (error, uncertain) = match outcome {
                Outcome::Answered(response) => {
                    responses.insert(call, Arc::unwrap_or_clone(response));
                    continue;
                }
                Outcome::Failed(error) => (error, false),
                Outcome::Unknown(error) => (error, changes),
                Outcome::Done
                | Outcome::Sent { .. }
                | Outcome::Polled(_)
                | Outcome::Rebalanced(_)
                | Outcome::Committed(_) => panic!("unexpected outcome of an admin call"),
            };
            if error != ErrorCode::RequestTimedOut {
                return Err(AdminError::Kafka { subject: self.bootstrap.clone(), code: error });
            }
            let bootstrap = &self.bootstrap;
            let waited = self.timeout.as_secs();
            let uncertain = if uncertain { "; the change may still have been applied" } else { "" };
            return Err(AdminError::Timeout {
                bootstrap: bootstrap.to_string(),
                seconds: waited,
                caveat: uncertain,
            });
        }
        Ok(responses.into_values().collect())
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

/// Sends one request with an [`Admin`], or with `each`, several concurrently. Evaluates to the
/// response or responses, unwrapped from the variant `$api`.
macro_rules! request {
    ($admin:expr, $api:ident($request:expr)) => {
        $crate::cli::tools::request!($admin, each $api([$request]))
            .pop()
            .expect("each request should have a response")
    };
    ($admin:expr, each $api:ident($requests:expr)) => {{
        let requests = $requests.into_iter().map(seedlog::message::Request::$api).collect();
        let responses = $admin.send_all(requests).await?.into_iter().map(|response| {
            let seedlog::message::Response::$api(response) = response else {
                panic!("the response type should match the request")
            };
            response
        });
        responses.collect::<Vec<_>>()
    }};
}
use request;

/// Collects the results of an operation on several resources.
struct Report {
    /// The JSON key under which the results are listed.
    key: &'static str,
    documents: Vec<Value>,
    text: String,
    errors: Vec<String>,
}

impl Report {
    fn new(key: &'static str) -> Self {
        Report { key, documents: Vec::new(), text: String::new(), errors: Vec::new() }
    }

    /// Adds the result for one resource. `done` is the text to print on success.
    fn add(&mut self, name: &str, error: ErrorCode, message: Option<&str>, done: &str) {
        let mut document = json!({ "name": name, "error": null });
        let name = printable(name);
        if error.is_ok() {
            self.text += &format!("{name}: {done}\n");
        } else {
            document["error"] = json!(error.name());
            document["message"] = json!(message);
            self.errors.push(explain_error(&name, error, message));
        }
        self.documents.push(document);
    }

    fn end(self, server: &Server) -> Result<(), AdminError> {
        server.show(&json!({ self.key: self.documents }), self.text);
        if self.errors.is_empty() {
            Ok(())
        } else {
            Err(AdminError::Several { lines: self.errors })
        }
    }
}
