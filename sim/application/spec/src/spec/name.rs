//! Chooses the name of an application from its command.

use std::path::Path;

use seedlog::collections::CompactSort as _;

use crate::secrets::{Scanner, Syntax};
use crate::text::is_listed;

/// Programs that run the application, and their subcommands.
const RUNNERS: &str = "sh bash zsh env exec timeout nice nohup setsid stdbuf time sudo taskset \
                       python pypy uv poetry pipenv node npm npx yarn pnpm tsx ts-node deno bun \
                       java mvn mvnw gradle gradlew bootRun go cargo ruby bundle php dotnet run \
                       start do then else tini dumb-init dotenv";
/// Commands that come before the application in a script.
const PREPARATIONS: &str = "cd export set source . mkdir rm echo sleep ulimit trap ln cp mv \
    cat sed chmod touch printf unset umask envsubst pushd wait exit kill tee test [ until while \
    if fi done make pip";
/// Options of the runners whose value is not the application.
const OPTIONS: &str = "-cp -classpath --class-path --module-path --add-opens --add-modules -W -X \
                       -r --require --import --with -s --signal";
const EXTENSIONS: &str = "py js mjs cjs ts jar war java go rb php sh dll exe bin out elf pyz \
    pex pyc mts phar exs kts csproj linux amd64 arm64";
const MAX_LENGTH: usize = 60;

pub fn is_name(name: &str) -> bool {
    let is_valid = name.chars().all(|it| it.is_ascii_alphanumeric() || "-_".contains(it));
    is_valid && name.len() <= MAX_LENGTH && name.starts_with(|it: char| it.is_ascii_alphabetic())
}

/// Names an application after its script, class or program.
pub fn name_of(command: &[String]) -> String {
    let syntax = Syntax::of_command(command, Path::new("."));
    let text = Scanner::default().hide(command, syntax).join(" ");
    // In `./migrate && ./serve`, the last command is the one that keeps running.
    let chains = text.split([';', '\n']).flat_map(|chain| chain.rsplit("&&"));
    let mut statements: Vec<&str> = chains.flat_map(|part| part.split(['&', '|'])).collect();
    statements.compact_sort_by_key(|statement| !statement.trim_start().starts_with("exec "));
    statements.into_iter().find_map(name_in_statement).unwrap_or("app").into()
}

fn name_in_statement(statement: &str) -> Option<&str> {
    let mut words = statement.split_whitespace().map(|word| word.trim_matches(['"', '\'', '(']));
    while let Some(word) = words.next() {
        if is_listed(PREPARATIONS, word) {
            break;
        } else if is_listed(OPTIONS, word) {
            words.next();
        } else if word.contains("wait-for") {
            words.find(|word| *word == "--");
        } else if let Some(name) = name_in(word) {
            return Some(name);
        }
    }
    None
}

/// Returns the name in a path or a class, without a version and an extension.
fn name_in(word: &str) -> Option<&str> {
    let file = word.rsplit('/').next()?;
    let program = file.trim_end_matches(|it: char| it == '.' || it.is_ascii_digit());
    if word.starts_with('-') || word.contains('=') || is_listed(RUNNERS, program) {
        return None;
    }
    let is_version = |at: &usize| {
        let rest = file[at + 1..].trim_start_matches('v');
        let after = rest.trim_start_matches(|it: char| it.is_ascii_digit());
        let is_dotted = after.strip_prefix('.').is_some_and(|it| it.starts_with(char::is_numeric));
        rest.starts_with('*') || (after.len() < rest.len() && (is_dotted || file.ends_with(".jar")))
    };
    let end = file.match_indices(['-', '_']).map(|(at, _)| at).find(is_version);
    let name =
        file[..end.unwrap_or(file.len())].rsplit('.').find(|it| !is_listed(EXTENSIONS, it))?;
    is_name(name).then_some(name)
}
