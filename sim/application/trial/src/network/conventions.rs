//! The usual ports, host names and paths of servers.

use std::path::Path;

use seedlog_stores::{MONGODB, MYSQL, POSTGRES, PRODUCTS, REDIS};

use super::ServerKind;
use crate::history::{HostPort, RequestLine};

const KAFKA_PORT: u16 = 9092;
const REGISTRY_PORT: u16 = 8081;
const CONFIG_SERVER_PORT: u16 = 8888;
const HTTPS_PORT: u16 = 443;
/// Endings that a host name may have in addition to the name of its service.
const SERVICE_SUFFIXES: [&str; 5] = ["-service", "-svc", "-api", "-app", "-server"];
/// NTP, syslog, X-Ray, multicast DNS, Jaeger, StatsD and GELF.
pub const TELEMETRY_UDP_PORTS: [u16; 10] =
    [123, 514, 2000, 5353, 5775, 6831, 6832, 8125, 9125, 12201];
/// The places of the sockets that system libraries and agents try by themselves, without `/var`.
const SYSTEM_SOCKETS: [&str; 10] = [
    "/lib/gssproxy",
    "/lib/libuuid",
    "/run/.heim_org.h5l.kcm-socket",
    "/run/avahi-daemon",
    "/run/datadog",
    "/run/dbus",
    "/run/systemd",
    "/run/user",
    "/run/uuidd",
    "/tmp/.X11-unix",
];

/// Only system services have sockets there. Libraries look for theirs, and work without them.
const SYSTEM_PLACES: [&str; 3] = ["/run", "/lib", "/dev"];
/// The sockets of these servers get outputs, wherever they are.
const STORE_SOCKETS: [&str; 10] = [
    "pgsql", "postgres", "mysql", "maria", "redis", "valkey", "mongo", "memcache", "docker",
    "podman",
];

/// Servers that get no outputs of an application.
struct Auxiliary {
    purpose: &'static str,
    ports: &'static [u16],
    /// The first labels of their host names.
    services: &'static [&'static str],
    domains: &'static [&'static str],
    /// The first segments of their paths.
    paths: &'static [&'static str],
}

const AUXILIARIES: [Auxiliary; 3] = [
    Auxiliary {
        purpose: "telemetry",
        // OTLP, Jaeger's sampling, Datadog, Zipkin, SkyWalking and Jaeger's collector.
        ports: &[4317, 4318, 5778, 8126, 9411, 11800, 14250, 14268],
        services: &[
            "datadog-agent",
            "jaeger",
            "jaeger-collector",
            "opentelemetry-collector",
            "otel-collector",
            "pushgateway",
            "pyroscope",
            "statsd",
            "zipkin",
        ],
        domains: &[
            "applicationinsights.azure.com",
            "bugsnag.com",
            "datadoghq.com",
            "datadoghq.eu",
            "honeycomb.io",
            "newrelic.com",
            "nr-data.net",
            "rollbar.com",
            "sentry.io",
        ],
        paths: &[
            "/api/*/envelope",
            "/api/v1/spans",
            "/api/v2/spans",
            "/intake/v2/events",
            "/loki/api",
            "/metrics/job",
        ],
    },
    Auxiliary {
        purpose: "service discovery",
        // Eureka and Nacos.
        ports: &[8761, 8848, 9848],
        services: &["eureka", "nacos"],
        domains: &[],
        paths: &[
            "/eureka/apps",
            "/eureka/v2/apps",
            "/nacos",
            "/v1/agent/check",
            "/v1/agent/self",
            "/v1/agent/service",
            "/v1/catalog/services",
            "/v1/health/service",
            "/v1/status/leader",
        ],
    },
    Auxiliary {
        purpose: "cloud metadata",
        ports: &[],
        services: &[],
        domains: &["169.254.169.254", "metadata.google.internal"],
        paths: &[],
    },
];

impl Auxiliary {
    fn matches(&self, to: &HostPort, request: Option<&RequestLine>) -> bool {
        let path = format!("{}/", request.map_or("", |request| &request.path));
        let host = format!(".{}", to.host);
        self.ports.contains(&to.port)
            || self.services.iter().any(|service| is_named(to, service))
            || self.domains.iter().any(|domain| host.ends_with(&format!(".{domain}")))
            || self.paths.iter().any(|start| path.starts_with(&format!("{start}/")))
    }
}

/// Returns the purpose of a connection that is known to carry no output.
pub fn exemption(to: &HostPort, request: Option<&RequestLine>) -> Option<&'static str> {
    if request.is_some_and(|request| reads_configuration(to, request)) {
        return Some("remote configuration");
    }
    AUXILIARIES.iter().find(|server| server.matches(to, request)).map(|server| server.purpose)
}

/// Recognizes Spring Cloud Config's `/APPLICATION/PROFILE`, and its counterpart in Consul.
fn reads_configuration(to: &HostPort, request: &RequestLine) -> bool {
    let segments: Vec<&str> = request.path.split('/').skip(1).collect();
    let is_server =
        to.port == CONFIG_SERVER_PORT || is_named(to, "config") || is_named(to, "configserver");
    request.method == "GET"
        && match segments[..] {
            ["v1", "kv", "config", ..] => true,
            [_, profile] | [_, profile, _] => is_server && profile != "*",
            _ => false,
        }
}

fn base_name(name: &str) -> String {
    let name = name.to_ascii_lowercase().replace('_', "-");
    SERVICE_SUFFIXES.iter().find_map(|suffix| name.strip_suffix(suffix)).unwrap_or(&name).into()
}

/// Returns whether a host is named after a service, as `payment-service.shop` is after `payment`.
pub fn is_named(to: &HostPort, service: &str) -> bool {
    let label = to.host.split('.').next().unwrap_or_default();
    // Many unrelated hosts begin with `api`.
    base_name(label) == base_name(service) && !to.host.starts_with("api.")
}

/// Returns the kind of server for which a port is reserved.
pub fn kind_by_port(port: u16) -> Option<ServerKind> {
    if let Some(product) = PRODUCTS.iter().find(|product| product.default_port == port && port != 0)
    {
        return Some(ServerKind::Store(product));
    }
    Some(ServerKind::Other(match port {
        KAFKA_PORT => return Some(ServerKind::Kafka),
        21 => "FTP",
        22 => "SSH",
        25 | 465 | 587 | 1025 | 2525 => "SMTP",
        1433 => "SQL Server",
        1521 => "Oracle",
        1883 | 8883 => "MQTT",
        2181 => "ZooKeeper",
        4222 => "NATS",
        5671 | 5672 => "AMQP",
        7687 => "Neo4j",
        9042 => "Cassandra",
        11211 => "Memcached",
        26379 => "Redis Sentinel",
        61616 => "ActiveMQ",
        _ => return None,
    }))
}

fn mentions(to: &HostPort, words: &[&str]) -> bool {
    words.iter().any(|word| to.host.contains(word))
}

/// Returns whether an HTTP request that could be for any API is for a schema registry.
pub fn is_registry(to: &HostPort, request: Option<&RequestLine>) -> bool {
    let is_listing = |request: &RequestLine| request.method == "GET" && request.path == "/subjects";
    mentions(to, &["schema-registry", "schemaregistry", "schema_registry", "karapace", "psrc-"])
        || (to.port == REGISTRY_PORT && request.is_some_and(is_listing))
}

/// Returns whether an address is that of Amazon S3, or has the name of a replacement for it.
pub fn is_object_store(to: &HostPort) -> bool {
    let is_s3 = |label: &str| label == "s3" || label.starts_with("s3-");
    (to.host.ends_with(".amazonaws.com") && to.host.split('.').any(is_s3))
        || is_named(to, "s3")
        || is_named(to, "minio")
}

/// Returns the likely kind of a server whose client is silent, or starts with TLS.
pub fn likely_kind(to: &HostPort) -> Option<ServerKind> {
    // Compose files often publish a port such as 9092 as 9093 or 29092.
    Some(match to.port % 10_000 {
        _ if is_registry(to, None) => ServerKind::Registry,
        9092..=9098 => ServerKind::Kafka,
        3306..=3310 => ServerKind::Store(&MYSQL),
        5432..=5435 => ServerKind::Store(&POSTGRES),
        6379..=6381 => ServerKind::Store(&REDIS),
        _ if to.port % 1_000 == HTTPS_PORT => return None,
        _ if mentions(to, &["kafka", "redpanda"]) => ServerKind::Kafka,
        _ if mentions(to, &["mysql", "mariadb"]) => ServerKind::Store(&MYSQL),
        _ if mentions(to, &["redis", "valkey"]) => ServerKind::Store(&REDIS),
        _ if mentions(to, &["mongo"]) => ServerKind::Store(&MONGODB),
        _ => return None,
    })
}

pub fn is_log_socket(path: &Path) -> bool {
    ["/dev/log", "/run/systemd/journal"].iter().any(|place| path.starts_with(place))
}

/// Returns whether a Unix socket is one that a library tries by itself, and does not need.
pub fn is_optional_socket(path: &Path, exists: bool) -> bool {
    let text = path.to_string_lossy().to_lowercase();
    let is_abstract = text.starts_with('@');
    let path = Path::new("/").join(text.trim_start_matches('@'));
    let path = Path::new("/").join(path.strip_prefix("/var").unwrap_or(&path));
    let is_below =
        |places: &[&str]| places.iter().any(|place| path.starts_with(place.to_lowercase()));
    let is_of_absent_service = !exists && !is_abstract && is_below(&SYSTEM_PLACES);
    (is_below(&SYSTEM_SOCKETS) || is_of_absent_service)
        && !STORE_SOCKETS.iter().any(|name| text.contains(name))
}

/// Returns whether a build tool that connects to an address probably looks for updates.
pub const fn is_update_check(to: &HostPort) -> bool {
    to.port == HTTPS_PORT
}
