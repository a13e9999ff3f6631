//! The HTTP API that creates, controls and deletes clusters. `openapi.json` describes it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::extract::Request;
use axum::http::StatusCode;
use seedlog_world::value::{parse_duration, print_duration};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Options;
use super::cluster::Cluster;
use super::driver::{Message, Placement};
use super::http::{Failure, check_sender, read_body, response};
use crate::session::SessionReport;
use crate::setup::Setup;

const OPENAPI: &str = include_str!("openapi.json");
const MAX_CLUSTERS: usize = 256;
const DEFAULT_OUTAGE: Duration = Duration::from_secs(10);
const DEFAULT_WAIT: Duration = Duration::from_secs(30);

fn invalid(reason: impl Into<String>) -> Failure {
    (StatusCode::BAD_REQUEST, reason.into())
}

fn stopped() -> Failure {
    (StatusCode::CONFLICT, "the cluster has stopped".into())
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Create {
    scenario: Option<String>,
    topics: BTreeMap<String, u32>,
    set: BTreeMap<String, Value>,
    seed: Option<u64>,
    port: u16,
    inject: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Inject {
    command: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Wait {
    condition: String,
    timeout: Option<String>,
}

fn parse<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Failure> {
    let body = if body.trim_ascii().is_empty() { b"{}" } else { body };
    serde_json::from_slice(body).map_err(|error| invalid(format!("invalid request body: {error}")))
}

/// The clusters of a server.
pub struct Control {
    options: Options,
    address: SocketAddr,
    /// The last ID that was given out, and the running clusters.
    clusters: Mutex<(u64, BTreeMap<u64, Cluster>)>,
}

impl Control {
    pub fn new(options: Options, address: SocketAddr) -> Self {
        Control { options, address, clusters: Mutex::default() }
    }

    fn clusters(&self) -> MutexGuard<'_, (u64, BTreeMap<u64, Cluster>)> {
        self.clusters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Creates a cluster, and runs its first commands.
    pub async fn create(
        &self,
        setup: Setup,
        port: u16,
        commands: &[String],
    ) -> Result<(u64, Cluster), Failure> {
        let id = {
            let mut clusters = self.clusters();
            if clusters.1.len() >= MAX_CLUSTERS {
                let reason =
                    format!("the server has {MAX_CLUSTERS} clusters; delete those that are done");
                return Err((StatusCode::CONFLICT, reason));
            }
            clusters.0 += 1;
            clusters.0
        };
        let Options { host, advertised, record, first, .. } = &self.options;
        let is_first = id == 1 && first.is_some();
        let record = record.as_ref().map(|path| {
            let mut name = path.file_stem().unwrap_or_default().to_owned();
            name.push(format!("-{id}"));
            if let Some(extension) = path.extension() {
                name.extend([".".as_ref(), extension]);
            }
            if is_first { path.clone() } else { path.with_file_name(name) }
        });
        let label = if is_first { String::new() } else { format!("cluster {id}: ") };
        let placement =
            Placement { label, host: *host, advertised: advertised.as_str().into(), port, record };
        let cluster = Cluster::start(setup, placement).await.map_err(invalid)?;
        for command in commands {
            if let Err((status, reason)) = inject(&cluster, command.clone()).await {
                cluster.stop().await;
                return Err((status, format!("{command:?}: {reason}")));
            }
        }
        self.clusters().1.insert(id, cluster.clone());
        Ok((id, cluster))
    }

    /// Stops all clusters, and returns their reports.
    pub async fn delete_all(&self) -> Vec<(u64, SessionReport)> {
        let clusters = std::mem::take(&mut self.clusters().1);
        let mut reports = Vec::new();
        for (id, cluster) in clusters {
            reports.extend(cluster.stop().await.map(|report| (id, report)));
        }
        reports
    }

    pub fn routes(self: Arc<Self>) -> Router {
        Router::new().fallback(move |request: Request| {
            // A separate task, so that a client that disconnects cannot leave a change half done.
            let handled = tokio::spawn(async move { self.handle(request).await });
            async move {
                let (status, body) = match handled.await.unwrap_or_else(|_| Err(stopped())) {
                    Ok(success) => success,
                    Err((status, reason)) => (status, json!({ "error": reason })),
                };
                response(status, "application/json", format!("{body}\n"))
            }
        })
    }

    async fn handle(&self, request: Request) -> Result<(StatusCode, Value), Failure> {
        let (head, body) = request.into_parts();
        let is_public = !self.address.ip().is_loopback();
        check_sender(&head.headers, is_public.then_some(&self.options.advertised))?;
        let body = read_body(body).await?;
        let path: Vec<&str> = head.uri.path().split('/').filter(|it| !it.is_empty()).collect();
        let result = match (head.method.as_str(), &path[..]) {
            ("GET", [] | ["openapi.json"]) => serde_json::from_str(OPENAPI).unwrap_or_default(),
            ("GET", ["clusters"]) => {
                let all: Vec<Value> =
                    self.clusters().1.iter().map(|(id, it)| summary(*id, it)).collect();
                json!({ "clusters": all })
            }
            ("POST", ["clusters"]) => {
                let create: Create = parse(&body)?;
                let (id, cluster) =
                    self.create(create.setup()?, create.port, &create.inject).await?;
                return Ok((StatusCode::CREATED, summary(id, &cluster)));
            }
            (method, ["clusters", id, rest @ ..]) => {
                self.handle_cluster(method, id, rest, &body).await?
            }
            _ => return Err(no_route()),
        };
        Ok((StatusCode::OK, result))
    }

    async fn handle_cluster(
        &self,
        method: &str,
        id: &str,
        path: &[&str],
        body: &[u8],
    ) -> Result<Value, Failure> {
        let found =
            id.parse().ok().and_then(|id: u64| Some((id, self.clusters().1.get(&id)?.clone())));
        let (id, cluster) =
            found.ok_or_else(|| (StatusCode::NOT_FOUND, format!("there is no cluster {id:?}")))?;
        Ok(match (method, path) {
            ("GET", []) => {
                let mut state = cluster.call(Message::State).await.ok_or_else(stopped)?;
                state["registry"] = cluster.registry.url().into();
                state["id"] = id.to_string().into();
                state["bootstrap"] = cluster.bootstrap.into();
                state
            }
            ("DELETE", []) => {
                self.clusters().1.remove(&id);
                cluster.stop().await.ok_or_else(stopped)?.json
            }
            ("GET", ["report"]) => cluster.call(Message::Report).await.ok_or_else(stopped)?.json,
            ("POST", ["inject"]) => {
                json!({ "result": inject(&cluster, parse::<Inject>(body)?.command).await? })
            }
            ("POST", ["wait"]) => wait(&cluster, parse(body)?).await?,
            _ => return Err(no_route()),
        })
    }
}

fn no_route() -> Failure {
    (StatusCode::NOT_FOUND, "no such method and path; GET /openapi.json lists them".into())
}

fn summary(id: u64, cluster: &Cluster) -> Value {
    let registry = cluster.registry.url();
    json!({ "id": id.to_string(), "bootstrap": cluster.bootstrap, "registry": registry })
}

impl Create {
    fn setup(&self) -> Result<Setup, Failure> {
        let mut setup = Setup { seed: self.seed, ..Setup::default() };
        if let Some(text) = &self.scenario {
            setup.file = "scenario".into();
            setup.text = text.clone();
        }
        for (name, partitions) in &self.topics {
            setup.add_topic(name, *partitions).map_err(invalid)?;
        }
        for (key, value) in &self.set {
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            setup.overrides.push(format!("{key}={value}"));
        }
        Ok(setup)
    }
}

/// The registry is not simulated, so this fault is not a command of the session.
fn registry_outage(cluster: &Cluster, arguments: &[&str]) -> Result<String, Failure> {
    let time = match arguments {
        [] => Some(DEFAULT_OUTAGE),
        [time] => time.strip_prefix("for=").and_then(parse_duration),
        _ => None,
    };
    let time = time.ok_or_else(|| invalid("write it like registry-outage for=10s"))?;
    cluster.registry.fail_for(time);
    Ok(format!("the schema registry responds with 503 for {}", print_duration(time)))
}

async fn inject(cluster: &Cluster, command: String) -> Result<String, Failure> {
    let words: Vec<&str> = command.split_whitespace().collect();
    if let ["registry-outage", arguments @ ..] = &words[..] {
        return registry_outage(cluster, arguments);
    }
    cluster
        .call(|response| Message::Command(command, response))
        .await
        .ok_or_else(stopped)?
        .map_err(invalid)
}

async fn wait(cluster: &Cluster, Wait { condition, timeout }: Wait) -> Result<Value, Failure> {
    let timeout = timeout.map_or(Ok(DEFAULT_WAIT), |text| {
        let parsed = parse_duration(&text);
        parsed.ok_or_else(|| {
            invalid(format!("timeout: {text:?} is not a duration; write it like 30s"))
        })
    })?;
    let late = format!("{condition} did not become true within {}", print_duration(timeout));
    let is_met = cluster.call(|response| Message::Wait(condition, timeout, response)).await;
    match is_met.ok_or_else(stopped)?.map_err(invalid)? {
        true => Ok(json!({ "result": "true" })),
        false => Err((StatusCode::REQUEST_TIMEOUT, late)),
    }
}
