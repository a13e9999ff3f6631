//! Finds the SQL that creates the application's tables, and puts it in order.

use std::path::Path;

use seedlog_text::{contains_any, is_listed};

use super::compose;
use super::spring::Spring;
use crate::repository::{File, Repository, normalize};
use crate::text::{capture_all, distinct, has_word, regex, shared_words};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    Postgres,
    MySql,
}

/// The initial content of a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// The file or directory that it comes from.
    pub origin: String,
    pub text: String,
    /// Whether `origin` is a file with exactly this text.
    pub is_verbatim: bool,
}

fn creates_table(text: &str) -> bool {
    regex!(r"(?i)create\s+table").is_match(text)
}

fn suits(file: &File, dialect: Dialect) -> bool {
    let text = file.text.to_lowercase();
    let is_other = match dialect {
        Dialect::Postgres => contains_any(&text, "auto_increment engine="),
        Dialect::MySql => contains_any(&text, "jsonb timestamptz bigserial plpgsql"),
    };
    !is_other && !contains_any(&text, "mergetree 'connector' kafka_topic= autoincrement")
}

fn is_forward(file: &File) -> bool {
    let backward =
        regex!(r"(?i)(^|[._-])(down|undo|rollback)\.sql$|^U[\d._]+__|^(drop|clean|reset)");
    !backward.is_match(file.name()) && !file.text.contains("-- name: ")
}

/// Returns the directory of a series. Prisma and Diesel have a subdirectory for each migration.
fn series_of(file: &File) -> &Path {
    let parent = file.directory().parent();
    parent.filter(|_| is_listed("migration up", file.stem())).unwrap_or(file.directory())
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    /// Flyway's repeatable migrations and plain data follow all versions.
    is_late: bool,
    version: Vec<u128>,
    name: String,
}

fn position(file: &File) -> Position {
    let name = file.path.strip_prefix(series_of(file)).unwrap_or(&file.path).display().to_string();
    let prefix = regex!(r"\d+([._-]\d+)*").find(&name).map_or("", |found| found.as_str());
    let version: Vec<u128> = prefix.split(['.', '_', '-']).flat_map(str::parse).collect();
    let is_late = name.starts_with("R__") || (version.is_empty() && !creates_table(&file.text));
    Position { is_late, version, name }
}

/// Returns the SQL of a file without its way back, and without databases, accounts and passwords.
fn statements(file: &File) -> String {
    let mut text = file.text.clone();
    if !file.has_extension("sql") {
        let table =
            regex!(r"(?is)(create\s+(?:table|type|schema|(?:unique\s+)?index)\s[^;]*\)[^;]*;)");
        text = capture_all(table, &file.text).collect::<Vec<_>>().join("\n");
    }
    let down =
        regex!(r"(?i)--\s*(\+goose down|\+migrate down|migrate:down|down migration|create above)");
    let administration = regex!(
        r"(?im)^[ \t]*(?:(?:(?:create|alter|drop)\s+(?:database|user",
        r"|role|default\s+privileges)|comment\s+on\s+(?:database|role)",
        r"|grant|revoke|set password)\s(?:'[^']*'|[^;'])*;",
        r"|\\c(?:onnect)?\s.*|select\s+'create database[^\\]*\\gexec)"
    );
    administration.replace_all(down.split(&text).next().unwrap_or(""), "").into()
}

fn script(files: &[&File]) -> Option<Script> {
    let first = files.first()?;
    let origin = if files.len() == 1 { &first.path } else { series_of(first) };
    let is_verbatim = files.len() == 1 && statements(first) == first.text;
    let parts = files.iter().map(|file| {
        let sql = statements(file);
        let end = if sql.trim_end().ends_with(';') { "" } else { "\n;" };
        format!("-- {}\n{}{end}\n", crate::text::inert(&file.location()), sql.trim())
    });
    let text = if is_verbatim { first.text.clone() } else { parts.collect::<Vec<_>>().join("\n") };
    let is_useful = regex!(r"(?i)create\s+(table|schema|extension)").is_match(&text);
    is_useful.then(|| Script { origin: origin.display().to_string(), text, is_verbatim })
}

/// Returns the SQL files that are at or in some absolute paths, as one script.
pub fn of_paths(repository: &Repository, paths: &[&Path]) -> Option<Script> {
    let files = paths.iter().flat_map(|path| {
        let mut files = Vec::from_iter(repository.with_extension("sql"));
        files.retain(|file| {
            let absolute = normalize(&repository.current.join(&file.path));
            absolute == *path || absolute.parent() == Some(path)
        });
        files.sort_by_key(|file| file.name());
        files
    });
    script(&Vec::from_iter(files))
}

fn migrates_itself(repository: &Repository, spring: &Spring) -> bool {
    let calls = [
        "AutoMigrate(",
        "migrate.New",
        "goose.Up",
        "create_all",
        "synchronize: true",
        "sequelize.sync",
        "migrate.latest",
        "migrationsRun",
        "CREATE TABLE IF NOT EXISTS",
    ];
    let has_tool = ["flyway", "liquibase"].into_iter().any(|tool| {
        repository.libraries.has(tool)
            && spring.get(&format!("{tool}.enabled")).as_deref() != Some("false")
    });
    has_tool
        || repository.uses(&calls)
        || spring.get("ddl-auto").is_some_and(|mode| has_word(&mode, "update create"))
        || spring.get("sql.init.mode").is_some_and(|mode| mode == "always")
}

/// Returns the contents that the database may need, the likeliest first. `None` is an empty one.
pub fn choices(repository: &Repository, spring: &Spring, dialect: Dialect) -> Vec<Option<Script>> {
    const MAX_SERIES: usize = 3;
    let images = match dialect {
        Dialect::Postgres => "postgres postgis timescale pgvector",
        Dialect::MySql => "mysql mariadb percona",
    };
    let mut initial = compose::init_scripts(repository, images);
    initial.retain(|file| file.has_extension("sql sh") && is_forward(file));
    let mut files: Vec<&File> = repository.with_extension("sql").collect();
    files.retain(|file| is_forward(file) && suits(file, dialect));
    let names = repository.names.join(" ");
    files.sort_by_cached_key(|file| {
        [file.is_test().into(), file.distance, (shared_words(&names, &file.location()) == 0).into()]
    });
    let with_tables = files.iter().filter(|file| creates_table(&file.text));
    let mut scripts = Vec::new();
    for directory in
        distinct(with_tables.clone().map(|file| series_of(file))).iter().take(MAX_SERIES)
    {
        let mut series = files.clone();
        series.retain(|file| series_of(file) == *directory);
        series.sort_by_cached_key(|file| position(file));
        // Without tables of their own, the scripts of Compose prepare schemas or extensions.
        if script(&initial).is_some_and(|script| !creates_table(&script.text)) {
            series.splice(..0, initial.iter().copied());
        }
        scripts.extend(script(&series));
    }
    let unversioned = with_tables.copied().filter(|file| position(file).version.is_empty());
    let documents = repository.with_extension("md sh").filter(|file| suits(file, dialect));
    scripts
        .extend(unversioned.chain(documents).filter_map(|file| script(&[file])).take(MAX_SERIES));
    let mut choices = Vec::new();
    let initial = script(&initial);
    if migrates_itself(repository, spring) {
        choices.extend([initial.clone(), None]);
    } else if initial.as_ref().is_some_and(|script| creates_table(&script.text)) {
        choices.push(initial.clone());
    }
    choices.extend(scripts.into_iter().map(Some));
    choices.extend([initial, None]);
    distinct(choices)
}
