//! Checks the security settings as a whole, so that none is ignored without a message.

use seedlog::config::known;
use seedlog_wire::Role;

use super::listeners::{self, Listener, Protocol};
use crate::error::{ListenerError, SettingError};
use crate::log::{warn, warn_no_effect};
use crate::settings::{Settings, base_name, listener_of};

/// Kafka's own classes for the settings in [`PLUGINS`], whose behavior seedlog has built in.
const BUILT_IN: [&str; 4] = [
    "authenticator.DefaultKafkaPrincipalBuilder",
    "plain.internals.PlainServerCallbackHandler",
    "scram.internals.ScramServerCallbackHandler",
    "ssl.DefaultSslEngineFactory",
];

/// Settings that replace a part of authentication with a Java class.
const PLUGINS: [&str; 4] = [
    "principal.builder.class",
    "sasl.server.callback.handler.class",
    "security.providers",
    "ssl.engine.factory.class",
];

/// Settings whose values are one of a few words, in any case.
const CHOICES: [(&str, &[&str]); 4] = [
    ("ssl.protocol", &["TLS", "TLSV1.2", "TLSV1.3"]),
    ("ssl.keystore.type", &["PEM", "JKS", "PKCS12"]),
    ("ssl.truststore.type", &["PEM", "JKS", "PKCS12"]),
    ("ssl.endpoint.identification.algorithm", &["HTTPS"]),
];

/// Rejects security settings that seedlog cannot honor, or that name no listener.
pub fn validate(settings: &Settings, role: Role) -> Result<(), SettingError> {
    let names = listeners::known_names(settings)?;
    // A controller may be given the brokers' settings without their listeners.
    let knows_all = role == Role::Broker || settings.get("listeners").is_some();
    for (name, given) in settings.iter() {
        let setting = base_name(name);
        let value = &*given.value;
        if let Some(listener) =
            listener_of(name).filter(|listener| knows_all && !names.contains(listener))
        {
            let names = names.into_iter().collect::<Vec<_>>().join(", ");
            return Err(given.error(ListenerError::UnknownInSetting {
                name: name.to_string(),
                listener,
                names,
            }));
        }
        if value.is_empty() {
            continue;
        }
        let class = value.strip_prefix("org.apache.kafka.common.security.");
        if PLUGINS.contains(&setting) && !class.is_some_and(|class| BUILT_IN.contains(&class)) {
            return Err(given.error(SettingError::JavaClass { name: name.to_string() }));
        }
        let choices = CHOICES.iter().find(|(known, _)| *known == setting).map(|(_, all)| *all);
        if let Some(all) = choices.filter(|all| !all.contains(&&*value.to_uppercase())) {
            return Err(given.error(SettingError::InvalidChoice {
                name: name.to_string(),
                value: value.to_string(),
                choices: all.join(", "),
            }));
        }
    }
    Ok(())
}

/// Warns about the listener settings that do not apply to any of a broker's listeners.
pub fn warn_about_unused(settings: &Settings, open: &[Listener]) {
    let controllers = listeners::of_controllers(settings);
    let mut used: Vec<(&str, Protocol)> =
        open.iter().map(|listener| (&*listener.name, listener.protocol)).collect();
    used.extend(listeners::controller_protocol(settings).map(|protocol| (&*controllers, protocol)));
    for (name, given) in settings.iter() {
        let setting = base_name(name);
        let listener = listener_of(name);
        let mut protocols = used
            .iter()
            .filter(|(known, _)| listener.as_ref().is_none_or(|listener| listener == known));
        let is_used = if !known::listeners_heed(setting) {
            // Such a setting has no effect for one listener. The general ones are reported
            // elsewhere.
            listener.is_none()
        } else if setting == "ssl.client.auth" && listener.is_none() {
            // KIP-684: for SASL_SSL, only the listener's own setting counts.
            given.value == "none" || protocols.any(|(_, protocol)| *protocol == Protocol::Ssl)
        } else if setting.starts_with("ssl.") {
            protocols.any(|(_, protocol)| protocol.is_encrypted())
        } else if setting == "sasl.jaas.config" && name.matches('.').count() < 6 {
            // A server reads this only with a listener and a mechanism in front.
            false
        } else if setting.starts_with("sasl.") || setting == "connections.max.reauth.ms" {
            protocols.any(|(_, protocol)| protocol.has_passwords())
        } else {
            listener.is_none()
        };
        if is_used {
            continue;
        }
        if known::listeners_heed(setting) {
            let location = &given.location;
            warn(format_args!("{location}: {name} has no effect on the listeners of this node"));
        } else {
            warn_no_effect(name, Some(&given.location));
        }
    }
}
