//! Reads a node's listeners and their security protocols from Kafka's settings.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::Arc;

use seedlog::config::known::items;
use seedlog::ids::Endpoint;
use seedlog_wire::Role;

use super::tls::ClientAuth;
use crate::address::{LOOPBACK, endpoint};
use crate::error::{ListenerError, SettingError};
use crate::log::warn;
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

    pub fn read(name: &str) -> Result<Protocol, SettingError> {
        let is_named = |protocol: &Protocol| protocol.name().eq_ignore_ascii_case(name.trim());
        let found = Protocol::ALL.into_iter().find(is_named);
        let all = Protocol::ALL.map(Protocol::name).join(", ");
        found.ok_or_else(|| {
            ListenerError::UnknownProtocol { name: name.to_string(), supported: all }.into()
        })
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
    pub advertised: Endpoint,
}

pub const LISTENERS: &str = "listeners";
pub const ADVERTISED: &str = "advertised.listeners";
const PROTOCOLS: &str = "listener.security.protocol.map";
const CONTROLLERS: &str = "controller.listener.names";
const BROKERS: &str = "inter.broker.listener.name";

/// Returns the entries of `listener.security.protocol.map`. As in Kafka, listener names are
/// converted to upper case everywhere.
fn protocols(settings: &Settings) -> Result<BTreeMap<String, Protocol>, SettingError> {
    let mut all = BTreeMap::new();
    let Some(given) = settings.get(PROTOCOLS) else { return Ok(all) };
    for item in items(&given.value) {
        let to_error = |error: SettingError| given.error(error.at(PROTOCOLS));
        let parts = item.split_once(':');
        let (name, protocol) = parts.ok_or_else(|| {
            to_error(ListenerError::InvalidProtocolEntry { item: item.to_string() }.into())
        })?;
        let name = name.trim().to_uppercase();
        let protocol = Protocol::read(protocol).map_err(to_error)?;
        if all.insert(name.clone(), protocol).is_some_and(|other| other != protocol) {
            return Err(to_error(ListenerError::TwoProtocols { name }.into()));
        }
    }
    Ok(all)
}

/// Returns the names in `controller.listener.names`.
fn controller_names(settings: &Settings) -> Vec<String> {
    items(settings.get(CONTROLLERS).map_or("", |given| &given.value))
        .map(str::to_uppercase)
        .collect()
}

/// Returns the security protocol of a listener, which must be mapped or be its name.
fn protocol(settings: &Settings, name: &str) -> Result<Protocol, SettingError> {
    if let Some(protocol) = protocols(settings)?.get(name).copied().or(Protocol::read(name).ok()) {
        return Ok(protocol);
    }
    // As in Kafka, a controller listener is PLAINTEXT if no setting mentions any other protocol.
    let controllers = controller_names(settings);
    let listeners = entries(settings, LISTENERS)?.into_iter().map(|(name, _)| name);
    let mut named =
        listeners.chain(controllers.clone()).filter_map(|name| Protocol::read(&name).ok());
    if controllers.iter().any(|controller| controller == name)
        && settings.get(PROTOCOLS).is_none()
        && named.all(|protocol| protocol == Protocol::Plaintext)
    {
        return Ok(Protocol::Plaintext);
    }
    let all = Protocol::ALL.map(Protocol::name).join(", ");
    Err(ListenerError::NoProtocol { name: name.to_string(), supported: all }.into())
}

/// Returns the name of the controller listener.
pub fn of_controllers(settings: &Settings) -> String {
    controller_names(settings).into_iter().next().unwrap_or_else(|| "CONTROLLER".to_owned())
}

/// Returns the security protocol of the controller listener. It is PLAINTEXT if no setting names
/// that listener.
pub fn controller_protocol(settings: &Settings) -> Result<Protocol, SettingError> {
    let name = of_controllers(settings);
    if controller_names(settings).is_empty() && !protocols(settings)?.contains_key(&name) {
        return Ok(Protocol::Plaintext);
    }
    protocol(settings, &name)
}

/// Returns all listener names that the settings define. Fails if one has no security protocol.
pub fn known_names(settings: &Settings) -> Result<BTreeSet<String>, SettingError> {
    let bound = entries(settings, LISTENERS)?;
    let advertised = entries(settings, ADVERTISED)?;
    let mut names: BTreeSet<String> = bound.iter().map(|(name, _)| name.clone()).collect();
    if bound.is_empty() {
        names.insert(Protocol::Plaintext.name().to_owned());
    }
    names.extend(controller_names(settings));
    for name in names.iter().chain(advertised.iter().map(|(name, _)| name)) {
        protocol(settings, name)?;
    }
    names.extend(protocols(settings)?.into_keys().chain([of_controllers(settings)]));
    Ok(names)
}

/// Returns the names and addresses in a listener setting. A host may be empty.
fn entries(settings: &Settings, setting: &str) -> Result<Vec<(String, Endpoint)>, SettingError> {
    let mut all: Vec<(String, Endpoint)> = Vec::new();
    let Some(given) = settings.get(setting) else { return Ok(all) };
    for item in items(&given.value) {
        let to_error = || given.error(ListenerError::InvalidEntry { item: item.to_string() });
        let (name, at) = item.split_once("://").ok_or_else(to_error)?;
        let name = name.to_uppercase();
        if all.iter().any(|(other, _)| *other == name) {
            return Err(given.error(ListenerError::Duplicate { name }));
        }
        all.push((name, endpoint(at).map_err(|reason| given.error(reason))?));
    }
    Ok(all)
}

/// Returns the entries of a listener setting that belong to this role.
pub fn addresses(
    settings: &Settings,
    setting: &str,
    role: Role,
) -> Result<Vec<(String, Endpoint)>, SettingError> {
    let controllers = controller_names(settings);
    let mut all = entries(settings, setting)?;
    all.retain(|(name, _)| controllers.contains(name) == (role == Role::Controller));
    Ok(all)
}

/// The command-line options that affect listeners.
#[derive(Default)]
pub struct Arguments {
    pub listen: Option<Endpoint>,
    pub advertise: Option<Endpoint>,
    pub allow_unauthenticated: bool,
}

/// Returns a node's listeners with their advertised addresses. Uses `default` if none is
/// configured.
pub fn read(
    settings: &Settings,
    role: Role,
    arguments: &Arguments,
    default: Endpoint,
) -> Result<Vec<Listener>, SettingError> {
    let mut bound = addresses(settings, LISTENERS, role)?;
    let mut found = addresses(settings, ADVERTISED, role)?;
    if bound.len() > 1 && (arguments.listen.is_some() || arguments.advertise.is_some()) {
        return Err(ListenerError::AmbiguousArguments { count: bound.len() }.into());
    }
    if bound.is_empty() {
        // A listener of the other role on this port was meant for this node.
        let port = arguments.listen.as_ref().unwrap_or(&default).port;
        if let Some((name, _)) =
            entries(settings, LISTENERS)?.iter().find(|(_, at)| at.port == port)
        {
            return Err(ListenerError::OtherRole { name: name.to_string(), port }.into());
        }
        let name = match role {
            Role::Broker => Protocol::Plaintext.name().to_owned(),
            Role::Controller => of_controllers(settings),
        };
        bound.push((name, default));
    }
    // With a single listener, the names do not have to match, but the protocols do.
    if let ([(name, _)], [(other, _)]) = (&bound[..], &mut found[..])
        && protocol(settings, name).ok() == protocol(settings, other).ok()
    {
        other.clone_from(name);
    }
    let unknown =
        found.iter().find(|(name, _)| !bound.iter().any(|(bound_name, _)| bound_name == name));
    if let Some((name, _)) = unknown {
        return Err(ListenerError::AdvertisedButNotBound { name: name.to_string() }.into());
    }
    let listener = |(name, at): (String, Endpoint)| {
        let protocol = match role {
            Role::Controller if name == of_controllers(settings) => controller_protocol(settings)?,
            Role::Controller | Role::Broker => protocol(settings, &name)?,
        };
        let found = found.iter().find(|(other, _)| *other == name).map(|(_, at)| at.clone());
        let at = arguments.listen.clone().unwrap_or(at);
        let found = arguments.advertise.clone().or(found).unwrap_or_else(|| at.clone());
        let listener = Listener { name: name.into(), protocol, at, advertised: found };
        complete(settings, listener, role, arguments.allow_unauthenticated)
    };
    bound.into_iter().map(listener).collect()
}

fn is_wildcard(at: &Endpoint) -> bool {
    matches!(&*at.host, "0.0.0.0" | "::" | "[::]")
}

/// Fills in the hosts that a listener leaves empty, and checks its addresses.
fn complete(
    settings: &Settings,
    mut listener: Listener,
    role: Role,
    allow_unauthenticated: bool,
) -> Result<Listener, SettingError> {
    if role == Role::Broker && is_wildcard(&listener.advertised) {
        let host = &listener.advertised.host;
        return Err(ListenerError::WildcardHost { host: host.to_string() }.into());
    }
    if listener.at.host.is_empty() {
        // In Kafka, an empty host means all interfaces.
        listener.at.host = "0.0.0.0".into();
        if !allow_unauthenticated && check_exposure(settings, &listener).is_err() {
            listener.at.host = LOOPBACK.into();
            warn(format_args!(
                "listener {} does not authenticate clients, so it listens only on {}; pass \
                 --allow-unauthenticated to listen on all interfaces",
                listener.name, listener.at
            ));
        }
    }
    if listener.advertised.host.is_empty() {
        let name = nix::unistd::gethostname().ok().filter(|_| !is_loopback(&listener.at));
        listener.advertised.host =
            name.map_or(LOOPBACK.into(), |name| name.to_string_lossy().into());
    }
    if !allow_unauthenticated {
        check_exposure(settings, &listener)?;
    }
    Ok(listener)
}

/// The single listener that each broker of `seedlog up` has.
pub struct UpListener {
    pub name: String,
    pub protocol: Protocol,
    /// The address that the first broker advertises to clients, if it is set.
    pub advertised: Option<Endpoint>,
}

/// Returns the listener of the brokers of `seedlog up`, of which the first listens on `port`.
pub fn up_listener(settings: &Settings, port: u16) -> Result<UpListener, SettingError> {
    let first = addresses(settings, LISTENERS, Role::Broker)?.into_iter().next();
    if first.is_none() && !entries(settings, LISTENERS)?.is_empty() {
        return Err(ListenerError::NoneForBrokers.into());
    }
    let (name, given_port) =
        first.map_or(("PLAINTEXT".to_owned(), port), |(name, at)| (name, at.port));
    let protocol = protocol(settings, &name)?;
    let all = addresses(settings, ADVERTISED, Role::Broker)?;
    let advertised = all.iter().find(|(other, _)| *other == name).map(|(_, at)| Endpoint {
        host: if at.host.is_empty() { LOOPBACK.into() } else { Arc::clone(&at.host) },
        // A port that is not mapped to another follows --port.
        port: if at.port == given_port { port } else { at.port },
    });
    if let (None, Some((other, _))) = (&advertised, all.first()) {
        return Err(ListenerError::OtherAdvertised { other: other.to_string(), name }.into());
    }
    if let Some(at) = advertised.as_ref().filter(|at| at.port == 0 || is_wildcard(at)) {
        return Err(ListenerError::UnreachableAdvertised { at: at.clone() }.into());
    }
    Ok(UpListener { name, protocol, advertised })
}

/// Fails if the settings select an inter-broker listener that they do not define.
pub fn check_inter_broker(settings: &Settings) -> Result<(), SettingError> {
    let mut names: Vec<String> =
        addresses(settings, LISTENERS, Role::Broker)?.into_iter().map(|(name, _)| name).collect();
    if names.is_empty() {
        names.push(Protocol::Plaintext.name().to_owned());
    }
    for setting in [BROKERS, "security.inter.broker.protocol"] {
        let Some(given) = settings.get(setting).filter(|given| !given.value.is_empty()) else {
            continue;
        };
        let requested = given.value.to_uppercase();
        let has_protocol = |name: &str| {
            protocol(settings, name).is_ok_and(|protocol| protocol.name() == requested)
        };
        if !names
            .iter()
            .any(|name| *name == requested || (setting != BROKERS && has_protocol(name)))
        {
            return Err(given.error(ListenerError::InterBrokerNotBound { setting, requested }));
        }
    }
    Ok(())
}

/// Returns the index of the inter-broker listener.
pub fn of_brokers(settings: &Settings, all: &[Listener]) -> Result<usize, SettingError> {
    let by_name =
        |name: &str| all.iter().position(|listener| listener.name.eq_ignore_ascii_case(name));
    if let Some(given) = settings.get(BROKERS).filter(|given| !given.value.is_empty()) {
        let missing =
            || given.error(ListenerError::UnknownInterBrokerName { name: given.value.to_string() });
        return by_name(&given.value).ok_or_else(missing);
    }
    let only = (all.len() == 1).then_some(0);
    if let Some(given) = settings.get("security.inter.broker.protocol") {
        let only = only.filter(|only| all[*only].protocol.name() == given.value);
        let reason = ListenerError::UnknownInterBrokerProtocol { name: given.value.to_string() };
        return by_name(&given.value).or(only).ok_or_else(|| given.error(reason));
    }
    let missing = || ListenerError::AmbiguousInterBroker.into();
    by_name("PLAINTEXT").or(only).ok_or_else(missing)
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
        Protocol::SaslSsl => scope.prefixed("ssl.client.auth"),
        Protocol::Plaintext | Protocol::SaslPlaintext => None,
    };
    match given.map(|given| &*given.value) {
        Some("required") => ClientAuth::Required,
        Some("requested") => ClientAuth::Requested,
        Some(_) | None => ClientAuth::None,
    }
}

/// Rejects a listener on a non-loopback address that does not authenticate clients.
pub fn check_exposure(settings: &Settings, listener: &Listener) -> Result<(), SettingError> {
    let authenticates = listener.protocol.has_passwords()
        || client_auth(settings, listener) == ClientAuth::Required;
    if authenticates || is_loopback(&listener.at) {
        return Ok(());
    }
    let Listener { name, at, .. } = listener;
    Err(ListenerError::Unauthenticated { name: name.to_string(), at: at.clone() }.into())
}
