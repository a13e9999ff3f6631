//! The variables, stores and stubs that the application needs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use seedlog_runner::{ConnectionAttempt, ConnectionOutcome, Discovery, FirstRun, ServerKind};
use seedlog_text::{contains_any, is_listed, letters};

use crate::compose::{Project, Values};
use crate::draft::{Draft, ENV, HOSTS, Table};
use crate::hints::environment;
use crate::hints::migrations::{self, Dialect, Script};
use crate::hints::spring::Spring;
use crate::log::Log;
use crate::options::Options;
use crate::recorded::{ORIGIN, Recorded};
use crate::repository::Repository;
use crate::secrets::{REPLACED, is_secret};
use crate::syntax::{Settings, unchanged};
use crate::text::{capture, distinct, has_word, regex};

const STORES: [&str; 4] = ["postgres", "mysql", "mongodb", "redis"];
const SQL_STORES: [&str; 2] = ["postgres", "mysql"];
const CONFIG_STUB: &str = "config-server";
const EMPTY_CONFIG: &str = r#"{"name":"test","propertySources":[{"name":"test","source":{}}]}"#;
const MAX_STUBS: usize = 12;

/// What is known before the first run.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    pub options: &'a Options,
    pub repository: &'a Repository,
    pub spring: &'a Spring,
    /// The names of the variables that the application inherits.
    pub inherited: &'a BTreeSet<String>,
    pub project: Option<&'a Project>,
    pub recorded: &'a Recorded,
}

/// The response of a stub to one kind of request.
pub struct Response {
    pub service: String,
    pub request: String,
    pub bodies: Vec<String>,
    /// The index of the body in use. After the last one, the first is used again.
    pub attempt: usize,
    /// The status with which a mock in the user's tests has sent the body.
    pub recorded_status: Option<u16>,
}

impl Response {
    pub fn new(service: &str, request: &str, bodies: Vec<String>) -> Response {
        Response {
            service: service.into(),
            request: request.into(),
            bodies,
            attempt: 0,
            recorded_status: None,
        }
    }
}

/// A variable that fills an empty setting with the URL of a store.
struct StoreUrl {
    variable: String,
    store: &'static str,
    template: String,
}

pub struct Setup<'a> {
    context: Context<'a>,
    documented: Settings,
    /// The same variables as the repository has them, with their secrets.
    originals: Settings,
    variables: Settings,
    /// The variables that the user has typed.
    typed: Settings,
    /// The possible contents of each store by its key. The first is in use.
    stores: BTreeMap<&'static str, VecDeque<Option<Script>>>,
    /// The stores that were added before any connection to them.
    expected_stores: Vec<&'static str>,
    store_urls: Vec<StoreUrl>,
    /// The name of the stub at each address.
    stubs: Settings,
    pub responses: Vec<Response>,
    /// The request at which valid inputs have stopped, whatever its response was.
    pub rejected_response: Option<String>,
    ignored_stubs: Vec<String>,
    balanced_services: BTreeSet<String>,
    migration: Option<String>,
    /// What has changed since the last run, for the user.
    pub changes: Vec<String>,
}

/// A stub would make outputs of the logs and traces that quote an input.
fn may_be_telemetry(attempt: &ConnectionAttempt) -> bool {
    let path = attempt.request.as_ref().map_or("", |request| &request.path);
    has_word(
        &format!("{} {path}", attempt.to.host),
        "traces spans telemetry logstash fluentd otel otlp",
    )
}

fn has_connected(run: &FirstRun, store: &str) -> bool {
    run.dependencies.iter().any(|name| letters(name).starts_with(store))
}

/// Returns the stores whose drivers the application has. Each saves a start.
fn expected_stores(repository: &Repository, spring: &Spring) -> Vec<&'static str> {
    let mut stores = STORES.to_vec();
    stores.retain(|store| {
        // The test's own URL would replace one of another product, such as H2.
        if SQL_STORES.contains(store) && spring.mentions("dbc:") {
            return spring.mentions(&format!("dbc:{store}"));
        }
        repository.libraries.has_driver(store)
    });
    // Both would get the same variables, so a connection has to decide.
    if stores.starts_with(&SQL_STORES) {
        stores.drain(..SQL_STORES.len());
    }
    stores
}

impl<'a> Setup<'a> {
    pub fn new(context: Context<'a>) -> Setup<'a> {
        let Context { repository, spring, .. } = context;
        let mut setup = Setup {
            context,
            documented: environment::documented(repository),
            originals: environment::declared(repository, unchanged),
            variables: spring.standalone_variables(repository),
            typed: Settings::new(),
            stores: BTreeMap::new(),
            expected_stores: Vec::new(),
            store_urls: Vec::new(),
            stubs: Settings::new(),
            responses: Vec::new(),
            rejected_response: None,
            ignored_stubs: Vec::new(),
            balanced_services: BTreeSet::new(),
            migration: None,
            changes: Vec::new(),
        };
        if let Some(project) = context.project {
            setup.variables.clear();
            project.stores().into_iter().for_each(|store| setup.add_store(store));
            return setup;
        }
        let mut names: Vec<String> = setup.documented.keys().cloned().collect();
        let loaded = environment::loaded(repository);
        names.retain(|name| repository.uses(&[name]) && !loaded.contains_key(name));
        names.extend(spring.required_variables().into_iter().map(str::to_owned));
        setup.add_variables(&names);
        let recorded = STORES.into_iter().filter(|store| context.recorded.rows(store).is_some());
        for store in expected_stores(repository, spring).into_iter().chain(recorded) {
            setup.add_store(store);
            setup.expected_stores.push(store);
        }
        for target in context.options.hosts.iter().filter_map(|host| host.rsplit('=').next()) {
            let stores = STORES.into_iter();
            stores.filter(|store| *store == target).for_each(|store| setup.add_store(store));
        }
        setup
    }

    fn is_set(&self, name: &str) -> bool {
        let Context { options, inherited, project, .. } = self.context;
        // A Compose file has all variables that its services need.
        project.is_some()
            || options.env.iter().any(|given| given.split('=').next() == Some(name))
            || inherited.contains(name)
            || self.variables.contains_key(name)
            || self.typed.contains_key(name)
            || self.store_urls.iter().any(|url| url.variable == name)
    }

    /// Returns the variables that the repository mentions, and that nothing sets.
    pub fn unset_variables(&self) -> Vec<String> {
        let repository = self.context.repository;
        let loaded = environment::loaded(repository);
        let required = environment::required(repository).into_iter().map(str::to_owned);
        let mut names = distinct(required.chain(environment::mentioned(repository)));
        names.retain(|name| !self.is_set(name) && !loaded.contains_key(name));
        names
    }

    /// Returns an unset variable that both the repository and an error name.
    pub fn missing_variable(&self, log: &Log) -> Option<String> {
        let mut names = log.missing_variables().into_iter().filter(|name| !self.is_set(name));
        let files = &self.context.repository.files;
        names.find(|name| log.0.contains(name) && files.iter().any(|file| file.text.contains(name)))
    }

    pub fn set_variable(&mut self, name: &str, value: String) {
        self.changes.push(name.into());
        self.typed.insert(name.into(), value);
    }

    /// Replaces each secret that the user has typed with a reference to its variable.
    pub fn forget_secrets(&mut self) {
        for (name, value) in self.typed.iter_mut().filter(|(name, value)| is_secret(name, value)) {
            *value = reference(name);
        }
    }

    pub fn set_tables(&mut self, store: &'static str, path: String) {
        let script = Script { origin: path, text: String::new(), is_verbatim: true };
        self.changes.push(describe_store(store, Some(&script)));
        self.stores.entry(store).or_insert_with(|| [None].into()).push_front(Some(script));
    }

    pub fn set_response(&mut self, request: &str, body: String) {
        if let Some(known) = self.responses.iter_mut().find(|known| known.request == request) {
            known.bodies = vec![body];
            known.attempt = 0;
            known.recorded_status = None;
        }
        self.rejected_response = None;
        self.changes.push(format!("your response to {request}"));
    }

    /// Takes back the names that were guessed from an error, if that error has remained.
    pub fn remove_unread_variables(&mut self, log: &Log) {
        for name in log.missing_variables().iter().filter(|name| !log.0.contains(*name)) {
            self.variables.remove(name);
        }
    }

    fn add_variables(&mut self, names: &[String]) {
        let repository = self.context.repository;
        let mut added = Vec::new();
        for name in names.iter().filter(|name| environment::is_for_application(name)) {
            let documented = self.documented.get(name).cloned();
            if !self.is_set(name)
                && let Some(value) = documented.or_else(|| environment::guess(repository, name))
            {
                self.variables.insert(name.clone(), value);
                added.push(name.as_str());
            }
        }
        match added.len() {
            0 => {}
            1..=3 => self.changes.push(added.join(", ")),
            count => self.changes.push(format!("{count} variables")),
        }
    }

    fn add_store(&mut self, key: &'static str) {
        let Context { options, repository, spring, .. } = self.context;
        if self.has_store(key) {
            return;
        }
        let mut contents = match key {
            _ if let Some(project) = self.context.project => {
                vec![migrations::of_paths(repository, &project.initial_data(key))]
            }
            _ if options.reset.is_some() || options.setup.is_some() => vec![None],
            "postgres" => migrations::choices(repository, spring, Dialect::Postgres),
            "mysql" => migrations::choices(repository, spring, Dialect::MySql),
            _ => vec![None],
        };
        if let Some(rows) = self.context.recorded.rows(key).filter(|_| options.setup.is_none()) {
            contents.insert(0, Some(rows));
        }
        self.changes.push(describe_store(key, contents[0].as_ref()));
        self.stores.insert(key, contents.into());
        // The test's own DATABASE_URL would replace a default that names a driver.
        let url = regex!(r"\b((?:postgresql|mysql)\+\w+)://");
        let mut files = repository.code_with("postgresql+ mysql+");
        let scheme = files.find_map(|file| capture(url, &file.text));
        if let Some(scheme) = scheme.filter(|scheme| scheme.starts_with(key))
            && repository.uses(&["DATABASE_URL", "database_url"])
            && self.context.project.is_none()
        {
            self.variables
                .entry("DATABASE_URL".into())
                .or_insert(format!("{scheme}://test@{key}/test"));
        }
    }

    /// Returns the store that the name of a URL refers to, if the test has it.
    fn store_url(&self, variable: String) -> Option<StoreUrl> {
        let name = letters(&variable);
        let store = if name.contains("mongo") {
            "mongodb"
        } else if name.contains("redis") {
            "redis"
        } else {
            self.database().filter(|_| contains_any(&name, "jdbc r2dbc datasource"))?
        };
        let template = if !SQL_STORES.contains(&store) {
            format!("{{{store}}}")
        } else if name.contains("r2dbc") {
            format!("r2dbc:{{{store}}}")
        } else {
            format!("{{{store}-jdbc}}")
        };
        self.has_store(store).then_some(StoreUrl { variable, store, template })
    }

    /// Fills the empty URLs of the stores that a failed start has not connected to.
    fn add_store_urls(&mut self, found: &Discovery) {
        for variable in self.context.spring.empty_urls() {
            if !self.is_set(&variable)
                && !found.preset_variables.contains(&variable.as_str())
                && let Some(url) = self.store_url(variable)
                && !has_connected(&found.run, url.store)
            {
                self.changes.push(url.variable.clone());
                self.store_urls.push(url);
            }
        }
    }

    fn has_store(&self, key: &str) -> bool {
        self.stores.contains_key(key) || self.context.options.keys().contains_key(key)
    }

    pub fn set_store(&mut self, key: &'static str, content: Option<Script>) {
        self.stores.insert(key, [content].into());
    }

    pub fn remove_guesses(&mut self) {
        self.variables.clear();
        self.stores.values_mut().for_each(|contents| *contents = [None].into());
    }

    /// Gives a database its next possible content, and returns whether there is one.
    pub fn replace_content(&mut self) -> bool {
        let Some((key, contents)) = self.stores.iter_mut().find(|store| store.1.len() > 1) else {
            return false;
        };
        contents.pop_front();
        self.changes.push(describe_store(key, contents[0].as_ref()));
        true
    }

    /// Leaves it to the runs to add stores, because an unused one may not be installed.
    pub fn remove_expected_stores(&mut self) -> bool {
        let expected = std::mem::take(&mut self.expected_stores);
        self.stores.retain(|key, _| !expected.contains(key));
        !expected.is_empty()
    }

    /// Lets the application's own tools create its tables.
    fn add_migration(&mut self) {
        let Context { options, repository, .. } = self.context;
        let mut words = options.command.iter().flat_map(|argument| argument.split(' '));
        let python = words
            .find(|word| regex!(r"^[\w./-]*python[\d.]*$").is_match(word))
            .unwrap_or("python3");
        let has_file = |name: &str| repository.files.iter().any(|file| file.location() == name);
        let generate = "SPRING_JPA_HIBERNATE_DDLAUTO";
        let has_jpa = repository.libraries.has("spring-data-jpa starter-data-jpa");
        if has_jpa && !self.variables.contains_key(generate) {
            self.variables.insert(generate.into(), "update".into());
            self.changes.push("tables from Hibernate".into());
        } else if self.migration.is_none()
            && options.reset.is_none()
            && options.setup.is_none()
            && !options.has_images()
        {
            let alembic =
                has_file("alembic.ini").then(|| format!("{python} -m alembic upgrade head"));
            self.migration =
                alembic.or(has_file("manage.py").then(|| format!("{python} manage.py migrate")));
            self.changes.extend(self.migration.iter().map(|command| format!("`{command}`")));
        }
    }

    fn add_stub(&mut self, address: String, name: &str) {
        if self.stubs.contains_key(&address) || self.stubs.len() >= MAX_STUBS {
            return;
        }
        let mut name = regex!(r"[^\w-]").replace_all(name, "-").into_owned();
        let reserved = "bootstrap broker registry dir instance inputs http kafka ignore \
             postgres mysql mongodb redis s3";
        if is_listed(reserved, &name) || self.stubs.values().any(|known| *known == name) {
            name = format!("api-{}", self.stubs.len() + 1);
        }
        if name == CONFIG_STUB {
            for request in ["GET /*/*", "GET /*/*/*"] {
                self.responses.push(Response::new(&name, request, vec![EMPTY_CONFIG.into()]));
            }
        }
        self.changes.push(format!("a stub for {address}"));
        self.stubs.insert(address, name);
    }

    fn add_server(&mut self, attempt: &ConnectionAttempt) {
        let address = attempt.to.to_string();
        let is_web = matches!(attempt.kind, ServerKind::Http | ServerKind::Tls);
        let is_config = attempt.outcome == ConnectionOutcome::Exempt("remote configuration");
        if is_config && self.context.spring.requires_config_server() {
            self.add_stub(address, CONFIG_STUB);
        } else if attempt.is_obstacle()
            && let ServerKind::Store(product) = attempt.kind
        {
            self.add_store(product.option);
        } else if attempt.is_obstacle() && is_web && !may_be_telemetry(attempt) {
            self.add_stub(address, &attempt.service_name());
        }
    }

    /// Adds what a run has lacked.
    pub fn update(&mut self, found: &Discovery, log: &Log) {
        let run = &found.run;
        run.attempts.iter().for_each(|attempt| self.add_server(attempt));
        for service in log.unknown_services() {
            self.balanced_services.insert(service.into());
            self.add_stub(format!("{}:80", service.to_lowercase()), &service.to_lowercase());
        }
        if !self.changes.is_empty() || run.inputs.with_output > 0 {
            return;
        }
        let has_started =
            !run.flows.is_empty() || (run.exit.is_none() && !run.listeners.is_empty());
        if !has_started {
            self.add_store_urls(found);
        }
        if log.lacks_table() && !self.replace_content() {
            self.add_migration();
        } else if !has_started && self.changes.is_empty() && log.has_table_conflict() {
            self.replace_content();
        }
        // An application that reads topics may still lack the name of its output or of an API.
        if self.changes.is_empty() && !(has_started && self.context.spring.is_used()) {
            let required = environment::required(self.context.repository).into_iter();
            let mut names: Vec<String> = required.map(str::to_owned).collect();
            if has_started {
                let loaded = environment::loaded(self.context.repository);
                names.retain(|name| has_word(name, "topic url") && !loaded.contains_key(name));
                names.retain(|name| !found.preset_variables.contains(&name.as_str()));
                names.retain(|_| log.error().is_some());
            } else {
                names.extend(log.missing_variables());
                names.extend(self.documented.keys().cloned());
            }
            self.add_variables(&names);
        }
    }

    /// Removes what a successful run has not used, and waives the stubs that no input affects.
    pub fn prune(&mut self, run: &FirstRun) {
        let Context { options, project, .. } = self.context;
        self.stores.retain(|key, _| {
            has_connected(run, key)
                || options.hosts.iter().any(|host| host.rsplit('=').next() == Some(key))
                || project.is_some_and(|project| project.stores().contains(key))
        });
        self.stubs.retain(|_, name| run.stub_calls.iter().any(|call| call.service == *name));
        self.responses.retain(|response| self.stubs.values().any(|name| *name == response.service));
        for name in self.stubs.values() {
            let mut calls = run.stub_calls.iter().filter(|call| call.service == *name);
            let is_periodic =
                |path: &str| has_word(path, "heartbeat health register instances ping");
            if name == CONFIG_STUB || calls.all(|call| !call.has_tokens && is_periodic(&call.path))
            {
                self.ignored_stubs.push(name.clone());
            }
        }
    }

    /// Returns the key of the SQL database.
    pub fn database(&self) -> Option<&'static str> {
        SQL_STORES.into_iter().find(|key| self.has_store(key))
    }

    /// Returns the files in which a SCRAM server finds the application's password.
    fn password_files(&self) -> Vec<String> {
        let Context { repository, spring, .. } = self.context;
        let login = regex!(r"mongodb://\S+@|(?s:(?:mongo|Mongo|MONGO|SCRAM).*(?i:password))");
        let files = repository.files.iter().filter(|file| {
            (file.distance == 0 || spring.is_served(file))
                && (file.text.contains("SCRAM") || self.stores.contains_key("mongodb"))
                && !file.has_extension("md sh")
                && !file.name().contains("compose")
                && login.is_match(&file.text)
        });
        files.take(5).map(|file| file.location()).collect()
    }

    /// `path_for` returns where a new file with some name goes.
    pub fn write(&self, draft: &mut Draft, path_for: &dyn Fn(&str) -> String) {
        for (key, contents) in &self.stores {
            match &contents[0] {
                None => draft.test.set(key, true).comment("A private server that starts empty."),
                Some(script) if script.is_verbatim => draft.test.set(key, script.origin.as_str()),
                Some(Script { origin, text, .. }) => {
                    let path = path_for(&format!("{key}.sql"));
                    draft.files.insert(path.clone(), text.clone());
                    draft.test.set(key, path).comment(format!("A copy of the SQL in {origin}."))
                }
            };
        }
        draft.test.set_list("setup", self.migration.as_slice()).comment("Creates the tables.");
        draft.test.set_list("password-file", &self.password_files());
        let stubs = draft.test.set_list("http", &distinct(self.stubs.values().cloned()));
        stubs.comment(
            "Stubs, which respond with 200 and {} unless a [[test.route]] says otherwise.",
        );
        draft.test.set_list("ignore-call", &self.ignored_stubs).comment("These get no outputs.");
        if self.variables.values().any(|value| value.contains("{env:")) {
            let files = self.context.repository.ignored.iter().rev().map(|file| file.location());
            draft
                .test
                .set_list("env-file", &Vec::from_iter(files))
                .comment("Git ignores this file, so its values are not copied.");
        }
        if let Some(project) = self.context.project {
            let mut values = Values::new(self.context.repository);
            project.write(draft, &mut values);
            values.write(draft, &path_for("private"), &self.context.options.env_file);
        }
        for (name, value) in &self.variables {
            let line = draft.table(ENV).set(name, value.as_str());
            let original = self.originals.get(name).filter(|original| !original.is_empty());
            if original.is_some_and(|original| original != value) {
                line.comment(REPLACED);
            }
        }
        for url in self.store_urls.iter().filter(|url| self.has_store(url.store)) {
            let line = draft.table(ENV).set(&url.variable, url.template.as_str());
            line.comment("This setting is empty in the application's configuration.");
        }
        if !self.balanced_services.is_empty() {
            let instances = self.balanced_services.iter().map(|name| {
                let prefix = "spring.cloud.discovery.client.simple.instances";
                format!(r#""{prefix}.{name}[0].uri":"http://{name}:80""#)
            });
            let json = format!("{{{}}}", instances.collect::<Vec<_>>().join(","));
            draft.table(ENV).set("SPRING_APPLICATION_JSON", json);
        }
        for (name, value) in &self.typed {
            let line = draft.table(ENV).set(name, value.as_str());
            if *value == reference(name) {
                line.comment("Your answer is a secret, and is not saved. Set this variable first.");
            }
        }
        for (address, name) in &self.stubs {
            draft.table(HOSTS).set(address, name.as_str());
        }
        for Response { service, request, bodies, attempt, recorded_status } in &self.responses {
            let mut table = Table::new("[[test.route]]");
            table.set("http", service.as_str());
            table.set("request", request.as_str());
            if let Some(status) = recorded_status.filter(|status| *status != 200) {
                table.set("status", i32::from(status));
            }
            let body = table.set("body", bodies[attempt % bodies.len()].as_str());
            body.comments.extend(recorded_status.map(|_| format!("From a mock in {ORIGIN}.")));
            if self.rejected_response.as_ref() == Some(request) {
                let step = "The inputs led to this call, but to no output. Write a real response.";
                body.mark([step.into()]);
            }
            draft.tables.push(table);
        }
    }
}

fn reference(variable: &str) -> String {
    format!("{{env:{variable}}}")
}

fn describe_store(key: &str, script: Option<&Script>) -> String {
    script.map_or(format!("{key} (empty)"), |script| format!("{key} ({})", script.origin))
}
