//! Reads a connection URL as libpq does.
//!
//! A syntax error quotes nothing, because any part of a malformed URL may be the password.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, ToSocketAddrs as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use nix::unistd::{User, geteuid};
use percent_encoding::percent_decode_str;

use crate::client::Address;
use crate::password::Password;

pub const DEFAULT_PORT: u16 = 5432;
/// The default socket directories of the common builds.
const SOCKET_DIRECTORIES: [&str; 3] = ["/var/run/postgresql", "/run/postgresql", "/tmp"];

/// Returns the socket file of a server.
pub fn socket(directory: &Path, port: u16) -> PathBuf {
    directory.join(format!(".s.PGSQL.{port}"))
}

/// Why a URL cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum UrlError {
    #[error(
        "the PostgreSQL URL or PGSSLMODE requires TLS, which the test does not support; set \
         sslmode=disable, or pass a .sql file to use a private server"
    )]
    RequiresTls,
    #[error(
        "the PostgreSQL host {host} is not local, and is refused because the test creates \
         databases there; pass --allow-remote"
    )]
    NotLocal { host: String },
    #[error("cannot resolve the PostgreSQL host {host}: {source}; check the URL")]
    Unresolved { host: String, source: io::Error },
    #[error(
        "the PostgreSQL URL {0}; write postgres://USER:PASSWORD@HOST:PORT/DATABASE, and \
         percent-encode special characters, such as %40 for @"
    )]
    Syntax(#[from] SyntaxError),
}

/// What is wrong with the text of a URL.
#[derive(Debug, thiserror::Error)]
pub enum SyntaxError {
    #[error("names a service")]
    Service,
    #[error("has several hosts")]
    SeveralHosts,
    #[error("or PGPORT has an invalid port")]
    Port,
    #[error("has no user")]
    NoUser,
    #[error("has a control character")]
    ControlCharacter,
    #[error("has an unknown scheme")]
    Scheme,
    #[error("has a misplaced @")]
    MisplacedAt,
    #[error("has an invalid IPv6 address")]
    Ipv6Address,
    #[error("has a parameter without a value")]
    NoValue,
    #[error("has an invalid percent-encoding")]
    PercentEncoding,
}

pub struct Url {
    /// A name, an IP address or a socket directory.
    pub host: String,
    pub port: u16,
    pub user: String,
    pub password: Password,
    pub database: String,
}

impl Url {
    /// Parses a URL, and takes the missing parts from the environment and the password file.
    pub fn parse(text: &str, env: impl Fn(&str) -> Option<String>) -> Result<Url, UrlError> {
        let parameters = parameters(text)?;
        let get = |key: &str, variable: &str| {
            parameters.get(key).cloned().or_else(|| env(variable)).filter(|text| !text.is_empty())
        };
        let mode = get("sslmode", "PGSSLMODE");
        if mode.is_some_and(|mode| !["disable", "allow", "prefer"].contains(&mode.as_str())) {
            return Err(UrlError::RequiresTls);
        }
        if parameters.contains_key("service") {
            return Err(SyntaxError::Service.into());
        }
        let name = get("host", "PGHOST");
        let host = get("hostaddr", "PGHOSTADDR").or(name.clone());
        if host.as_ref().is_some_and(|host| host.contains(',')) {
            return Err(SyntaxError::SeveralHosts.into());
        }
        let port = get("port", "PGPORT").map_or(Ok(DEFAULT_PORT), |port| port.parse());
        let port = port.map_err(|_| SyntaxError::Port)?;
        let host = host.unwrap_or_else(|| {
            let exists = |directory: &&str| socket(Path::new(directory), port).exists();
            SOCKET_DIRECTORIES.into_iter().find(exists).unwrap_or("localhost").to_owned()
        });
        let user = get("user", "PGUSER").or_else(|| Some(User::from_uid(geteuid()).ok()??.name));
        let user = user.ok_or(SyntaxError::NoUser)?;
        let database = get("dbname", "PGDATABASE").unwrap_or_else(|| user.clone());
        if [&host, &user, &database].iter().any(|part| part.contains(char::is_control)) {
            return Err(SyntaxError::ControlCharacter.into());
        }
        let password = get("password", "PGPASSWORD").or_else(|| {
            let file = get("passfile", "PGPASSFILE").or_else(|| Some(env("HOME")? + "/.pgpass"))?;
            // libpq also ignores a file that other users can access.
            fs::metadata(&file).ok().filter(|file| file.permissions().mode() & 0o077 == 0)?;
            let name = name.as_deref().unwrap_or(&host);
            let name = if SOCKET_DIRECTORIES.contains(&name) { "localhost" } else { name };
            let keys = [name, &port.to_string(), &database, &user];
            find_password(&fs::read_to_string(file).ok()?, keys)
        });
        Ok(Url {
            host,
            port,
            user,
            password: Password::new(password.unwrap_or_default()),
            database,
        })
    }

    /// Returns the address of a local server without a lookup, and refuses any other server.
    pub fn local_address(&self) -> Result<Address, UrlError> {
        let Url { host, port, .. } = self;
        let ips = match host.parse::<IpAddr>() {
            Ok(ip) if ip.to_canonical().is_loopback() => vec![ip],
            _ if host.eq_ignore_ascii_case("localhost") => {
                vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]
            }
            _ if host.starts_with('/') => return Ok(Address::Unix(socket(Path::new(host), *port))),
            _ => {
                return Err(UrlError::NotLocal { host: host.into() });
            }
        };
        Ok(Address::Tcp(ips.into_iter().map(|ip| (ip, *port).into()).collect()))
    }

    /// Looks up the host.
    pub fn remote_address(&self) -> Result<Address, UrlError> {
        let host = self.host.as_str();
        let addresses = (host, self.port)
            .to_socket_addrs()
            .map_err(|error| UrlError::Unresolved { host: host.into(), source: error })?;
        Ok(Address::Tcp(addresses.collect()))
    }
}

fn split(text: &str, separator: char) -> (&str, &str) {
    text.split_once(separator).unwrap_or((text, ""))
}

/// Returns the parts of a URL by libpq's keywords.
fn parameters(text: &str) -> Result<BTreeMap<String, String>, UrlError> {
    let jdbc = text.strip_prefix("jdbc:");
    let (scheme, rest) = jdbc.unwrap_or(text).split_once("://").unwrap_or_default();
    // SQLAlchemy adds the name of a driver.
    let Some("postgres" | "postgresql") = scheme.split('+').next() else {
        return Err(SyntaxError::Scheme.into());
    };
    let credentials = rest.split_once('@').filter(|(before, _)| !before.contains('/'));
    let (credentials, rest) = credentials.unwrap_or(("", rest));
    let (user, password) = split(credentials, ':');
    let (location, query) = split(rest, '?');
    if location.contains('@') || split(credentials, '?').1.contains('=') {
        return Err(SyntaxError::MisplacedAt.into());
    }
    let (server, database) = split(location, '/');
    let (host, port) = match server.strip_prefix('[') {
        _ if server.contains(',') => (server, ""),
        Some(rest) => (rest.split_once("]:").or_else(|| Some((rest.strip_suffix(']')?, ""))))
            .ok_or(SyntaxError::Ipv6Address)?,
        None => split(server, ':'),
    };
    let keys = ["user", "password", "host", "port", "dbname"];
    let parts = keys.into_iter().zip([user, password, host, port, database]);
    let mut parts: Vec<_> = parts.filter(|(_, value)| !value.is_empty()).collect();
    let query = if jdbc.is_some() { &query.replace('+', " ") } else { query };
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        parts.push(match pair {
            "ssl" | "ssl=true" | "requiressl=1" => ("sslmode", "require"),
            _ => pair.split_once('=').ok_or(SyntaxError::NoValue)?,
        });
    }
    parts.into_iter().map(|(key, value)| Ok((decode(key)?, decode(value)?))).collect()
}

fn decode(text: &str) -> Result<String, UrlError> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    let is_valid = text.split('%').skip(1).all(is_escape);
    match percent_decode_str(text).decode_utf8() {
        Ok(decoded) if is_valid && !decoded.contains('\0') => Ok(decoded.into_owned()),
        _ => Err(SyntaxError::PercentEncoding.into()),
    }
}

/// Searches the text of a password file for a host, port, database and user.
pub fn find_password(text: &str, keys: [&str; 4]) -> Option<String> {
    text.lines().find_map(|line| {
        let mut fields = vec![String::new()];
        let mut characters = line.chars();
        while let Some(character) = characters.next() {
            match character {
                ':' => fields.push(String::new()),
                '\\' => fields.last_mut()?.push(characters.next().unwrap_or('\\')),
                _ => fields.last_mut()?.push(character),
            }
        }
        let matches = fields.iter().zip(keys).all(|(field, key)| field == "*" || field == key);
        fields.into_iter().nth(keys.len()).filter(|_| matches)
    })
}
