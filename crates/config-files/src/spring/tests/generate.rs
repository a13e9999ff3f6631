//! Generates the files and variables of an application from a seed.

use std::collections::BTreeMap;

use crate::{ConfigFile, Error, Input, Options, Scope, read};

/// The settings that the generated keys affect.
pub const COMPARED: [(Scope, &str); 10] = [
    (Scope::Producer, "acks"),
    (Scope::Producer, "retries"),
    (Scope::Producer, "linger.ms"),
    (Scope::Producer, "batch.size"),
    (Scope::Consumer, "max.poll.records"),
    (Scope::Consumer, "max.poll.interval.ms"),
    (Scope::Consumer, "auto.offset.reset"),
    (Scope::Consumer, "enable.auto.commit"),
    (Scope::Consumer, "isolation.level"),
    (Scope::Consumer, "group.id"),
];

/// Keys and their values. `#` is a number, and `~` is `spring.cloud.stream`.
const BOOT: &str = "spring.kafka.producer.acks=#|${app.level:#}|${LEVEL:#}|${app.none:-1}
    spring.kafka.producer.retries=#|${app.max-count:${app.level:#}}
    spring.kafka.producer.batch-size=#|#KB
    spring.kafka.properties.acks=#
    spring.kafka.properties.linger.ms=#
    spring.kafka.producer.properties[linger.ms]=#
    spring.kafka.consumer.max-poll-records=#|${app.maxCount:#}
    spring.kafka.consumer.properties.max.poll.records=#
    spring.kafka.consumer.max-poll-interval=#|#s|PT#S
    spring.kafka.consumer.auto-offset-reset=earliest|latest
    spring.kafka.consumer.enable-auto-commit=true|off
    spring.kafka.consumer.isolation-level=read-committed|READ_UNCOMMITTED
    spring.kafka.properties.isolation.level=read_committed
    spring.kafka.consumer.group-id=g#|g${env:#}
    app.level=#
    app.max-count=#";
const BINDER: &str = "~.kafka.binder.required-acks=#
    ~.kafka.binder.configuration.acks=#
    ~.kafka.binder.configuration.auto.offset.reset=none
    ~.kafka.binder.producer-properties.retries=#
    ~.kafka.binder.consumer-properties.max.poll.records=#
    ~.kafka.binder.consumer-properties.enable.auto.commit=true
    ~.kafka.binder.transaction.transaction-id-prefix=t#
    ~.kafka.binder.transaction.producer.configuration.retries=#
    ~.kafka.default.producer.configuration.acks=#
    ~.kafka.default.producer.configuration.retries=#
    ~.kafka.default.producer.batch-timeout=#
    ~.kafka.default.consumer.start-offset=earliest|latest
    ~.kafka.default.consumer.configuration.max.poll.records=#
    ~.kafka.bindings.ship-out-0.producer.configuration.acks=#
    ~.kafka.bindings.ship-out-0.producer.buffer-size=#
    ~.kafka.bindings.ship-in-0.consumer.start-offset=earliest|latest
    ~.kafka.bindings.ship-in-0.consumer.configuration.enable.auto.commit=true
    ~.bindings.ship-in-0.group=g#
    ~.default.group=g#";
const NAMED: &str = "~.binders.east.environment.~.kafka.binder.required-acks=#
    ~.binders.east.environment.~.kafka.binder.configuration.max.poll.records=#
    ~.binders.east.environment.spring.kafka.producer.retries=#";
const PROFILES: &str = "spring.profiles.active=a|b,a|a,c|${STAGE:b}
    spring.profiles.include=b|c
    spring.profiles.default=c
    spring.profiles.group.a=c,b|b";
const IMPORTS: &str = "classpath:one.yml|optional:two.properties|optional:classpath:none.yml|\
    optional:one.yml,optional:two.properties|optional:classpath:/more/|classpath:two.properties";
const RESOURCES: &str = "src/main/resources/";

#[derive(Clone, Default)]
pub struct Application {
    pub files: BTreeMap<String, String>,
    pub inputs: Vec<String>,
    pub options: Options,
}

impl Application {
    pub fn read(&self) -> Result<Vec<ConfigFile>, Error> {
        let input = |name: &String| Input {
            name: name.clone(),
            bytes: self.files[name].as_bytes().into(),
            parts: None,
        };
        let inputs: Vec<Input> = self.inputs.iter().map(input).collect();
        read(&inputs, &self.options, &|name| Ok(self.files.get(name).cloned().map(Vec::from)))
    }
}

type Keys = BTreeMap<String, String>;

struct Generator {
    state: u64,
    table: String,
}

impl Generator {
    fn below(&mut self, limit: usize) -> usize {
        self.state = self.state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        usize::try_from(self.state >> 33).unwrap() % limit
    }

    fn pick<'a>(&mut self, list: &'a str, separator: char) -> &'a str {
        list.split(separator).nth(self.below(list.split(separator).count())).unwrap().trim()
    }

    fn keys(&mut self, table: &str, limit: usize) -> Keys {
        let count = self.below(limit + 1);
        let pair = |_| {
            let (key, values) = self.pick(table, '\n').split_once('=').unwrap();
            let value = self.pick(values, '|').replace('#', &(2 + self.below(900)).to_string());
            (key.replace('~', "spring.cloud.stream"), value)
        };
        (0..count).map(pair).collect()
    }

    fn file(&mut self, name: &str, mut keys: Keys) -> String {
        let is_yaml = !name.contains(".properties");
        let mut documents = Vec::new();
        for index in 0..=self.below(3) {
            keys.extend(self.keys(&self.table.clone(), 4));
            if index > 0 && self.below(4) > 0 {
                let condition = self.pick("a;b;!a;a & b;c | b;a,c;default;!(a | c)", ';');
                keys.insert("spring.config.activate.on-profile".into(), condition.into());
            } else if name.contains("application.") && !name.contains("more/") {
                keys.extend(self.keys(PROFILES, 2));
            }
            if name.contains("application") && !name.contains("more/") && self.below(5) == 0 {
                keys.insert("spring.config.import".into(), self.pick(IMPORTS, '|').into());
            }
            let line = |(key, value): (String, String)| {
                let key = match self.below(4) {
                    0 if !key.contains("binders") => key.replace("-c", "C").replace("-a", "A"),
                    1 => key.replace("-r", "_r").replace("-s", "_s"),
                    _ => key,
                };
                if is_yaml { format!("{key}: \"{value}\"\n") } else { format!("{key}={value}\n") }
            };
            keys.insert("server.port".into(), "0".into());
            documents.push(std::mem::take(&mut keys).into_iter().map(line).collect::<String>());
        }
        documents.join(if is_yaml { "---\n" } else { "#---\n" })
    }
}

/// Returns an application. One in four uses the binder, and half of those name it.
pub fn generate(seed: u64) -> Application {
    let state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut random = Generator { state, table: BOOT.to_owned() };
    let mut application = Application::default();
    let variables = &mut application.options.variables;
    let mut fixed = vec!["kafka.producer.client-id", "kafka.consumer.client-id"];
    if seed.is_multiple_of(4) {
        variables.insert("HAS_BINDER".into(), "true".into());
        random.table = [BOOT, BINDER].join("\n");
        fixed = vec![
            "cloud.stream.bindings.ship-in-0.destination",
            "cloud.stream.bindings.ship-out-0.destination",
        ];
    }
    let mut keys = random.keys(&random.table.clone(), 2);
    keys.extend(random.keys(&format!("{PROFILES}\nlevel=#\nstage=c"), 1));
    for (key, value) in keys.into_iter().filter(|(key, _)| !key.contains("ship-")) {
        let name = key.replace(['.', '['], "_").replace(']', "").to_uppercase();
        let name = name.replace('-', random.pick("|_", '|'));
        variables.insert(if random.below(5) == 0 { key } else { name }, value);
    }
    for (key, value) in random.keys(BOOT, 1) {
        let (first, rest) = key.split_once('.').unwrap();
        let json = format!(r#"{{"{first}":{{"{rest}":"{value}"}}}}"#);
        variables.insert("SPRING_APPLICATION_JSON".into(), json);
    }
    if seed.is_multiple_of(8) {
        random.table = [BOOT, BINDER, NAMED].join("\n");
        fixed.push("cloud.stream.binders.east.type");
    }
    let mut names = Vec::new();
    for _ in 0..random.below(8) {
        let directory = random.pick("@|@|@|@config/||config/", '|').replace('@', RESOURCES);
        let profile = random.pick("||-a|-b|-c|-default", '|');
        let extension = random.pick("yml|yaml|properties", '|');
        names.push(format!("{directory}application{profile}.{extension}"));
    }
    let main = format!("{RESOURCES}application.yml");
    names.insert(random.below(names.len() + 1), main.clone());
    let inputs = names.len();
    let imported = "one.yml one-a.yml two.properties more/application.yml more/application-b.yml";
    names.extend(imported.split(' ').map(|name| format!("{RESOURCES}{name}")));
    for (index, name) in names.into_iter().enumerate() {
        let keys = fixed.iter().filter(|_| name == main);
        let mut keys: Keys = keys.map(|key| (format!("spring.{key}"), "kafka".into())).collect();
        if name.contains("/one.") && random.below(3) == 0 {
            keys.insert("spring.config.import".into(), "classpath:two.properties".into());
        }
        let text = random.file(&name, keys);
        if application.files.insert(name.clone(), text).is_none() && index < inputs {
            application.inputs.push(name);
        }
    }
    application
}
