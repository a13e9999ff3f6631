//! Chooses the environment variables of the application.

use seedlog_dotenv::Dialect::BracesOnly;

use super::compose;
use crate::repository::{CODE, File, Repository};
use crate::secrets::{LOGIN, is_credential, public_value};
use crate::syntax::{self, Filter, Settings, unchanged};
use crate::text::{capture_all, distinct, ends_with_word, has_word, regex, words};

/// Returns whether a variable configures the application, and not a container or its programs.
pub fn is_for_application(name: &str) -> bool {
    let system = regex!(
        r"^(\w*PATH|HOME|USER|SHELL|BASH_ENV|TZ|TMPDIR|HOSTNAME|NODE_OPTIONS|\w*_OPTS|\w*_PROXY)$",
        r"|^(LD_|_?JAVA_|JDK_|PYTHON|COMPOSE_|DOCKER_|SEEDLOG_|ZOOKEEPER_|PGADMIN_|GF_|KAFKA_CFG_)"
    );
    !system.is_match(name)
}

fn is_variable_file(file: &File) -> bool {
    has_word(file.name(), "env")
        && !has_word(file.name(), "prod production staging")
        && !file.name().starts_with("application-")
        && !file.has_extension(CODE)
        && !file.has_extension("json md yml yaml")
}

/// Returns the variables from the `.env` files.
fn in_files(repository: &Repository, filter: Filter) -> Settings {
    let mut files: Vec<&File> =
        repository.files.iter().filter(|file| is_variable_file(file)).collect();
    let home = repository.current.join(&repository.home);
    files.retain(|file| {
        let directory = crate::repository::normalize(&repository.current.join(file.directory()));
        file.distance == 0 || home.starts_with(directory)
    });
    files.sort_by_key(|file| [file.distance, file.path.components().count(), file.name().len()]);
    let read = |known: &Settings| -> Settings {
        let files = files.iter().rev();
        files.flat_map(|file| syntax::variables(&file.text, BracesOnly, known, filter)).collect()
    };
    // A file may refer to a variable of any other.
    read(&read(&Settings::new()))
}

/// Returns the variables from `.env` files and from the application's Compose service.
pub fn declared(repository: &Repository, filter: Filter) -> Settings {
    let mut variables = in_files(repository, filter);
    let of_service = compose::environment(repository, &variables, filter);
    variables.extend(of_service.into_iter().filter(|entry| !entry.1.is_empty()));
    variables
}

/// Returns the names in `.env` files and in the application's Compose service.
pub fn mentioned(repository: &Repository) -> Vec<String> {
    let known = in_files(repository, unchanged);
    let of_service = compose::environment(repository, &known, unchanged);
    let names = of_service.into_keys().chain(known.into_keys());
    names.filter(|name| is_for_application(name)).collect()
}

/// Returns the variables from `.env` files and from Compose, without their secrets.
pub fn documented(repository: &Repository) -> Settings {
    let mut usable = Settings::new();
    for (name, value) in declared(repository, public_value) {
        let value = if value.is_empty() && has_word(&name, "sasl ssl username password") {
            None
        } else if regex!(r"(?i)^$|<.*>|^your[-_ ]|\{").is_match(&value.replace("{env:", "")) {
            guess(repository, &name)
        } else {
            Some(public_value(&name, &value))
        };
        if let Some(value) = value.filter(|_| is_for_application(&name)) {
            usable.insert(name, value);
        }
    }
    usable
}

/// Returns the variables that the application probably loads from a file by itself.
pub fn loaded(repository: &Repository) -> Settings {
    let has_loader = repository.uses(&["dotenv", ".env\"", ".env'"]);
    let files = repository.own_files().filter(|file| has_loader && file.name() == ".env");
    files
        .flat_map(|file| syntax::variables(&file.text, BracesOnly, &Settings::new(), unchanged))
        .collect()
}

/// Returns the variables that the code reads without a default.
pub fn required(repository: &Repository) -> Vec<&str> {
    let read = regex!(
        r#"(?m)(?:[gG]etenv\(|environ\[|environ\.get\(|LookupEnv\()["'](\w+)["'][\])]"#,
        r"|process\.env\.(\w+)[ !]*(?:[,;.)}\]]|as |$)",
        r#"|env(?:config)?:"(\w+)(?:,required|" (?:env-)?required)"#
    );
    let lines = repository.own_code().flat_map(|file| file.text.lines());
    let lines = lines.filter(|line| line.contains("env") || line.contains("LookupEnv"));
    let names = lines.flat_map(|line| capture_all(read, line));
    distinct(names.filter(|name| is_for_application(name) && !has_word(name, "sasl ssl tls")))
}

/// The usual address of a kind of server.
struct Server {
    host: &'static str,
    port: u16,
    url: &'static str,
}

fn server_of(repository: &Repository, name: &str) -> Option<Server> {
    let is_database = has_word(name, "db database datasource dsn sql");
    Some(if has_word(name, "registry") {
        Server { host: "registry", port: 8081, url: "{registry}" }
    } else if has_word(name, "kafka broker brokers bootstrap") {
        Server { host: "kafka", port: 9092, url: "{broker}" }
    } else if has_word(name, "redis") {
        Server { host: "redis", port: 6379, url: "redis://redis:6379" }
    } else if has_word(name, "mongo mongodb") || (is_database && repository.uses(&["mongo"])) {
        Server { host: "mongodb", port: 27017, url: "mongodb://mongodb:27017/test" }
    } else if has_word(name, "mysql") || (is_database && repository.uses(&["mysql"])) {
        let is_go = repository.uses(&["go-sql-driver"]);
        let url =
            if is_go { "test@tcp(mysql)/test?parseTime=true" } else { "mysql://test@mysql/test" };
        Server { host: "mysql", port: 3306, url }
    } else if has_word(name, "postgres postgresql pg") || is_database {
        Server {
            host: "postgres",
            port: 5432,
            url: "postgresql://test@postgres/test?sslmode=disable",
        }
    } else {
        return None;
    })
}

/// Returns a value that suits the name of a variable.
pub fn guess(repository: &Repository, name: &str) -> Option<String> {
    let mut own_words = words(name);
    own_words.retain(|word| !has_word(word, "kafka url uri base host endpoint"));
    let label = if own_words.is_empty() { "api".into() } else { own_words.join("-") };
    let server = server_of(repository, name);
    Some(if has_word(name, "topic topics group") {
        label
    } else if is_credential(name) {
        public_value(name, LOGIN)
    } else if ends_with_word(name, "port") {
        server.map_or(8080, |server| server.port).to_string()
    } else if ends_with_word(name, "host hostname") {
        server.map_or(label, |server| server.host.into())
    } else if ends_with_word(name, "url uri dsn endpoint string") {
        server.map_or(format!("http://{label}"), |server| server.url.into())
    } else if ends_with_word(name, "addr address server servers broker brokers bootstrap hosts") {
        server.map(|server| format!("{}:{}", server.host, server.port))?
    } else if ends_with_word(name, "sslmode") {
        "disable".into()
    } else if ends_with_word(name, "name db database id collection") && !has_word(name, "redis") {
        LOGIN.into()
    } else {
        return None;
    })
}
