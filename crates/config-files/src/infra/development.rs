//! Tells from a Compose project whether its brokers are for development.

use seedlog_text::{contains_any, is_listed};

use super::container::{Container, suffix};

const LOCAL_HOSTS: &str =
    "localhost 127.0.0.1 [::1] host.docker.internal kubernetes.docker.internal";

fn advertised_hosts(broker: &Container) -> impl Iterator<Item = &str> {
    let lists = broker.variables.iter().filter(|variable| {
        matches!(suffix(&variable.key), Some("ADVERTISED_LISTENERS" | "ADVERTISED_HOST_NAME"))
    });
    lists.flat_map(|list| list.value.split(',')).map(|listener| {
        let address = listener.rsplit('/').next().unwrap_or(listener).trim();
        address.rsplit_once(':').map_or(address, |(host, _)| host)
    })
}

fn is_local(host: &str) -> bool {
    is_listed(LOCAL_HOSTS, host)
}

fn is_client(container: &Container) -> bool {
    let mut texts = container.variables.iter().flat_map(|pair| [&pair.key, &pair.value]);
    texts.any(|text| text.to_lowercase().contains("kafka") || text.contains("9092"))
        && !container.is_broker()
        && !container.is_tool()
}

/// Returns the evidence that the brokers of a project are for development.
pub fn reason(brokers: &[&Container], project: &[Container]) -> Option<&'static str> {
    let is_local_redpanda = |container: &Container| {
        container.image().contains("redpanda")
            && contains_any(container.script(), "dev-container --overprovisioned ://localhost")
            && container.script().contains("start")
    };
    if brokers.is_empty() && project.iter().any(is_local_redpanda) {
        return Some("its broker is a local Redpanda");
    }
    let service = brokers.first().filter(|broker| !broker.is_partial())?.service?;
    let hosts: Vec<&str> = brokers.iter().copied().flat_map(advertised_hosts).collect();
    let (local, others): (Vec<&str>, Vec<&str>) = hosts.iter().partition(|host| is_local(host));
    if others.iter().any(|host| host.contains(['.', '$'])) {
        // Other machines may connect to it.
        None
    } else if !local.is_empty() && (service.publishes_ports || others.is_empty()) {
        Some("it advertises localhost")
    } else if brokers.len() > 1 || service.has_data_volume {
        None
    } else if project.iter().any(|container| container.build_directory.is_some()) {
        Some("it has no data volume, and its Compose file builds from source")
    } else if service.publishes_ports && !service.restarts {
        Some("it publishes its port, and has no data volume and no restart policy")
    } else {
        let reason = "it has no data volume, and its Compose file deploys no client";
        (!project.iter().any(is_client)).then_some(reason)
    }
}
