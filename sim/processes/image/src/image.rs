//! An unpacked image, with its settings.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Component, Path, PathBuf};

use oci_spec::image::ImageConfiguration;

use crate::error::Error;

const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// Linux follows as many.
const MAX_LINKS: usize = 40;
const USERS: &str = "/etc/passwd";
const GROUPS: &str = "/etc/group";

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Image {
    /// The directory with its files, which must not be changed.
    pub root: PathBuf,
    pub entrypoint: Vec<String>,
    pub command: Vec<String>,
    pub variables: BTreeMap<String, String>,
    pub user: String,
    pub working_directory: PathBuf,
    pub volumes: Vec<String>,
    pub stop_signal: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct User {
    pub id: u32,
    pub group: u32,
    pub home: String,
}

impl Image {
    pub(crate) fn new(root: PathBuf, configuration: &ImageConfiguration) -> Image {
        let config = configuration.config().clone().unwrap_or_default();
        let mut variables = BTreeMap::from([("PATH".to_owned(), DEFAULT_PATH.to_owned())]);
        let assignments = config.env().iter().flatten().filter_map(|text| text.split_once('='));
        variables.extend(assignments.map(|(name, value)| (name.into(), value.into())));
        let mut volumes = config.volumes().clone().unwrap_or_default();
        volumes.sort();
        Image {
            root,
            entrypoint: config.entrypoint().clone().unwrap_or_default(),
            command: config.cmd().clone().unwrap_or_default(),
            variables,
            user: config.user().clone().unwrap_or_default(),
            working_directory: Path::new("/").join(config.working_dir().as_deref().unwrap_or("")),
            volumes,
            stop_signal: config.stop_signal().clone().filter(|signal| !signal.is_empty()),
        }
    }

    /// Returns where a file of the image is on this machine. Links stay inside the image.
    pub fn locate(&self, path: &Path) -> Option<PathBuf> {
        let mut found = self.root.clone();
        let mut rest = path.to_owned();
        let mut links = 0;
        while let Some(part) = rest.components().next() {
            let mut later = PathBuf::from_iter(rest.components().skip(1));
            match part {
                Component::RootDir => found.clone_from(&self.root),
                Component::ParentDir if found != self.root => _ = found.pop(),
                Component::Normal(name) if let Ok(target) = found.join(name).read_link() => {
                    links = Some(links + 1).filter(|links| *links <= MAX_LINKS)?;
                    later = target.join(later);
                }
                Component::Normal(name) => found.push(name),
                Component::ParentDir | Component::CurDir | Component::Prefix(_) => {}
            }
            rest = later;
        }
        found.exists().then_some(found)
    }

    /// Returns the fields of the line with a name or a number, in a file such as `/etc/passwd`.
    fn account(&self, file: &str, key: &str) -> Option<Vec<String>> {
        let text = fs::read(self.locate(Path::new(file))?).ok()?;
        let text = String::from_utf8_lossy(&text);
        let mut lines = text.lines().map(|line| Vec::from_iter(line.split(':').map(String::from)));
        lines.find(|fields| fields.len() > 2 && (fields[0] == key || fields[2] == key))
    }

    fn id_of(&self, file: &'static str, key: &str) -> Result<u32, Error> {
        let id = key.parse().ok().or_else(|| self.account(file, key)?[2].parse().ok());
        id.ok_or_else(|| Error::UnknownUser { file, name: key.into() })
    }

    /// Looks up `USER` or `USER:GROUP`, each of which is a name or a number.
    ///
    /// # Errors
    /// Fails if the image does not have a name.
    pub fn find_user(&self, given: &str) -> Result<User, Error> {
        let (user, group) = given.split_once(':').unwrap_or((given, ""));
        let user = if user.is_empty() || user == "root" { "0" } else { user };
        let account = self.account(USERS, user).unwrap_or_default();
        let group = match group {
            "" => account.get(3).and_then(|id| id.parse().ok()).unwrap_or(0),
            _ => self.id_of(GROUPS, group)?,
        };
        let home = account.get(5).cloned().unwrap_or("/".into());
        Ok(User { id: self.id_of(USERS, user)?, group, home })
    }
}
