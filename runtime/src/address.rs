//! Parses `host:port` addresses.

use std::sync::Arc;

use seedlog::ids::Endpoint;

use crate::error::SettingError;

/// The IPv4 loopback address.
pub const LOOPBACK: &str = "127.0.0.1";

/// Parses a comma-separated list of `host:port` addresses.
pub fn endpoints(list: &str) -> Result<Arc<[Endpoint]>, SettingError> {
    list.split(',').map(endpoint).collect()
}

/// Parses one `host:port` address.
pub fn endpoint(text: &str) -> Result<Endpoint, SettingError> {
    let parts = text.trim().rsplit_once(':');
    let parts = parts.and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let (host, port) =
        parts.ok_or_else(|| SettingError::InvalidEndpoint { text: text.to_string() })?;
    Ok(Endpoint { host: host.into(), port })
}
