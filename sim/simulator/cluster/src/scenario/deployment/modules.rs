//! Groups the files of a repository into applications, and reads each with its profiles.
//!
//! Files are merged only where their framework merges them. Alternatives, such as two containers
//! or two profiles, are read separately, so that neither can hide the other.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use seedlog_config_files::{Cache, ContentKind, Format};

use super::code::{ABSENT_SETTINGS, Code};
use super::survey::{Found, Group, directory, file_name, label, normalized};
use super::{Deployment, File, Options, Unread, UnreadKind, Variant};

/// The ends of the paths from the directory of an application to its configuration.
const RESOURCE_DIRECTORIES: [&str; 3] = ["config", "META-INF", "src/main/resources"];
/// The words in the paths of files whose variables may not apply in production.
const DEVELOPMENT: [&str; 8] =
    ["example", "sample", "template", "dev", "development", "local", "test", "override"];

/// Returns the directory of the application whose framework finds a file by its name.
fn application_directory(found: &Found) -> Option<PathBuf> {
    let name = file_name(&found.input.name);
    let stem = name.split(['.', '-']).next().unwrap_or_default();
    let is_found = ["application", "bootstrap", "appsettings", "microprofile"].contains(&stem);
    if !is_found
        || !matches!(
            found.kind,
            ContentKind::Framework(_) | ContentKind::Companion | ContentKind::Plain
        )
    {
        return None;
    }
    let mut path = directory(&found.input);
    for end in RESOURCE_DIRECTORIES.map(Path::new) {
        let above = path.ancestors().nth(end.iter().count());
        path = above.filter(|_| path.ends_with(end)).unwrap_or(path);
    }
    Some(path.into())
}

/// Returns whether a container or a `.env` file belongs to the application in a directory.
fn runs(found: &Found, path: &Path, module: &str) -> bool {
    let ContentKind::Variables { image, build_directory, .. } = &found.kind else { return false };
    let is_map = image.is_none() && build_directory.is_none();
    let letters = |name: &str| name.replace(['-', '_', '.'], "").to_lowercase();
    let image = image.iter().filter_map(|it| it.rsplit('/').next()?.split([':', '@']).next());
    let mut names =
        found.input.parts.iter().flatten().filter_map(|it| it.rsplit(' ').next()).chain(image);
    let built = build_directory.as_deref().or(found.input.parts.is_none().then_some(""));
    let built = built.map(|it| normalized(&directory(&found.input).join(it)));
    let path = normalized(path);
    built.as_ref() == Some(&path)
        || built.is_none_or(|it| path.starts_with(&it) || it.starts_with(&path))
            && names.any(|name| {
                let name = letters(name);
                name.strip_prefix(&letters(module)).is_some_and(|rest| {
                    rest.is_empty() || is_map && ["config", "configmap", "env"].contains(&rest)
                })
            })
}

/// Returns a module once for each set of variables, and without any if none is for production.
fn deployments(Group { path, members }: Group<'_>) -> Vec<Group<'_>> {
    let (sets, files): (Vec<&Found>, Vec<&Found>) =
        members.into_iter().partition(|it| it.has_variables());
    let is_development = |set: &&Found| {
        set.input.name.split(['/', '.', '-', '_']).any(|word| DEVELOPMENT.contains(&word))
    };
    let has_clients = files.iter().any(|it| it.kind != ContentKind::Companion);
    let alone =
        (sets.is_empty() || has_clients && sets.iter().all(is_development)).then(|| files.clone());
    let combined = sets.iter().map(|set| [&files[..], &[*set]].concat());
    alone.into_iter().chain(combined).map(|members| Group { path: path.clone(), members }).collect()
}

pub fn applications<'a>(all: &'a [Found], options: &Options, cache: &mut Cache) -> Vec<Group<'a>> {
    let mut modules: BTreeMap<PathBuf, Vec<&Found>> = BTreeMap::new();
    for found in all {
        if let Some(path) = application_directory(found) {
            modules.entry(path).or_default().push(found);
        }
    }
    let mut groups = Vec::new();
    let mut used = BTreeSet::new();
    for (path, mut members) in modules {
        let has_clients = members.iter().any(|file| matches!(file.kind, ContentKind::Framework(_)));
        let name = file_name(std::path::absolute(Path::new(".").join(&path)).unwrap_or_default());
        members.extend(all.iter().filter(|found| runs(found, &path, &name)));
        for group in deployments(Group { path, members }) {
            let deployment = group.read(options, cache);
            if deployment.is_ok() || has_clients {
                // An imported file is not an application.
                let files = deployment.iter().flat_map(|deployment| &deployment.files);
                let names = files.flat_map(|file| file.content.names.clone());
                used.extend(names.chain(group.labels()).map(|name| normalized(name.as_ref())));
                groups.push(group);
            }
        }
    }
    let mut connect: BTreeMap<&Path, Vec<&Found>> = BTreeMap::new();
    for found @ Found { input, kind, .. } in
        all.iter().filter(|it| !used.contains(&normalized(label(&it.input).as_ref())))
    {
        match kind {
            ContentKind::Framework(Format::Connect) if input.parts.is_none() => {
                connect.entry(directory(input)).or_default().push(found);
            }
            ContentKind::Framework(_)
            | ContentKind::Plain
            | ContentKind::Variables { has_kafka: true, .. } => {
                groups.push(Group::of(found));
            }
            ContentKind::Variables { .. }
            | ContentKind::Companion
            | ContentKind::Cluster
            | ContentKind::Topics => {}
        }
    }
    groups.extend(
        connect.into_values().map(|members| Group { path: Group::of(members[0]).path, members }),
    );
    groups
}

impl Group<'_> {
    /// Returns whether these are the files of a module, and not a file by itself.
    pub fn is_module(&self) -> bool {
        self.path != Path::new(&self.members[0].input.name)
    }

    fn variant(
        &self,
        profile: Option<String>,
        options: &Options,
        code: &Code,
        cache: &mut Cache,
    ) -> Variant {
        let mut options = options.clone();
        if let Some(list) = &profile {
            options.profiles = list.split(',').map(String::from).collect();
        }
        let deployment = self.read(&options, cache).and_then(|Deployment { mut files, .. }| {
            // The scan reads what Compose includes, which cannot change the including services.
            for file in files.iter_mut().filter(|file| file.content.format != Format::Properties) {
                file.content.notes.retain(|note| note.unread.as_deref() != Some("include"));
            }
            let framework = self.is_module().then(|| code.apply(&self.path, &mut files));
            if framework.is_none() {
                files.iter_mut().for_each(|file| code.doubt_defaults(file));
            }
            Ok(Deployment { framework, ..Deployment::in_repository(files)? })
        });
        let variables = self.members.iter().skip(1).find(|member| member.has_variables());
        Variant {
            profile,
            variables: variables.map(|set| label(&set.input)),
            ..Variant::of(deployment)
        }
    }
}

/// Reads an application. Without a chosen profile, it adds each that changes anything.
pub fn variants(
    application: &Group,
    options: &Options,
    code: &Code,
    cache: &mut Cache,
) -> Vec<Variant> {
    let mut all = vec![application.variant(None, options, code, cache)];
    let files = all[0].deployment.iter().flat_map(|it| &it.files);
    let mut profiles = BTreeSet::from_iter(files.flat_map(|it| it.content.other_profiles.clone()));
    // Only a profile may have the Kafka settings.
    let names =
        application.members.iter().filter_map(|it| Path::new(&it.input.name).file_stem()?.to_str());
    profiles.extend(names.filter_map(|name| name.strip_prefix("application-").map(String::from)));
    // A document may need several profiles, as in `prod & eu`.
    for member in application.members.iter().filter(|member| !member.has_variables()) {
        let text = String::from_utf8_lossy(&member.input.bytes);
        for line in text.lines().filter(|it| it.contains("profile") && it.contains('&')) {
            let words = line.split([' ', '&', '|', '(', ')', '"', '\'', '=']);
            let named = Vec::from_iter(words.filter(|it| profiles.contains(*it)));
            if named.len() > 1 {
                profiles.insert(named.join(","));
            }
        }
    }
    let effect = |variant: &Variant| {
        let applications = variant.deployment.iter().flat_map(Deployment::applications);
        Vec::from_iter(applications.map(|it| (it.scenario(None).0, it.unread)))
    };
    for profile in profiles.into_iter().filter(|it| options.profiles.is_empty() && it != "test") {
        let variant = application.variant(Some(profile), options, code, cache);
        if all.iter().all(|other| effect(other) != effect(&variant)) {
            all.push(variant);
        }
    }
    all
}

/// Returns whether variables or .NET settings give a client only its address and its group.
pub fn has_only_names(deployment: &Deployment) -> bool {
    let is_partial =
        |file: &File| matches!(file.content.format, Format::Environment | Format::DotNet);
    // The default of a setting that is absent is unread if code sets it.
    let is_absent = |unread: &Unread| {
        let mut entries = deployment.files.iter().flat_map(|file| &file.content.entries);
        unread.kind == UnreadKind::NotSimulated
            && ABSENT_SETTINGS.iter().any(|key| key.name() == unread.key)
            && entries.all(|entry| entry.name != unread.key)
    };
    deployment.unread.iter().all(is_absent)
        && deployment.settings.keys().all(|(_, name)| name == "group.id")
        && deployment.files.iter().all(is_partial)
}

pub fn is_connect(deployment: &Deployment) -> bool {
    deployment.files.iter().all(|file| file.content.format == Format::Connect)
}
