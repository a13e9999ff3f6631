//! Reads a node's listeners and their security protocols from Kafka's settings.

use std::net::{IpAddr, ToSocketAddrs};
use std::sync::Arc;

use seedlog::ids::Endpoint;
use seedlog_wire::Role;

use super::tls::ClientAuth;
use crate::address::endpoint;
use crate::settings::Settings;

/// The security protocol of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Plaintext,
    Ssl,
    SaslPlaintext,
    SaslSsl,
}

impl Protocol {
    const ALL: [Protocol; 4] =
        [Protocol::Plaintext, Protocol::Ssl, Protocol::SaslPlaintext, Protocol::SaslSsl];

    pub const fn name(self) -> &'static str {
        match self {
            Protocol::Plaintext => "PLAINTEXT",
            Protocol::Ssl => "SSL",
            Protocol::SaslPlaintext => "SASL_PLAINTEXT",
            Protocol::SaslSsl => "SASL_SSL",
        }
    }

    pub fn read(name: &str) -> Result<Protocol, String> {
        let found = Protocol::ALL.into_iter().find(|protocol| protocol.name() == name.trim());
        let all = Protocol::ALL.map(Protocol::name).join(", ");
        found.ok_or_else(|| format!("{name:?}: expected one of {all}"))
    }

    pub fn is_encrypted(self) -> bool {
        matches!(self, Protocol::Ssl | Protocol::SaslSsl)
    }

    pub fn has_passwords(self) -> bool {
        matches!(self, Protocol::SaslPlaintext | Protocol::SaslSsl)
    }
}

/// A named address on which a node listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    pub name: Arc<str>,
    pub protocol: Protocol,
    pub at: Endpoint,
    /// The advertised address.
    pub found: Endpoint,
}

const LISTENERS: &str = "listeners";
const ADVERTISED: &str = "advertised.listeners";
const PROTOCOLS: &str = "listener.security.protocol.map";
const CONTROLLERS: &str = "controller.listener.names";
const BROKERS: &str = "inter.broker.listener.name";

/// Splits a comma-separated list.
fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Returns the security protocol of a listener. If it is not mapped, the listener's name decides.
pub fn protocol(settings: &Settings, name: &str) -> Result<Protocol, String> {
    let by_name = Protocol::read(name).unwrap_or(Protocol::Plaintext);
    let Some(given) = settings.get(PROTOCOLS) else { return Ok(by_name) };
    let of_this = |item: &str| {
        let (other, protocol) = item.split_once(':')?;
        (other.trim() == name).then(|| Protocol::read(protocol))
    };
    given.parse(|list| items(list).find_map(of_this).unwrap_or(Ok(by_name)))
}

/// Returns the name of the controller listener.
pub fn of_controllers(settings: &Settings) -> String {
    let named = settings.get(CONTROLLERS);
    let first = named.and_then(|given| items(&given.value).next());
    first.unwrap_or("CONTROLLER").to_owned()
}

/// Returns the names and addresses in a listener setting that belong to this role.
fn addresses(settings: &Settings, name: &str, role: Role) -> Result<Vec<(String, String)>, String> {
    let controllers = settings.get(CONTROLLERS).map(|given| &*given.value).unwrap_or_default();
    let is_own =
        |name: &str| items(controllers).any(|other| other == name) == (role == Role::Controller);
    let Some(given) = settings.get(name) else { return Ok(Vec::new()) };
    given.parse(|list| {
        let split = |item: &str| {
            let parts = item.split_once("://").map(|(name, at)| (name.to_owned(), at.to_owned()));
            parts.ok_or_else(|| format!("{item:?}: expected NAME://HOST:PORT"))
        };
        let all = items(list).map(split).collect::<Result<Vec<_>, String>>()?;
        let own: Vec<_> = all.into_iter().filter(|(name, _)| is_own(name)).collect();
        for (at, (name, _)) in own.iter().enumerate() {
            if own[..at].iter().any(|(other, _)| other == name) {
                return Err(format!("listener {name} is listed twice"));
            }
        }
        Ok(own)
    })
}

fn address(
    settings: &Settings,
    setting: &str,
    (name, at): &(String, String),
) -> Result<Endpoint, String> {
    let read = if at.starts_with(':') {
        Err(format!("{name}://{at}: the host is missing; add one, such as 127.0.0.1"))
    } else {
        endpoint(at)
    };
    // The default address is always valid, so the error comes from the setting.
    read.map_err(|why| settings.get(setting).map_or_else(|| why.clone(), |given| given.wrong(&why)))
}

/// The command-line options that override listener settings.
#[derive(Default)]
pub struct Arguments {
    pub listen: Option<Endpoint>,
    pub advertise: Option<Endpoint>,
}

/// Returns a node's listeners with their advertised addresses. Uses `default` if none is
/// configured.
pub fn read(
    settings: &Settings,
    role: Role,
    arguments: Arguments,
    default: Endpoint,
) -> Result<Vec<Listener>, String> {
    let mut own = addresses(settings, LISTENERS, role)?;
    let mut found = addresses(settings, ADVERTISED, role)?;
    let Arguments { listen, advertise } = arguments;
    if own.len() > 1 && (listen.is_some() || advertise.is_some()) {
        let why = format!(
            "--listen and --advertise require a single listener, but there are {}",
            own.len()
        );
        return Err(format!("{why}; set {LISTENERS} and {ADVERTISED} instead"));
    }
    if own.is_empty() {
        let name = match role {
            Role::Broker => "PLAINTEXT".to_owned(),
            Role::Controller => of_controllers(settings),
        };
        own.push((name, default.to_string()));
    }
    // With a single listener, the names do not have to match.
    if let ([(name, _)], [(other, _)]) = (&own[..], &mut found[..]) {
        other.clone_from(name);
    }
    let unknown = found.iter().find(|(name, _)| !own.iter().any(|(own, _)| own == name));
    if let Some((name, _)) = unknown {
        return Err(format!("{ADVERTISED} contains {name}, which is not in {LISTENERS}"));
    }
    let listener = |item: &(String, String)| {
        let at = listen.clone().map_or_else(|| address(settings, LISTENERS, item), Ok)?;
        let elsewhere = found.iter().find(|(name, _)| *name == item.0);
        let elsewhere = elsewhere.map(|item| address(settings, ADVERTISED, item)).transpose()?;
        let found = advertise.clone().or(elsewhere);
        if role == Role::Broker && found.is_none() && matches!(&*at.host, "0.0.0.0" | "::" | "[::]")
        {
            let host = &at.host;
            return Err(format!(
                "clients cannot connect to {host}; pass --advertise HOST:PORT, or set {ADVERTISED}"
            ));
        }
        let found = found.unwrap_or_else(|| at.clone());
        let protocol = protocol(settings, &item.0)?;
        Ok(Listener { name: (&*item.0).into(), protocol, at, found })
    };
    own.iter().map(listener).collect()
}

/// Returns the name and protocol of the single listener that each broker of `seedlog up` has.
pub fn of_up(settings: &Settings) -> Result<(String, Protocol), String> {
    let first = addresses(settings, LISTENERS, Role::Broker)?.into_iter().next();
    let name = first.map_or_else(|| "PLAINTEXT".to_owned(), |(name, _)| name);
    let protocol = protocol(settings, &name)?;
    Ok((name, protocol))
}

/// Returns the index of the inter-broker listener.
pub fn of_brokers(settings: &Settings, all: &[Listener]) -> Result<usize, String> {
    let by_name = |name: &str| all.iter().position(|listener| &*listener.name == name);
    if let Some(given) = settings.get(BROKERS) {
        let missing =
            || given.wrong(format!("{} is not a listener name in {LISTENERS}", given.value));
        return by_name(given.value.trim()).ok_or_else(missing);
    }
    let protocol = settings.get("security.inter.broker.protocol");
    let protocol = protocol.map_or("PLAINTEXT", |given| given.value.trim());
    let only = (all.len() == 1).then_some(0);
    let missing = || format!("there are several listeners; set {BROKERS}=NAME to choose one");
    by_name(protocol).or(only).ok_or_else(missing)
}

/// Returns whether an address is reachable only from this machine.
pub fn is_loopback(at: &Endpoint) -> bool {
    let host = at.host.trim_matches(['[', ']']);
    if let Ok(address) = host.parse::<IpAddr>() {
        return address.is_loopback();
    }
    // A name that does not resolve is reported later, when binding fails.
    let found = (host, at.port).to_socket_addrs();
    found.map_or(true, |mut all| all.all(|address| address.ip().is_loopback()))
}

/// Returns whether a listener requests client certificates. For SASL_SSL, only the
/// listener-specific setting counts (KIP-684).
pub fn client_auth(settings: &Settings, listener: &Listener) -> ClientAuth {
    let scope = settings.of(&listener.name);
    let given = match listener.protocol {
        Protocol::Ssl => scope.get("ssl.client.auth"),
        Protocol::SaslSsl => scope.own("ssl.client.auth"),
        Protocol::Plaintext | Protocol::SaslPlaintext => None,
    };
    match given.map(|given| &*given.value) {
        Some("required") => ClientAuth::Required,
        Some("requested") => ClientAuth::Requested,
        Some(_) | None => ClientAuth::None,
    }
}

/// Rejects a listener on a non-loopback address that does not authenticate clients.
pub fn check_open(settings: &Settings, listener: &Listener) -> Result<(), String> {
    let authenticates = listener.protocol.has_passwords()
        || client_auth(settings, listener) == ClientAuth::Required;
    if authenticates || is_loopback(&listener.at) {
        return Ok(());
    }
    let Listener { name, at, .. } = listener;
    Err(format!(
        "listener {name} on {at} does not authenticate clients, so anyone who can reach it could \
         read, change and delete all data. Either:\n  enable authentication with --set \
         listeners=SASL_SSL://{at} (see docs/how-to/run-the-server.md), or\n  pass \
         --allow-unauthenticated if the network is trusted"
    ))
}
