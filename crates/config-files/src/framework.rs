//! Recognizes the framework of files and variables, and calls its reader.

mod client;
mod connect;
mod dotnet;
mod layers;
mod micronaut;
mod quarkus;
#[cfg(test)]
mod tests;
mod variables;

use seedlog_text::{is_listed, letters};

use crate::delivery::is_kafka_delivery;
use crate::found::Found;
use crate::location::{Pair, Syntax};
use crate::model::{Error, Format};
use crate::source::{Application, Source};
use crate::text::{base_name, starts_with_any};
use crate::{flat, spring};

/// The most keys that an application may have.
const MAX_KEYS: usize = 10_000;

/// Returns the framework that the name or the keys of a file show.
pub fn of_source(source: &Source) -> Option<Format> {
    let any = |test: &dyn Fn(&str) -> bool| source.pairs().any(|pair| test(&pair.key));
    let has = |starts: &[&str]| any(&|key| starts.iter().any(|it| key.starts_with(it)));
    let is_json = source.syntax == Syntax::Json;
    Some(
        if is_json
            && (base_name(&source.name).to_ascii_lowercase().starts_with("appsettings")
                || any(&|key| key.ends_with(".BootstrapServers")))
        {
            Format::DotNet
        } else if any(&spring::recognizes) {
            Format::Spring
        } else if has(&["mp.messaging.", "quarkus.", "%"]) {
            Format::Quarkus
        } else if has(&["micronaut."]) {
            Format::Micronaut
        } else if any(&|key| connect::connector_prefix(key).is_some())
            || has(&["offset.storage.", "config.storage.", "key.converter", "value.converter"])
        {
            Format::Connect
        } else if has(&["spring."]) && (is_application(&source.name) || !flat::recognizes(source)) {
            Format::Spring
        } else {
            return None;
        },
    )
}

/// Returns the likely framework of a file whose keys an application could also have defined.
pub fn guess(source: &Source) -> Option<Format> {
    let has = |start: &str| source.pairs().any(|pair| pair.key.starts_with(start));
    let is_micronaut =
        ["kafka.producers.", "kafka.consumers.", "kafka.streams."].into_iter().any(has);
    if has("kafka-streams.") {
        return Some(Format::Quarkus);
    }
    (is_micronaut && (is_application(&source.name) || has("kafka.bootstrap.servers")))
        .then_some(Format::Micronaut)
}

/// Returns whether Spring Boot, Quarkus or Micronaut loads a file with this name.
pub fn is_application(name: &str) -> bool {
    let (stem, extension) = base_name(name).rsplit_once('.').unwrap_or_default();
    is_listed("application bootstrap microprofile", stem.split('-').next().unwrap_or(stem))
        && is_listed("properties yml yaml", extension)
}

/// Returns the framework that the names of variables show.
pub fn of_variables(pairs: &[Pair]) -> Option<Format> {
    let names: Vec<String> = pairs.iter().map(|pair| letters(&pair.key)).collect();
    let has = |starts: &str| names.iter().any(|name| starts_with_any(name, starts));
    let is_section = |Pair { key, .. }: &Pair| {
        key.contains("__")
            && (is_kafka_delivery(key)
                || letters(key).ends_with("bootstrapservers")
                || letters(key).starts_with("kafka"))
    };
    let is_json = |it: &Pair| it.key == "SPRING_APPLICATION_JSON" && it.value.contains("kafka");
    Some(if pairs.iter().any(|pair| spring::recognizes(&pair.key) || is_json(pair)) {
        Format::Spring
    } else if has(
        "connectbootstrap connectoffset connectproducer connectconsumer offsetstoragetopic",
    ) {
        Format::Connect
    } else if has("mpmessaging prodmpmessaging quarkus") {
        Format::Quarkus
    } else if has("micronaut kafkaproducersdefault kafkaconsumersdefault") {
        Format::Micronaut
    } else if has("aspnetcoreenvironment dotnetenvironment") || pairs.iter().any(is_section) {
        Format::DotNet
    } else {
        return None;
    })
}

pub fn read(format: Format, application: &Application<'_>) -> Result<Vec<Found>, Error> {
    let keys =
        application.sources.iter().flat_map(Source::pairs).count() + application.variables.len();
    if keys > MAX_KEYS {
        let message = format!("the configuration has more than {MAX_KEYS} keys");
        return Err(Error::new(None, message, "keep only the Kafka settings"));
    }
    match format {
        Format::Properties => {
            let mut all = Vec::new();
            for source in application.sources {
                all.extend(flat::read(source, application.options)?);
            }
            Ok(all)
        }
        Format::Spring => spring::read(application),
        Format::Quarkus => quarkus::read(application),
        Format::Micronaut => micronaut::read(application),
        Format::DotNet => dotnet::read(application),
        Format::Connect => connect::read(application),
        Format::Environment => variables::read(application),
        Format::Strimzi | Format::Helm | Format::Terraform | Format::Describe => Ok(Vec::new()),
    }
}
