//! The rules about addresses, ports, variables and dependencies.

use seedlog_judge::trial::{End, Finished};
use seedlog_judge::trial::{FailedLogin, LoginProblem};
use seedlog_logins::LoginFailure;
use seedlog_stores::{PRODUCTS, Product};

use super::project::placeholder;
use super::{Advice, Facts, Given, Obstacle, ObstacleKind, Setting, Step};
use crate::history::{ConnectionOutcome, RefusedWrite};
use crate::logged_error::symptom::{Symptom, ports, variables};
use crate::network::{ConnectionAttempt, ServerKind};
use crate::spec::{Test, Transport};
use crate::undecided::{ReasonId, UndecidedReason};

/// A dependency that got no call for the inputs, so that no fault can be placed there.
#[derive(Debug, thiserror::Error)]
pub enum Unused<'a> {
    #[error("the application never connected to the {} server of the test", .0.name)]
    Store(&'static Product),
    #[error("{0} got no request")]
    Service(&'a str),
    #[error("the application uses TLS with {0}, which hides its requests")]
    Encrypted(&'a str),
    #[error("{0} has tokens only in its responses, and faults need a request with one")]
    OnlyResponses(&'a str),
    #[error("the application connected to {0}, but no request had a token in plain text")]
    NoToken(&'a str),
    #[error("the failure response of {0:?} applies to no call")]
    FailureResponse(&'a str),
}

impl Unused<'_> {
    pub fn reason(&self) -> UndecidedReason {
        let id = match self {
            Unused::Store(_) | Unused::Service(_) => ReasonId::UnusedServer,
            Unused::Encrypted(_) => ReasonId::EncryptedServer,
            Unused::OnlyResponses(_) | Unused::NoToken(_) => ReasonId::NoTokenInRequests,
            Unused::FailureResponse(_) => ReasonId::UnusedFailureResponse,
        };
        id.with(self.to_string())
    }
}

pub fn unused_dependency<'a>(test: &'a Test, run: &Finished) -> Option<Unused<'a>> {
    let usage = &run.observations.usage;
    if let Some(product) = test.products().find(|product| !usage.contains_key(product.name)) {
        return Some(Unused::Store(product));
    }
    run.history.inputs().first()?;
    let unused = test.services.iter().map(|service| &*service.name).find(|name| {
        // An isolated application cannot bypass a stub, and may need it only to start.
        let is_known = test.is_isolated() && usage.contains_key(*name);
        let mut calls = run.history.calls_since_first_input();
        !is_known && !calls.any(|call| *call.operation.dependency == **name)
    });
    let Some(name) = unused else {
        let route = test.failing_routes.iter().find(|route| {
            !usage.values().any(|usage| usage.failing_routes.contains(&route.request))
        });
        return Some(Unused::FailureResponse(&route?.request));
    };
    Some(match usage.get(name) {
        None => Unused::Service(name),
        Some(usage) if usage.uses_tls => Unused::Encrypted(name),
        Some(usage) if usage.has_tokens_in_responses => Unused::OnlyResponses(name),
        Some(_) => Unused::NoToken(name),
    })
}

/// Says how two instances can run at once.
pub fn instance_conflict(test: &Test) -> Step {
    let own = if test.is_isolated() { "files" } else { "ports and files" };
    let skip = Given::of(test).suggest("to leave that fault out", "skip", "pause");
    Step::plain(format!("give each its own {own} with {{instance}}")).otherwise(skip)
}

impl Facts<'_> {
    /// Describes a connection whose failure the test itself has seen.
    pub(super) fn failed_connection(&self) -> Option<Obstacle> {
        let refused = self.run.history.connections.iter().filter(|attempt| attempt.is_obstacle());
        let attempt = refused
            .map(ConnectionAttempt::of)
            .min_by_key(|attempt| !matches!(attempt.kind, ServerKind::Store(_)));
        if let Some(attempt) = &attempt {
            let waiver = format!("{}=ignore", attempt.to);
            let waiver = self.given.suggest("if it is not an output", "hosts", &waiver);
            let client = if attempt.process.is_some() { "the application" } else { "a script" };
            return Some(Obstacle {
                kind: ObstacleKind::MissingServer,
                id: ReasonId::MissingServer,
                seen: format!("{client} tried {attempt}, for which the test has no server"),
                error: None,
                step: self.add_server(attempt, "to add one").otherwise(waiver),
            });
        }
        if let Some(write) = self.run.history.refused_writes.first() {
            let step = self.given.suggest(RefusedWrite::PURPOSE, "writable", &write.writable);
            let waiver = self.given.suggest("if it works without that", "ignore-file", &write.path);
            return Some(Obstacle {
                kind: ObstacleKind::Unknown,
                id: ReasonId::RefusedWrite,
                seen: write.to_string(),
                error: None,
                step: step.unwrap_or_else(|| Step::plain(write.advice())).otherwise(waiver),
            });
        }
        if let Some(failure) = &self.run.observations.login_failure {
            let step = self.login_step(failure.problem);
            let seen = failure.description.clone();
            let id = ReasonId::LoginFailed;
            return Some(Obstacle { kind: ObstacleKind::Protocol, id, seen, error: None, step });
        }
        let problem = self.run.observations.problems.first()?;
        Some(Obstacle {
            kind: ObstacleKind::Protocol,
            id: ReasonId::ServerUnusable,
            seen: "the application could not use a server of the test".into(),
            error: None,
            step: Step::plain(problem),
        })
    }

    fn login_step(&self, problem: LoginProblem) -> Step {
        match problem {
            LoginProblem::Certificate => {
                let text = "make it trust {tls-ca} (ssl.ca.location in librdkafka), or \
                            {tls-truststore} in Java";
                Step::plain(text)
            }
            LoginProblem::Handshake => Step::plain("let it use TLS 1.2 or 1.3 with ECDSA"),
            LoginProblem::Mechanism => {
                Step::plain("let it use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER")
            }
            LoginProblem::Password => (self.given)
                .suggest("to let it log in", "scram-password", "VALUE")
                .unwrap_or_else(|| Step::plain("give the test the password that it really uses")),
        }
    }

    fn add_server(&self, attempt: &ConnectionAttempt, purpose: &str) -> Step {
        if attempt.kind == ServerKind::UDP || attempt.to.port == 0 {
            return Step::plain("configure a host and a TCP port instead");
        }
        let name = attempt.service_name();
        let host = |server: &str| Setting::new("hosts", format!("{}={server}", attempt.to));
        let settings = match attempt.kind {
            ServerKind::Kafka => vec![host("kafka")],
            ServerKind::Registry => vec![host("registry")],
            ServerKind::Store(product) if self.has_store(product) => vec![host(product.option)],
            ServerKind::Store(product) => vec![Setting::new(product.option, "")],
            ServerKind::Http | ServerKind::Tls => vec![Setting::new("http", &name), host(&name)],
            ServerKind::Other(_) | ServerKind::Unknown => {
                vec![Setting::new("tcp", format!("{name}=localhost:PORT")), host(&name)]
            }
        };
        let step = self.given.suggest_all(purpose, settings);
        step.unwrap_or_else(|| {
            Step::plain(format!("change the server to which {} leads", attempt.to))
        })
    }

    fn has_store(&self, product: &Product) -> bool {
        self.test.products().any(|given| given == product)
    }

    fn error_with(&self, symptom: Symptom) -> Option<&str> {
        Some(&self.error.as_ref().filter(|error| error.symptom == Some(symptom))?.text)
    }

    pub(super) fn port_in_use(&self) -> Option<Advice> {
        let printed = ports(self.error_with(Symptom::PortInUse)?).pop();
        let listeners = &self.run.observations.ports;
        let port = printed.or(listeners.first().copied().filter(|_| listeners.len() == 1));
        let port = port.map_or("ports".into(), |port| format!("port {port}"));
        let step = Step::plain(if self.test.is_isolated() {
            format!("each instance has its own {port}, so look for two listeners in one command")
        } else {
            format!("make it listen on {{http-port}} instead of its {port}")
        });
        Some(ObstacleKind::PortInUse.with(step))
    }

    pub(super) fn missing_variable(&self) -> Option<Advice> {
        let error = self.error_with(Symptom::MissingVariable).filter(|_| !self.has_read())?;
        let mut servers = vec!["bootstrap", "registry"];
        servers.extend(self.test.products().map(|product| product.option));
        let mut settings = Vec::new();
        for name in variables(error).filter(|name| !self.project.preset_variables.contains(name)) {
            let value = servers.iter().find_map(|server| placeholder(name, server));
            settings.push(Setting::new(
                "env",
                format!("{name}={}", value.as_deref().unwrap_or("VALUE")),
            ));
        }
        settings.dedup();
        let step = self.given.suggest_all("if it needs that variable", settings)?;
        Some(ObstacleKind::MissingVariable.with(step))
    }

    pub(super) fn missing_table(&self) -> Option<Advice> {
        self.error_with(Symptom::MissingTable)?;
        let store = self.test.stores().into_iter().next()?;
        let Product { name, option, .. } = store.product;
        Some(ObstacleKind::MissingTable.with(Step::plain(match store.source {
            Some(_) => format!("add what is missing to the initial data of {name}"),
            None => {
                format!("{name} starts empty; set `{option}` to a file that creates the tables")
            }
        })))
    }

    /// Says how the application gets the address with a placeholder.
    fn redirect(&self, server: &str, name: &str) -> Advice {
        let assignments = self.project.assignments(server).into_iter();
        let settings = assignments.map(|assignment| Setting::new("env", assignment)).collect();
        let step = (self.given)
            .suggest_all(
                &format!("if it finds {name} through a variable that its files name"),
                settings,
            )
            .unwrap_or_else(|| {
                Step::plain(format!(
                    "give it {{{server}}} as the address of {name}, in an argument, a variable or \
                     a template"
                ))
            });
        ObstacleKind::WrongAddress.with(step)
    }

    /// Recognizes an attempt to reach a store at its default port.
    pub(super) fn unreachable_store(&self) -> Option<Advice> {
        let tried = self.error_with(Symptom::Unreachable).map(ports).unwrap_or_default();
        let product = PRODUCTS.iter().find(|product| tried.contains(&product.default_port))?;
        let purpose = format!("to give it a private {} server", product.name);
        match self.given.suggest(&purpose, product.option, "") {
            Some(step) => Some(ObstacleKind::MissingServer.with(step)),
            None if self.test.is_isolated() => None,
            None => Some(self.redirect(product.option, product.name)),
        }
    }

    pub(super) fn unreachable_server(&self) -> Option<Advice> {
        let Finished { history, observations, .. } = self.run;
        if self.test.is_isolated() {
            // A server that is not an output may still be needed for the start.
            let attempt = history.connections.iter().find(|attempt| {
                let is_named = self
                    .error
                    .as_ref()
                    .is_some_and(|error| ports(&error.text).contains(&attempt.to.port));
                !matches!(attempt.outcome, ConnectionOutcome::Forwarded(_))
                    && !self.has_read()
                    && (is_named || self.symptom() == Some(Symptom::Unreachable))
            })?;
            let purpose = format!("{attempt} was refused; if it cannot start without that");
            return Some(
                ObstacleKind::MissingServer
                    .with(self.add_server(&ConnectionAttempt::of(attempt), &purpose)),
            );
        }
        let is_unconnected =
            history.clients.is_empty() && observations.exits == 0 && !self.has_read();
        (is_unconnected || self.symptom() == Some(Symptom::UnreachableBroker))
            .then(|| self.redirect("bootstrap", "Kafka"))
    }

    pub(super) fn http_input(&self) -> Option<Advice> {
        let Finished { history, observations, .. } = self.run;
        if self.error.is_some() || observations.exits > 0 {
            return None;
        } else if self.test.transport.needs_server() && history.server.is_none() {
            let step = Step::plain("give it {http-port} as its port, in an argument or a variable");
            return Some(ObstacleKind::WrongAddress.with(step));
        }
        let is_consumer = !history.subscriptions.is_empty()
            || self.test.processes.iter().any(|process| history.is_consumer(&process.name));
        if is_consumer || self.test.transport != Transport::Kafka {
            return None;
        }
        let port = observations.ports.first()?;
        let purpose =
            format!("it listens on port {port}; if its inputs are requests, and not records");
        Some(ObstacleKind::Topics.with(self.given.suggest(&purpose, "input-http", "POST /PATH")?))
    }

    pub(super) fn unused_server(&self) -> Option<Advice> {
        let is_settled = self.run.end == End::Settled;
        let is_isolated = self.test.is_isolated();
        let text = match unused_dependency(self.test, self.run)? {
            Unused::Encrypted(name) => format!("turn TLS off in its client of {name} for the test"),
            // An application that has failed may not have come as far as its dependencies.
            _ if !is_settled && (is_isolated || self.error.is_some() || !self.has_read()) => {
                return None;
            }
            Unused::Store(_) | Unused::Service(_) if is_isolated => {
                "remove that server from the test, or choose inputs that need it".into()
            }
            Unused::Store(product) => return Some(self.redirect(product.option, product.name)),
            Unused::Service(name) => format!("give it {{{name}}} in an argument or a variable"),
            Unused::OnlyResponses(name) => format!(
                "remove {name} from the test and add the server's address to `ignore-call`, \
                 which leaves failures of that server untested"
            ),
            Unused::NoToken(name) => format!("put {{token}} in a field that it sends to {name}"),
            Unused::FailureResponse(_) => "check the method and the path of the failure response, \
                and give it a body unless the calls have Elasticsearch's bulk format"
                .into(),
        };
        Some(ObstacleKind::Unknown.with(Step::plain(text)))
    }
}

pub fn failed_login(failure: &LoginFailure) -> FailedLogin {
    let problem = match failure {
        LoginFailure::RejectedCertificate | LoginFailure::ClosedAfterCertificate => {
            LoginProblem::Certificate
        }
        LoginFailure::Handshake(_) => LoginProblem::Handshake,
        LoginFailure::UnsupportedMechanism(_) | LoginFailure::InvalidLogin => {
            LoginProblem::Mechanism
        }
        LoginFailure::UnknownPassword(_) => LoginProblem::Password,
    };
    FailedLogin { problem, description: failure.to_string() }
}
