//! Reports each request to S3 as statements, and applies the decisions of the test.

use std::io;
use std::sync::Mutex;

use seedlog_catalog::stores::S3;
use seedlog_clock::Clock;
use seedlog_proxy::{
    Decision, ErrorKind, Framing, Link, Request, Response, Session, Statement, StatementDetails,
    StatementResult, StubResponse, Transaction, Verb, lock, serve_from_session,
};

use super::buckets::{Buckets, Outcome};
use super::request::{Action, S3Request};
use super::response::ApiError;
use crate::pattern;
use crate::records::records_so_far;

pub struct S3Framing {
    pub buckets: Mutex<Buckets>,
    pub clock: Clock,
}

impl Framing for S3Framing {
    fn serve(&self, link: &Link, session: &mut dyn Session) -> io::Result<()> {
        serve_from_session(link, &mut Connection { store: self, session, response: None })
    }
}

fn statement(verb: Verb, bucket: &str, key: &str, records: Vec<Vec<u8>>) -> Statement {
    Statement {
        verb,
        object: pattern::of_object(bucket, key),
        values: std::iter::once(key.into()).chain(records).collect(),
        filter: vec![key.into()],
        overwrites: verb == Verb::Insert,
    }
}

fn injected(kind: ErrorKind) -> ApiError {
    ApiError::injected(S3.error_of_kind(kind).map_or("InternalError", |error| error.code))
}

/// Stands between the HTTP proxy and the session of the test.
struct Connection<'a> {
    store: &'a S3Framing,
    session: &'a mut dyn Session,
    response: Option<StubResponse>,
}

impl Connection<'_> {
    /// The steps of a multipart upload count as reads, because only the last has an effect.
    fn statements(&self, request: &S3Request<'_>) -> Vec<Statement> {
        let bucket = &request.location.bucket;
        let on_object =
            |verb, records| vec![statement(verb, bucket, &request.location.key, records)];
        if lock(&self.store.buckets).repeated_completion(request).is_some() {
            return on_object(Verb::Select, Vec::new());
        }
        match &request.action {
            Action::ListBuckets
            | Action::CreateBucket
            | Action::HeadBucket
            | Action::GetBucketSetting(_)
            | Action::PutBucketSetting(_)
            | Action::DeleteBucketSetting(_)
            | Action::GetBucketLocation => Vec::new(),
            Action::ListObjects => {
                let prefix = request.parameter("prefix").unwrap_or_default();
                vec![statement(Verb::Select, bucket, prefix, Vec::new())]
            }
            Action::GetObject
            | Action::HeadObject
            | Action::CreateMultipartUpload
            | Action::UploadPartCopy(..)
            | Action::AbortMultipartUpload => on_object(Verb::Select, Vec::new()),
            Action::UploadPart(_) => {
                on_object(Verb::Select, records_so_far(&request.body).unwrap_or_default())
            }
            Action::PutObject | Action::CopyObject(_) | Action::CompleteMultipartUpload(_) => {
                let object =
                    lock(&self.store.buckets).new_object(request, self.store.clock.system_time());
                on_object(Verb::Insert, object.map(|object| object.records).unwrap_or_default())
            }
            Action::DeleteObject => on_object(Verb::Delete, Vec::new()),
            Action::DeleteObjects(keys) => {
                keys.iter().map(|key| statement(Verb::Delete, bucket, key, Vec::new())).collect()
            }
        }
    }

    /// Returns `None` if the connection is closed instead.
    fn respond(&mut self, request: &S3Request<'_>) -> Option<StubResponse> {
        let statements = self.statements(request);
        let count = statements.len();
        let is_write = statements.iter().any(|statement| statement.verb != Verb::Select);
        let is_conditional = is_write && request.header("if-none-match").is_some();
        let is_guarded = is_write && request.header("if-match").is_some();
        let details = statements.iter().map(|statement| {
            let mut details = StatementDetails::default();
            details.name.clone_from(&statement.object);
            details.command = Some(<&str>::from(&request.action).into());
            details.is_conditional = is_conditional;
            details.is_guarded = is_guarded;
            details
        });
        self.session.describe(details.collect());
        let result = match self.session.request(&Request::Sql { statements, commits: true }) {
            Decision::Close => return None,
            Decision::Fail(_) => Err(injected(self.session.error_kind())),
            Decision::Forward => {
                lock(&self.store.buckets).execute(request, self.store.clock.system_time())
            }
        };
        // A missing object and one that exists already are ordinary results.
        let error = result.as_ref().err().filter(|error| {
            let is_missing = **error == ApiError::NO_SUCH_KEY && !is_write;
            let lacks_setting =
                matches!(request.action, Action::GetBucketSetting(_)) && error.status == 404;
            !(is_missing || lacks_setting || (**error == ApiError::PRECONDITION && is_conditional))
        });
        let transaction =
            if error.is_some() { Transaction::RolledBack } else { Transaction::Committed };
        let error = error.map(|error| error.code.into());
        let Outcome { response, mut results } = result
            .unwrap_or_else(|error| Outcome { response: error.response(), results: Vec::new() });
        results.resize(count, StatementResult { rows: Some(0), values: Vec::new() });
        let is_delivered = self.session.response(&Response::Sql { results, error, transaction });
        let replacement = self.session.replacement_error().map(|kind| injected(kind).response());
        is_delivered.then(|| replacement.unwrap_or(response))
    }
}

impl Session for Connection<'_> {
    fn request(&mut self, request: &Request) -> Decision {
        let Request::Http { method, target, headers, body } = request else {
            return Decision::Close;
        };
        self.response = match S3Request::parse(method, target, headers, body) {
            Ok(request) => self.respond(&request),
            Err(ApiError::NOT_IMPLEMENTED) => {
                // It may be a write, which the application could take for a lost one.
                let query = target.split_once('?').map_or("", |(_, query)| query);
                let name = query.split(['&', '=']).next().unwrap_or_default();
                let text = format!("the object store does not implement {method} ?{name}");
                if matches!(&**method, "GET" | "HEAD") {
                    self.session.problem(&text);
                } else {
                    let step = "switch that request off for the test, as with a variable of --env";
                    self.session.refused_remote(&format!("{text}; {step}"));
                }
                Some(ApiError::NOT_IMPLEMENTED.response())
            }
            Err(error) => Some(error.response()),
        };
        if self.response.is_some() { Decision::Forward } else { Decision::Close }
    }

    fn http_response(&mut self) -> Option<StubResponse> {
        self.response.take()
    }

    fn response(&mut self, _: &Response) -> bool {
        true
    }

    fn problem(&mut self, text: &str) {
        self.session.problem(text);
    }
}
