//! Follows the settings of a session that matter to a test. The server does not report them.

const SYNCHRONOUS_COMMIT: &str = "synchronous_commit";

#[derive(Default)]
pub struct Settings {
    pub has_search_path: bool,
    /// Whether `synchronous_commit` is off at the login, in the session, and in the transaction.
    pub login: Option<bool>,
    session: Option<bool>,
    local: Option<bool>,
}

impl Settings {
    /// Reads the parameters of a StartupMessage, including those in `options`.
    pub fn of_startup(startup: &[u8]) -> Settings {
        let text = String::from_utf8_lossy(startup).replace("--", " ");
        let words = text
            .split(['\0', ' ', '='])
            .map(|word| word.trim_start_matches("-c").replace('-', "_").into_bytes());
        let mut settings = Settings::default();
        settings.apply(&Vec::from_iter(words));
        Settings { login: settings.session.take(), ..settings }
    }

    /// Applies the words and values of a statement that has succeeded.
    pub fn apply(&mut self, words: &[Vec<u8>]) {
        let words: Vec<String> =
            words.iter().map(|word| String::from_utf8_lossy(word).to_lowercase()).collect();
        let words: Vec<&str> = words
            .iter()
            .map(String::as_str)
            .filter(|word| !matches!(*word, "to" | "text"))
            .collect();
        self.has_search_path |= words.contains(&"search_path") || words.contains(&"schema");
        if matches!(words[..], ["reset" | "discard", "all" | SYNCHRONOUS_COMMIT]) {
            self.session = None;
            self.local = None;
        } else if let Some(index) = words.iter().position(|word| *word == SYNCHRONOUS_COMMIT)
            && let [value, rest @ ..] = &words[index + 1..]
        {
            let is_off =
                (*value != "default").then_some(matches!(*value, "off" | "false" | "no" | "0"));
            self.local = None;
            if words[..index].ends_with(&["local"]) || matches!(rest, ["true" | "t" | "\x01", ..]) {
                self.local = is_off;
            } else {
                self.session = is_off;
            }
        }
    }

    /// Ends a transaction. Returns whether `synchronous_commit` was off, if the client has set it.
    pub fn end_transaction(&mut self) -> Option<bool> {
        self.local.take().or(self.session).or(self.login)
    }
}
