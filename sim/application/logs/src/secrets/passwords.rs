//! Collects the passwords that the servers of a test try in a SCRAM login.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use super::names::Sensitivity;
use super::{Secret, Secrets, in_document, in_environment, spellings};

const MAX_FILE: u64 = 1 << 20;

#[derive(Debug, thiserror::Error)]
#[error("{}: cannot be read: {source}; check --password-file", path.display())]
pub struct UnreadableFile {
    path: PathBuf,
    source: io::Error,
}

impl Secrets {
    /// Adds the passwords in a configuration file, or the only line of a file, and hides them.
    pub fn add_password_file(&mut self, path: &Path) -> Result<(), UnreadableFile> {
        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(MAX_FILE).read_to_end(&mut bytes))
            .map_err(|source| UnreadableFile { path: path.into(), source })?;
        let text = String::from_utf8_lossy(&bytes);
        let mut found = in_document(&text);
        if !text.trim().contains('\n') {
            found.push(text.trim().into());
        }
        self.extend(found.clone());
        self.passwords.extend(found);
        Ok(())
    }

    pub fn add_logins(&mut self, passwords: &[Secret]) {
        self.passwords.extend_from_slice(passwords);
    }

    pub fn add_passwords_in(&mut self, document: &str) {
        self.passwords.extend(in_document(document));
    }

    /// Returns each password in the forms that the application may have decoded it to.
    pub fn passwords(&self) -> Vec<String> {
        let mut all = self.passwords.clone();
        all.extend(in_environment(Sensitivity::Certain).into_iter().map(|found| found.secret));
        // A JAAS entry is a secret with a password in it.
        let inner: Vec<Secret> = all.iter().flat_map(|secret| in_document(&secret.0)).collect();
        let values = all.iter().chain(&inner).map(|secret| secret.0.as_str());
        values.clone().map(str::to_owned).chain(values.flat_map(spellings)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_found_in_the_usual_formats() {
        for document in [
            "mongodb:\n  password: p@w\n",
            "mongodb:\n  password: ${SEEDLOG_UNSET:p@w}\n",
            "uri: mongodb://shop:p%40w@db/shop\n",
            "uri: ${SEEDLOG_UNSET:mongodb://shop:p%40w@db/shop}\n",
            "sasl.jaas.config=a.Module required username=\"shop\" password=\"p@w\";\n",
            "sasl.jaas.config: >\n  a.Module required\n  password='${SEEDLOG_UNSET:p@w}';\n",
            r#"{"sasl.jaas.config": "a.Module required password=\"p@w\";"}"#,
            "settings = {'sasl.password': 'p@w'}",
        ] {
            let mut secrets = Secrets::default();
            secrets.add_passwords_in(document);
            assert!(secrets.passwords().contains(&"p@w".into()), "{document}");
        }
    }
}
