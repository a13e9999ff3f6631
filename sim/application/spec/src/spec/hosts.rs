//! Checks `--host`, which says where an address leads.

use seedlog::collections::CompactSort as _;
use seedlog::config::suggestion;
use seedlog_stores::{PRODUCTS, Product};

use super::Test;
use crate::history::Name;

const KAFKA: &str = "kafka";
const REGISTRY: &str = "registry";
const IGNORE: &str = "ignore";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// A name in lower case, or an IP address without brackets.
    pub name: String,
    /// `None` means every port.
    pub port: Option<u16>,
    pub target: HostTarget,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostTarget {
    Kafka,
    Registry,
    Store(&'static Product),
    /// A dependency of `--http` or `--tcp`.
    Service(Name),
    Process(Name),
    /// Connections are refused, and are not outputs.
    Ignore,
}

#[derive(Debug, thiserror::Error)]
pub enum InvalidHost {
    #[error("hosts: they apply only to a private network; remove them or --no-isolation")]
    NotIsolated,
    #[error("hosts: write each like db:5433=postgres, without a scheme, a user or a path")]
    Syntax,
    #[error("hosts: {address} leads to {option}, which the test does not have; add --{option}")]
    MissingStore { address: String, option: &'static str },
    #[error("hosts: {address}: {name:?} is not a server of the test; {hint}")]
    UnknownTarget { address: String, name: String, hint: String },
}

impl Test {
    /// Returns the hosts in the order in which they apply: those with a port come first.
    pub(super) fn parse_hosts(&self) -> Result<Vec<Host>, InvalidHost> {
        if self.spec.no_isolation && !self.spec.hosts.is_empty() {
            return Err(InvalidHost::NotIsolated);
        }
        let hosts = self.spec.hosts.iter().map(|given| self.parse_host(given));
        let mut hosts: Vec<Host> = hosts.collect::<Result<_, _>>()?;
        hosts.compact_sort_by_key(|host| host.port.is_none());
        Ok(hosts)
    }

    fn parse_host(&self, given: &str) -> Result<Host, InvalidHost> {
        let (address, target) = given.split_once('=').ok_or(InvalidHost::Syntax)?;
        let parts = address.rsplit_once(':').filter(|_| !address.ends_with(']'));
        let port = parts.map(|(_, port)| port.parse()).transpose();
        let port = port.map_err(|_| InvalidHost::Syntax)?;
        let host = parts.map_or(address, |(host, _)| host);
        let name = host.trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase();
        let punctuation: &[u8] = if host.starts_with('[') { b".:" } else { b"._-" };
        let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || punctuation.contains(&byte);
        if name.is_empty() || !name.bytes().all(is_legal) || target.contains(['@', '/']) {
            return Err(InvalidHost::Syntax);
        }
        Ok(Host { name, port, target: self.host_target(address, target)? })
    }

    fn host_target(&self, address: &str, name: &str) -> Result<HostTarget, InvalidHost> {
        let processes = self.processes.iter().map(|process| process.name.as_str());
        if self.spec.service_names().any(|service| service == name) {
            return Ok(HostTarget::Service(name.into()));
        } else if let Some(product) = self.products().find(|product| product.option == name) {
            return Ok(HostTarget::Store(product));
        }
        match name {
            KAFKA => Ok(HostTarget::Kafka),
            REGISTRY => Ok(HostTarget::Registry),
            IGNORE => Ok(HostTarget::Ignore),
            _ if processes.clone().any(|process| process == name) => {
                Ok(HostTarget::Process(name.into()))
            }
            _ if let Some(product) = PRODUCTS.iter().find(|product| product.option == name) => {
                Err(InvalidHost::MissingStore { address: address.into(), option: product.option })
            }
            _ => {
                let mut known = vec![KAFKA, REGISTRY, IGNORE];
                known.extend(self.products().map(|product| product.option));
                known.extend(self.spec.service_names().chain(processes));
                let hint = suggestion(name, &known);
                Err(InvalidHost::UnknownTarget { address: address.into(), name: name.into(), hint })
            }
        }
    }
}
