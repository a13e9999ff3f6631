//! Reads the configuration of a Spring Boot application, also that on its config server.

use seedlog_config_files::raw;
use seedlog_text::{is_listed, letters};

use crate::repository::{File, Repository};
use crate::syntax::{self, Settings};
use crate::text::{capture, capture_all, distinct, regex};

const EXTENSIONS: &str = "yml yaml properties";

#[derive(Default)]
pub struct Spring {
    /// The values by the letters of their keys.
    settings: Settings,
    /// The keys as they are written, by their letters, with the empty ones of other profiles.
    keys: Settings,
    /// The files that a config server would send. A later one overrides an earlier one.
    served_files: Vec<String>,
}

fn documents(file: &File) -> Vec<Settings> {
    if file.has_extension("properties") {
        raw::properties(&file.text).unwrap_or_default()
    } else {
        syntax::documents(&file.text).iter().map(syntax::flatten).collect()
    }
}

impl Spring {
    /// `arguments` has the command and the variables, which may choose profiles.
    pub fn read(repository: &Repository, arguments: &str) -> Spring {
        let mut spring = Spring::default();
        let files = repository.own_files().filter(|file| file.has_extension(EXTENSIONS));
        let mut files: Vec<&File> = files.collect();
        files.reverse();
        let is_main = |file: &&&File| is_listed("application bootstrap", file.stem());
        files.iter().filter(is_main).for_each(|file| spring.add(file, ""));
        let given = capture(regex!(r"(?i)spring.profiles.active=([\w,-]+)"), arguments);
        let profiles = given.map(str::to_owned).or_else(|| spring.get("spring.profiles.active"));
        for profile in profiles.iter().flat_map(|list| list.split(',')).map(str::trim) {
            let stem = format!("application-{profile}");
            let specific = files.iter().filter(|file| file.stem() == stem);
            files.iter().filter(is_main).chain(specific).for_each(|file| spring.add(file, profile));
        }
        // The build may choose a profile that the sources do not show.
        for file in files.iter().filter(|file| file.stem().starts_with("application-")) {
            let settings = documents(file).into_iter().flatten();
            let empty = settings.filter(|(_, value)| value.is_empty());
            spring.keys.extend(empty.map(|(key, _)| (letters(&key), key)));
        }
        if spring.has_config_server(repository) {
            spring.add_served_files(repository, profiles.as_deref().unwrap_or("default"));
        }
        spring
    }

    fn add(&mut self, file: &File, profile: &str) {
        for document in documents(file) {
            let condition = document.get("spring.config.activate.on-profile");
            if condition.or(document.get("spring.profiles")).is_none_or(|name| name == profile) {
                for (key, value) in document {
                    self.settings.insert(letters(&key), value);
                    self.keys.insert(letters(&key), key);
                }
            }
        }
    }

    fn add_served_files(&mut self, repository: &Repository, profile: &str) {
        let Some(name) = self.get("spring.application.name") else { return };
        let stems = ["application".into(), name.clone(), format!("{name}-{profile}")];
        let mut files: Vec<&File> = repository.with_extension(EXTENSIONS).collect();
        files.retain(|file| {
            !regex!("(?m)^(apiVersion|jobs|services|openapi):").is_match(&file.text)
        });
        let own = files.iter().find(|file| stems[1..].iter().any(|stem| stem == file.stem()));
        let Some(directory) = own.map(|file| file.directory()) else { return };
        for stem in stems {
            for file in
                files.iter().filter(|file| file.stem() == stem && file.directory() == directory)
            {
                self.add(file, profile);
                self.served_files.push(format!("file:{}", file.location()));
            }
        }
    }

    fn has_config_server(&self, repository: &Repository) -> bool {
        self.mentions("configserver:")
            || repository.libraries.has("spring-cloud-starter-config spring-cloud-config-client")
    }

    /// Returns whether the application cannot start without a response from its config server.
    pub fn requires_config_server(&self) -> bool {
        self.mentions("configserver:") && !self.mentions("optional:configserver:")
    }

    pub fn is_served(&self, file: &File) -> bool {
        self.served_files.contains(&format!("file:{}", file.location()))
    }

    pub fn is_used(&self) -> bool {
        self.settings.keys().any(|key| key.starts_with("spring"))
    }

    pub fn expand(&self, text: &str) -> String {
        let lookup = |key: &str| self.settings.get(&letters(key));
        syntax::expand(text, |key| lookup(key).map(|value| syntax::expand(value, |_| None)))
    }

    /// Returns the value of a key with this ending, unless it configures a producer.
    pub fn get(&self, ending: &str) -> Option<String> {
        let ending = letters(ending);
        let mut keys = self.settings.keys();
        let key = keys.find(|key| key.ends_with(&ending) && !key.contains("producer"))?;
        Some(self.expand(&self.settings[key]))
    }

    pub fn mentions(&self, text: &str) -> bool {
        self.settings.values().any(|value| value.contains(text))
    }

    /// Returns the variables that would override the empty settings whose keys end in a URL.
    pub fn empty_urls(&self) -> Vec<String> {
        let urls = self.keys.iter().filter(|(name, _)| {
            (name.ends_with("url") || name.ends_with("uri"))
                && self.settings.get(*name).is_none_or(|value| self.expand(value).is_empty())
        });
        urls.map(|(_, key)| key.replace('-', "").replace('.', "_").to_uppercase()).collect()
    }

    /// Returns the variables that the configuration refers to without a default.
    pub fn required_variables(&self) -> Vec<&str> {
        let reference = regex!(r"\$\{([A-Z][A-Z0-9_]*)\}");
        distinct(self.settings.values().flat_map(|value| capture_all(reference, value)))
    }

    /// Returns the variables that let the application run without the servers of Spring Cloud.
    pub fn standalone_variables(&self, repository: &Repository) -> Settings {
        let mut variables = Settings::new();
        if !self.served_files.is_empty() {
            variables
                .insert("SPRING_CONFIG_ADDITIONALLOCATION".into(), self.served_files.join(","));
        }
        let mut disabled = Vec::new();
        if self.has_config_server(repository) && !self.requires_config_server() {
            disabled.push("SPRING_CLOUD_CONFIG");
        }
        let libraries = &repository.libraries;
        if libraries.has("eureka-client") && !repository.uses(&["discovery.EurekaClient"]) {
            disabled.push("EUREKA_CLIENT");
        }
        if libraries.has("starter-consul spring-cloud-consul") {
            disabled.push("SPRING_CLOUD_CONSUL");
        }
        if libraries.has("spring-boot-docker-compose") {
            disabled.push("SPRING_DOCKER_COMPOSE");
        }
        for feature in disabled {
            variables.insert(format!("{feature}_ENABLED"), "false".into());
        }
        variables
    }

    /// Returns the value of `__TypeId__` for a class with its package.
    pub fn type_id(&self, repository: &Repository, class: &str) -> String {
        let configured = self.get("spring.json.type.mapping");
        let code = repository.own_code().map(|file| &file.text);
        let texts = configured.iter().chain(code.filter(|text| text.contains("TYPE_MAPPINGS")));
        let mut mappings =
            texts.flat_map(|text| regex!(r"([\w.-]+) *: *([\w.$]+)").captures_iter(text));
        mappings
            .find(|mapping| &mapping[2] == class)
            .map_or(class.into(), |mapping| mapping[1].into())
    }

    /// Returns the template of a key, if the deserializer rejects arbitrary text.
    pub fn key(&self, repository: &Repository) -> Option<&'static str> {
        let in_code = regex!(r"KEY_DESERIALIZER_CLASS\w*,\s*([\w.]+)|KStream<(\w+),");
        let mut code = repository.own_code().filter(|file| file.has_extension("java kt"));
        let keys = ["key.delegate.class", "key.deserializer", "default.key.serde"];
        let class = code.find_map(|file| capture(in_code, &file.text)).map(str::to_owned);
        let class = class.or_else(|| keys.iter().find_map(|key| self.get(key)))?;
        match capture(regex!("(Long|Integer|UUID|Json)"), &class)? {
            "Long" => Some("{token:int64}"),
            "Integer" => Some("{token:int32}"),
            "UUID" => Some("{uuid}"),
            _ => Some(""),
        }
    }
}
