//! Authentication, rate limiting and schema validation.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::extract::{Query, Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use clap::Args;
use jsonschema::Validator;
use seedlog_runtime::args::or_variable;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::Gateway;
use crate::error::{ApiError, read};

pub type SharedCaller = Arc<Caller>;

pub struct Caller {
    /// The bearer token, or `None` if authentication is disabled.
    token: Option<String>,
    /// The rate limit, in messages per second.
    rate: usize,
    /// The start of the current one-second window, and the number of messages sent in it.
    sent: Mutex<(Instant, usize)>,
}

#[derive(Args)]
pub struct GuardArgs {
    /// Tokens to accept in `Authorization: Bearer TOKEN`. Other users of this machine can see
    /// options, so prefer the variable [env: TOKENS]
    #[arg(long, value_name = "TOKEN,..")]
    tokens: Option<String>,
    /// Messages per second that each token may send [env: RATE] [default: 10000]
    #[arg(long, value_name = "N")]
    rate: Option<String>,
    /// Directory in which TOPIC.json is the JSON Schema of a topic's values [env: SCHEMAS]
    #[arg(long, value_name = "DIR")]
    schemas: Option<String>,
}

pub struct Guard {
    callers: Vec<SharedCaller>,
    schemas: BTreeMap<String, Validator>,
}

impl Guard {
    pub fn new(args: &GuardArgs) -> Result<Self, String> {
        let rate = or_variable(args.rate.as_deref(), "RATE").unwrap_or_else(|| "10000".to_owned());
        let rate =
            rate.parse().map_err(|_| "--rate or RATE must be a number of messages per second")?;
        let caller =
            |token| Arc::new(Caller { token, rate, sent: Mutex::new((Instant::now(), 0)) });
        let callers = match or_variable(args.tokens.as_deref(), "TOKENS") {
            Some(tokens) => {
                let tokens = tokens.split(',').map(str::trim).filter(|token| !token.is_empty());
                tokens.map(|token| caller(Some(token.to_owned()))).collect()
            }
            None => vec![caller(None)],
        };
        let schemas = match or_variable(args.schemas.as_deref(), "SCHEMAS") {
            Some(dir) => {
                schemas(Path::new(&dir)).map_err(|reason| format!("schemas in {dir}: {reason}"))?
            }
            None => BTreeMap::new(),
        };
        Ok(Guard { callers, schemas })
    }

    /// Validates a value against the topic's schema, if the topic has one.
    pub fn validate(&self, topic: &str, value: &RawValue) -> Result<(), ApiError> {
        let Some(schema) = self.schemas.get(topic) else { return Ok(()) };
        schema.validate(&read(value.get().as_bytes())?).map_err(|error| {
            let reason = format!("value{}: {error}", error.instance_path());
            (StatusCode::UNPROCESSABLE_ENTITY, reason)
        })
    }
}

/// Loads the schemas in a directory, keyed by topic.
fn schemas(dir: &Path) -> Result<BTreeMap<String, Validator>, Box<dyn Error>> {
    let mut schemas = BTreeMap::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "json") {
            let topic = path.file_stem().expect("the path has an extension").to_string_lossy();
            let schema = schema(&path).map_err(|reason| format!("{topic}.json: {reason}"))?;
            schemas.insert(topic.into_owned(), schema);
        }
    }
    Ok(schemas)
}

fn schema(path: &Path) -> Result<Validator, Box<dyn Error>> {
    Ok(jsonschema::validator_for(&serde_json::from_slice(&fs::read(path)?)?)?)
}

impl Caller {
    fn is(&self, given: Option<&str>) -> bool {
        let Some(token) = &self.token else { return true };
        given.is_some_and(|given| {
            // Compare every byte, so that timing does not reveal where the tokens differ.
            let pairs = token.bytes().zip(given.bytes());
            let differs = pairs.fold(0, |sum, (one, other)| sum | (one ^ other));
            token.len() == given.len() && differs == 0
        })
    }

    /// Charges `count` messages to the rate limit, or returns 429 if they would exceed it.
    pub fn take(&self, count: usize) -> Result<(), ApiError> {
        let mut sent = self.sent.lock().expect("the lock is not poisoned");
        if sent.0.elapsed() >= Duration::from_secs(1) {
            *sent = (Instant::now(), 0);
        }
        if sent.1 + count > self.rate {
            let reason = format!("rate limit exceeded: {} messages per second", self.rate);
            return Err((StatusCode::TOO_MANY_REQUESTS, reason));
        }
        sent.1 += count;
        Ok(())
    }
}

/// Returns whether the `Origin` header differs from `Host`. Another site could send such a request
/// without the user's knowledge.
fn is_cross_origin(headers: &HeaderMap) -> bool {
    let text = |name| headers.get(name).and_then(|value: &HeaderValue| value.to_str().ok());
    let host = text(header::HOST).unwrap_or_default();
    let site = |origin: &str| origin.split_once("://").map(|(_, site)| site.to_owned());
    text(header::ORIGIN).is_some_and(|origin| site(origin).as_deref() != Some(host))
}

#[derive(Deserialize)]
struct Token {
    token: Option<String>,
}

/// Rejects cross-origin and unauthenticated requests. The token may also be in the query string,
/// because browsers cannot set headers on a WebSocket.
pub async fn check(
    State(gateway): State<Arc<Gateway>>,
    mut request: Request,
    next: Next,
) -> Response {
    if is_cross_origin(request.headers()) {
        return (StatusCode::FORBIDDEN, "cross-origin requests are not allowed").into_response();
    }
    let header = request.headers().get(header::AUTHORIZATION);
    let header = header.and_then(|value| value.to_str().ok()?.split_once(' '));
    let header = header.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    let query = Query::<Token>::try_from_uri(request.uri()).ok().and_then(|query| query.0.token);
    let given = header.map(|(_, token)| token).or(query.as_deref());
    let Some(caller) = gateway.guard.callers.iter().find(|caller| caller.is(given)) else {
        let reason = "missing or invalid token; send Authorization: Bearer TOKEN";
        let challenge = [(header::WWW_AUTHENTICATE, "Bearer")];
        return (StatusCode::UNAUTHORIZED, challenge, reason).into_response();
    };
    request.extensions_mut().insert(Arc::clone(caller));
    next.run(request).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cross_origin_requests_are_detected() {
        for (origin, expected) in [
            (None, false),
            (Some("http://127.0.0.1:8080"), false),
            (Some("https://127.0.0.1:8080"), false),
            (Some("http://elsewhere.example"), true),
            (Some("http://127.0.0.1:8081"), true),
            (Some("null"), true),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(header::HOST, HeaderValue::from_static("127.0.0.1:8080"));
            origin.map(|origin| headers.insert(header::ORIGIN, HeaderValue::from_static(origin)));
            assert_eq!(is_cross_origin(&headers), expected, "{origin:?}");
        }
    }
}
