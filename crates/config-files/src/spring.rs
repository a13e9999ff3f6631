//! Reads a Spring Boot application, with the bindings of Spring Cloud Stream.

mod binder;
mod binding;
mod boot;
mod document;
mod environment;
mod files;
mod key;
mod location;
#[cfg(test)]
mod tests;
mod unread;

use binding::{Binding, KAFKA, STREAMS, side};
use environment::{Environment, View};
pub use key::recognizes;

use crate::edit::ENVIRONMENT;
use crate::found::Found;
use crate::model::{Error, Format, Scope};
use crate::source::Application;

/// Returns the configuration of each binding, and of the clients that Spring Boot creates itself.
pub fn read(application: &Application<'_>) -> Result<Vec<Found>, Error> {
    let file = application.sources.first().map(|it| &*it.file);
    let file = file.or(application.variables.iter().find_map(|it| it.location.file()));
    let mut shared = Found::new(file.unwrap_or(ENVIRONMENT), Format::Spring);
    let documents = files::documents(application, &mut shared)?;
    if let Some(main) = documents.iter().find_map(|it| it.pairs.first()?.location.file()) {
        shared.file = main.into();
    }
    let environment = Environment::new(&documents, application, &mut shared)?;
    let view = environment.view();
    let bindings = binding::all(&view, &mut shared)?;
    let mut all: Vec<_> =
        bindings.iter().filter_map(|it| of_binding(it, &bindings, &shared)).collect();
    let mut plain = boot::read(shared.clone(), &view);
    if all.is_empty() || has_plain_clients(&view, &bindings) {
        plain.part = (!all.is_empty()).then(|| "spring.kafka".to_owned());
        all.push(plain);
    } else if let ([only], [binding]) = (&mut all[..], &bindings[..]) {
        only.part.take_if(|_| binding.name.is_empty());
    }
    shared.notes.clear();
    unread::report(&environment, &mut shared);
    let mut pairs = application.sources.iter().flat_map(|it| it.pairs());
    if !environment.properties.keys().any(|it| recognizes(it))
        && let Some(pair) = pairs.find(|it| recognizes(&it.key))
    {
        let predicate =
            "and all other keys for Kafka are inactive; select a profile with --profile";
        shared.unread_pair(pair, predicate);
    }
    for found in &mut all {
        found.notes.extend_from_slice(&shared.notes);
    }
    Ok(all)
}

/// Returns whether `spring.kafka` has keys that only a client outside of the binders would use.
fn has_plain_clients(view: &View<'_>, bindings: &[Binding<'_>]) -> bool {
    let has = |parent: &str| view.has(&format!("spring.kafka.{parent}"));
    let is_bound = |role| bindings.iter().any(|it| it.root == STREAMS || it.roles.contains(role));
    has("listener")
        || has("template")
        || view.get(boot::TRANSACTION).is_some()
        || has("streams") && bindings.iter().all(|it| it.root == KAFKA)
        || [&Scope::Producer, &Scope::Consumer].into_iter().any(|it| has(side(it)) && !is_bound(it))
}

/// Returns the configuration of a binding. The first input of a Kafka Streams function has that of
/// all its bindings.
fn of_binding(binding: &Binding<'_>, all: &[Binding<'_>], shared: &Found) -> Option<Found> {
    let mut found = shared.clone();
    let mut part = format!("binding {}", binding.name);
    if binding.root == STREAMS {
        let peers = all.iter().filter(|it| it.root == STREAMS && it.function == binding.function);
        let first = peers.clone().min_by_key(|it| (it.roles != [Scope::Consumer], &it.name))?;
        if first.name != binding.name {
            return None;
        }
        binder::streams(&mut found, binding);
        for peer in peers {
            peer.roles.iter().for_each(|role| binder::topics(&mut found, peer, role));
        }
        part = format!("function {}", binding.function);
    } else {
        binding.roles.iter().for_each(|role| binder::client(&mut found, binding, role));
    }
    if binding.name.is_empty() {
        part = format!("other {}", if binding.root == KAFKA { "bindings" } else { "functions" });
    } else {
        found.assumptions.push("the code uses only the bindings that the files name".to_owned());
    }
    part.extend(binding.binder.iter().map(|binder| format!(" of binder {binder}")));
    Some(Found { part: Some(part), ..found })
}
