//! Checks `--http`, `--tcp` and the routes of a stub.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};

use schemars::JsonSchema;
use seedlog_stores::POSTGRES;
use serde::{Deserialize, Serialize};

use super::error::{AddressError, RouteError, SpecError};
use super::{Spec, Test, is_name};
use crate::call::TableName;
use crate::history::Name;
use crate::shell::{PLACEHOLDERS, with_variables};

/// The failure of a route that has a result for each item, instead of a fixed body.
pub const BULK_FAILURE: &str = "elasticsearch";

/// A dependency from `--http` or `--tcp`.
#[derive(Clone, Debug)]
pub struct Service {
    pub name: Name,
    pub backend: Backend,
}

#[derive(Clone, Debug)]
pub enum Backend {
    Stub,
    Mock { addresses: Vec<SocketAddr>, host: String, base_path: String },
    Tcp(Vec<SocketAddr>),
}

/// What a successful HTTP call does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    Read,
    Write,
    /// A repetition of the same request changes nothing.
    Idempotent,
}

/// A `[[test.route]]` table.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(try_from = "RouteTable", into = "RouteTable")]
pub struct Route {
    /// The service. `None` means all.
    pub http: Option<String>,
    /// A method and a path, in which `*` stands for one segment.
    pub request: String,
    pub effect: Option<Effect>,
    pub status: Option<u16>,
    /// The statuses that inputs get in turn. A request for no input gets `status`.
    pub statuses: Vec<u16>,
    pub body: Option<String>,
    /// The body of a response with status 200 to a call that has failed, or `elasticsearch`.
    pub failure: Option<String>,
    pub headers: BTreeMap<String, String>,
}

#[derive(Deserialize, Serialize)]
#[serde(untagged, expecting = "expected a status such as 201, or a list such as [201, 402]")]
enum Statuses {
    One(u16),
    ByInput(Vec<u16>),
}

/// The response of an HTTP stub to some calls, and their effect. The first table that matches a
/// call applies.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "test.route")]
pub(super) struct RouteTable {
    /// The name of the API [default: all].
    http: Option<String>,
    /// A method and a path, in which `*` is one segment.
    request: String,
    /// Whether a call is no output, changes nothing when it is repeated, or takes effect each time
    /// [default: by the method].
    #[schemars(with = "Option<String>")]
    #[schemars(extend("enum" = [Effect::Read, Effect::Idempotent, Effect::Write]))]
    effect: Option<Effect>,
    /// The status of the response, or the statuses that inputs get in turn [default: 200].
    #[schemars(with = "Option<Vec<u16>>", extend("type" = ["integer", "array"]))]
    status: Option<Statuses>,
    /// The body of the response. `{token}` and `{uuid}` are those of the call.
    body: Option<String>,
    /// The body of a failure with status 200, or `elasticsearch`.
    failure: Option<String>,
    /// The headers of the response.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    headers: BTreeMap<String, String>,
}

impl TryFrom<RouteTable> for Route {
    type Error = RouteError;

    fn try_from(table: RouteTable) -> Result<Route, RouteError> {
        let RouteTable { http, request, effect, status, body, failure, headers } = table;
        let route = Route { http, request, effect, body, failure, headers, ..Route::default() };
        Ok(match status {
            None => route,
            Some(Statuses::One(status)) => Route { status: Some(status), ..route },
            Some(Statuses::ByInput(statuses)) => Route {
                status: Some(*statuses.first().ok_or(RouteError::Status)?),
                statuses,
                ..route
            },
        })
    }
}

impl From<Route> for RouteTable {
    fn from(route: Route) -> RouteTable {
        let Route { http, request, effect, status, statuses, body, failure, headers } = route;
        let status = if statuses.is_empty() {
            status.map(Statuses::One)
        } else {
            Some(Statuses::ByInput(statuses))
        };
        RouteTable { http, request, effect, status, body, failure, headers }
    }
}

impl Route {
    pub fn is_for(&self, service: &str) -> bool {
        self.http.as_ref().is_none_or(|name| name == service)
    }

    pub fn has_response(&self) -> bool {
        self.status.is_some() || self.body.is_some() || !self.headers.is_empty()
    }

    /// Returns its path if it applies to a request.
    pub fn matches(&self, method: &str, path: &str) -> Option<&str> {
        let (expected, pattern) = self.request.split_once(' ')?;
        let [segments, found] = [pattern, path].map(|it| it.trim_end_matches('/').split('/'));
        let is_match = expected.eq_ignore_ascii_case(method)
            && segments.clone().count() == found.clone().count()
            && segments.zip(found).all(|(expected, found)| expected == "*" || expected == found);
        is_match.then_some(pattern)
    }

    fn check(&self, services: &[Service]) -> Result<(), RouteError> {
        let backends = || services.iter().filter(|it| self.is_for(&it.name)).map(|it| &it.backend);
        if self.request.split_once(' ').is_none_or(|(method, path)| {
            !is_name(method) || !path.starts_with('/') || path.contains(['?', ' ', '{'])
        }) {
            Err(RouteError::Request)
        } else if backends().all(|backend| matches!(backend, Backend::Tcp(_))) {
            Err(RouteError::UnknownService)
        } else if self.has_response() && !backends().any(|backend| matches!(backend, Backend::Stub))
        {
            Err(RouteError::NotAStub)
        } else if self
            .status
            .iter()
            .chain(&self.statuses)
            .any(|status| !(200..600).contains(status))
        {
            Err(RouteError::Status)
        } else if self.headers.iter().any(|it| !is_name(it.0) || it.1.contains(char::is_control)) {
            Err(RouteError::Header)
        } else {
            Ok(())
        }
    }
}

/// Returns whether the value of `--postgres` names a server instead of a file.
pub fn is_url(postgres: &str) -> bool {
    with_variables(postgres).contains("://")
}

pub fn resolve(
    address: &str,
    example: &'static str,
    allows_remote: bool,
) -> Result<Vec<SocketAddr>, AddressError> {
    let parts = address.rsplit_once(':').filter(|(host, port)| {
        !host.is_empty() && !host.contains(['@', '/']) && port.parse::<u16>().is_ok()
    });
    let (host, _) = parts.ok_or(AddressError::Syntax { example })?;
    let is_local = host.eq_ignore_ascii_case("localhost")
        || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|it| it.is_loopback());
    if !is_local && !allows_remote {
        return Err(AddressError::Remote { host: host.into() });
    }
    let found = address.to_socket_addrs();
    Ok(found
        .map_err(|error| AddressError::Unresolved { host: host.into(), source: error })?
        .collect())
}

fn mock(url: &str, allows_remote: bool) -> Result<Backend, AddressError> {
    let rest = url.strip_prefix("http://");
    let rest = rest.filter(|it| it.bytes().all(|it| it.is_ascii_graphic() && !b"?#".contains(&it)));
    let rest = rest.ok_or(AddressError::Url)?;
    let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let port = if host.ends_with(']') || !host.contains(':') { ":80" } else { "" };
    let addresses = resolve(&format!("{host}{port}"), "localhost:8080", allows_remote)?;
    Ok(Backend::Mock { addresses, host: host.into(), base_path: path.trim_end_matches('/').into() })
}

impl Spec {
    /// Returns whether `--ignore-table` has the table with a qualified name.
    pub fn ignores_table(&self, table: &str) -> bool {
        TableName::parse(table).is_among(&self.ignore_table)
    }

    pub(super) fn service_names(&self) -> impl Iterator<Item = &str> {
        self.http.iter().chain(&self.tcp).filter_map(|given| given.split('=').next())
    }

    pub(super) fn services(&self) -> Result<Vec<Service>, SpecError> {
        let mut services: Vec<Service> = Vec::new();
        for (index, given) in self.http.iter().chain(&self.tcp).enumerate() {
            let is_http = index < self.http.len();
            let (option, example) = match is_http {
                true => ("http", "payments or payments=http://localhost:8080"),
                false => ("tcp", "redis=localhost:6379"),
            };
            let name = given.split('=').next().unwrap_or_default();
            let backend = match given.split_once('=').map(|(_, value)| with_variables(value)) {
                Some(url) if is_http && is_name(name) => mock(&url, self.allow_remote),
                None if is_http && is_name(name) => Ok(Backend::Stub),
                Some(to) if is_name(name) => {
                    resolve(&to, "localhost:6379", self.allow_remote).map(Backend::Tcp)
                }
                Some(_) | None => return Err(SpecError::ServiceSyntax { option, example }),
            };
            let is_reserved =
                PLACEHOLDERS.contains(&name) || [POSTGRES.name, "http"].contains(&name);
            if is_reserved || services.iter().any(|other| *other.name == *name) {
                return Err(SpecError::ServiceName { option, name: name.into() });
            }
            let backend =
                backend.map_err(|error| SpecError::from(error).at(format!("{option} {name}")))?;
            services.push(Service { name: name.into(), backend });
        }
        for route in &self.route {
            route
                .check(&services)
                .map_err(|error| SpecError::from(error).at(format!("route {:?}", route.request)))?;
        }
        if self.idempotency_header.as_ref().is_some_and(|name| !is_name(name)) {
            return Err(SpecError::IdempotencyHeader);
        }
        Ok(services)
    }
}

impl Test {
    /// Combines `--http-failure` with the routes that have the key `failure`.
    pub(super) fn add_failing_routes(&mut self) -> Result<(), SpecError> {
        for given in &self.spec.http_failure {
            let (request, failure) = given.split_once('=').unwrap_or((given, BULK_FAILURE));
            let route = Route {
                request: request.trim().into(),
                failure: Some(failure.into()),
                ..Route::default()
            };
            route
                .check(&self.services)
                .map_err(|error| SpecError::from(error).at(format!("http-failure {request:?}")))?;
            self.failing_routes.push(route);
        }
        let routes = self.spec.route.iter().filter(|route| route.failure.is_some());
        self.failing_routes.extend(routes.cloned());
        Ok(())
    }
}
