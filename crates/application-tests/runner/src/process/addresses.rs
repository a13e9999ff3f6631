//! Finds the addresses of servers in commands, variables and configuration files.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::ops::Range;

pub const POSTGRES_PORT: u16 = 5432;
const PADDING: [char; 4] = [' ', '\t', '"', '\''];
const LOCAL_NAMES: [&str; 4] =
    ["localhost", "localhost.localdomain", "ip6-localhost", "host.docker.internal"];

/// A name is never looked up, since it may have nothing to do with the test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Host {
    Local,
    Remote(IpAddr),
    Name(String),
    Unknown,
}

impl From<IpAddr> for Host {
    fn from(address: IpAddr) -> Host {
        let address = address.to_canonical();
        let is_local = address.is_loopback() || UdpSocket::bind((address, 0)).is_ok();
        if is_local { Host::Local } else { Host::Remote(address) }
    }
}

impl Host {
    pub fn parse(text: &str) -> Host {
        let name = text.trim_matches(['[', ']', '.']).to_ascii_lowercase();
        if let Ok(address) = name.parse::<IpAddr>() {
            address.into()
        } else if name.is_empty() || name.contains(['{', '}', '$']) {
            Host::Unknown
        } else if LOCAL_NAMES.contains(&name.as_str())
            || name.ends_with(".localhost")
            || ["/", "%2f", "127."].iter().any(|start| name.starts_with(start))
        {
            Host::Local
        } else {
            Host::Name(name)
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    pub host: Host,
    pub port: u16,
}

impl From<SocketAddr> for Endpoint {
    fn from(address: SocketAddr) -> Endpoint {
        Endpoint { host: address.ip().into(), port: address.port() }
    }
}

impl Endpoint {
    pub fn matches(&self, other: &Endpoint) -> bool {
        self.port == other.port
            && (self.host == other.host || [&self.host, &other.host].contains(&&Host::Unknown))
    }

    /// Returns whether an address may be its own. A name may stand for any.
    pub fn may_be_at(&self, address: SocketAddr) -> bool {
        self.port == address.port()
            && (matches!(self.host, Host::Name(_)) || self.matches(&address.into()))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    Url,
    Jdbc,
    /// Settings such as `port=5432 dbname=shop`, or a variable such as `PGPORT`.
    PostgresSettings,
    /// A host and a port that may belong to any kind of server.
    Other,
}

/// Replaces a part of an address with the placeholders of the proxy.
pub struct Edit {
    pub bytes: Range<usize>,
    pub text: &'static str,
}

pub struct Mention {
    pub endpoint: Endpoint,
    pub form: Form,
    /// The first one is at the port, if there is one.
    pub edits: Vec<Edit>,
}

/// Returns the place of `part`, which is a slice of `text`.
fn place(text: &str, part: &str) -> Range<usize> {
    let start = part.as_ptr().addr() - text.as_ptr().addr();
    start..start + part.len()
}

fn until<'a>(text: &'a str, ends: &str) -> &'a str {
    text.split(|character| ends.contains(character)).next().unwrap_or(text)
}

fn is_in_name(character: char) -> bool {
    character.is_ascii_alphanumeric() || "._-".contains(character)
}

fn last_name(text: &str) -> &str {
    &text[text.trim_end_matches(is_in_name).len()..]
}

fn leading_port(text: &str) -> Option<&str> {
    let word = text.split(|character| !is_in_name(character)).next()?;
    word.parse::<u16>().is_ok().then_some(word)
}

fn whole_address(endpoint: Endpoint, form: Form, bytes: Range<usize>) -> Mention {
    Mention { endpoint, form, edits: vec![Edit { bytes, text: "{postgres-host}:{postgres-port}" }] }
}

/// Reads the hosts of the PostgreSQL URL whose `://` is at a byte.
fn in_url(text: &str, at: usize) -> Vec<Mention> {
    let scheme = text[..at].rsplit([' ', '\n', '=', '"', '\'', '/']).next().unwrap_or_default();
    if scheme != "ecto"
        && !["postgres", "postgis", "pgsql", "pgx"].iter().any(|name| scheme.contains(name))
    {
        return Vec::new();
    }
    let form = if scheme.contains("jdbc") { Form::Jdbc } else { Form::Url };
    let url = until(&text[at + "://".len()..], " \t\r\n\"'<\0");
    let hosts = until(url, "/?").rsplit('@').next().unwrap_or_default();
    let mut found = Vec::new();
    for address in hosts.split(',').filter(|address| !address.is_empty()) {
        let parts = address.rsplit_once(':').filter(|_| !address.ends_with(']'));
        let host = Host::parse(parts.map_or(address, |(host, _)| host));
        let port = match parts {
            Some((_, port)) => port.parse().ok(),
            None => (host != Host::Unknown && !url.contains("port=")).then_some(POSTGRES_PORT),
        };
        let bytes = place(text, address);
        found.extend(port.map(|port| whole_address(Endpoint { host, port }, form, bytes)));
    }
    found
}

/// Reads the `HOST:PORT` whose colon is at a byte.
fn host_and_port(text: &str, at: usize) -> Option<Mention> {
    let port = leading_port(&text[at + 1..])?;
    let before = &text[..at];
    let host =
        if before.ends_with(']') { &before[before.rfind('[')?..] } else { last_name(before) };
    let endpoint = Endpoint { host: Host::parse(host), port: port.parse().ok()? };
    let bytes = at - host.len()..place(text, port).end;
    (!host.is_empty()).then(|| whole_address(endpoint, Form::Other, bytes))
}

/// An option or an assignment. In its key, the synonyms of `host` and `port` are replaced.
struct Setting<'a> {
    key: String,
    value: &'a str,
}

impl<'a> Setting<'a> {
    fn read(text: &'a str, name: &'a str) -> Option<Setting<'a>> {
        if let Some(value) = name.strip_prefix("-p").and_then(leading_port) {
            return Some(Setting { key: "port".into(), value });
        }
        let rest = &text[place(text, name).end..];
        let rest = rest.trim_start_matches(PADDING);
        let is_assigned = rest.starts_with(['=', ':', '>']) && !rest.starts_with("::");
        let value = rest[usize::from(is_assigned)..].trim_start_matches(PADDING);
        let key = match name.to_ascii_lowercase().as_str() {
            "-p" => "port".into(),
            "-h" | "server" | "hostaddr" | "hostname" => "host".into(),
            key => {
                let key = key.trim_start_matches('-');
                key.replace("portnumber", "port").replace("servername", "host")
            }
        };
        (is_assigned || name.starts_with('-'))
            .then(|| Setting { key, value: until(value, " \t\r\n\"';&,<\0") })
    }

    /// Combines a port with the nearest host of the same prefix.
    fn mention(&self, text: &str, all: &[Setting<'_>]) -> Option<Mention> {
        let prefix = self.key.strip_suffix("port")?;
        let port = leading_port(self.value)?;
        let bytes = place(text, port);
        let hosts = all.iter().filter(|other| other.key.strip_suffix("host") == Some(prefix));
        let host = hosts.min_by_key(|host| place(text, host.value).start.abs_diff(bytes.start));
        let is_postgres = prefix.starts_with("pg")
            || prefix.contains("postgres")
            || (prefix.is_empty() && has_connection_string(text));
        let mut edits = vec![Edit { bytes, text: "{postgres-port}" }];
        edits.extend(
            host.map(|host| Edit { bytes: place(text, host.value), text: "{postgres-host}" }),
        );
        let host = host.map_or(Host::Unknown, |host| Host::parse(host.value));
        let form = if is_postgres { Form::PostgresSettings } else { Form::Other };
        Some(Mention { endpoint: Endpoint { host, port: port.parse().ok()? }, form, edits })
    }
}

fn has_connection_string(text: &str) -> bool {
    ["dbname=", "postgres://", "postgresql://"].iter().any(|part| text.contains(part))
        || is_npgsql(text)
}

fn is_npgsql(text: &str) -> bool {
    ["Host=", "Database=", ";"].iter().all(|part| text.contains(part))
}

fn in_settings(text: &str) -> Vec<Mention> {
    let names = text.split(|character| !is_in_name(character)).filter(|name| !name.is_empty());
    let all: Vec<Setting<'_>> = names.filter_map(|name| Setting::read(text, name)).collect();
    let mut found = Vec::from_iter(all.iter().filter_map(|setting| setting.mention(text, &all)));
    if is_npgsql(text)
        && all.iter().all(|setting| setting.key != "port")
        && let Some(host) = all.iter().find(|setting| setting.key == "host")
        && !host.value.contains([':', '{', '$'])
    {
        let endpoint = Endpoint { host: Host::parse(host.value), port: POSTGRES_PORT };
        found.push(whole_address(endpoint, Form::PostgresSettings, place(text, host.value)));
    }
    found
}

/// Returns the addresses in some text. Those in URLs come first, and may be repeated.
pub fn mentions(text: &str) -> Vec<Mention> {
    let mut found = Vec::from_iter(text.match_indices("://").flat_map(|(at, _)| in_url(text, at)));
    found.extend(text.match_indices(':').filter_map(|(at, _)| host_and_port(text, at)));
    found.extend(in_settings(text));
    found
}
