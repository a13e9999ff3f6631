mod differential;
mod generate;

use generate::{Application, COMPARED, generate};

use crate::{ConfigFile, Edit, Scope, Value};

const ACKS: &str = "spring.kafka.producer.acks";

/// Returns the value that the first client of a kind gets.
fn effective(files: &[ConfigFile], scope: &Scope, name: &str) -> Option<String> {
    let file = files.iter().find(|it| it.roles.contains(scope))?;
    let entry =
        |scope: &Scope| file.entries.iter().find(|it| it.scope == *scope && it.name == name);
    let value = &entry(scope).or(entry(&Scope::Clients))?.value;
    Some(if let Value::Text(text) = value { text.clone() } else { format!("{value:?}") })
}

/// Parses `NAME TEXT` items between `;`. A file with `+` exists but is not an input, and a name in
/// upper case is a variable. `%` is [`ACKS`], and `~` is `spring.cloud.stream`.
fn application(items: &str) -> Application {
    let mut all = Application::default();
    for item in items.replace('%', ACKS).replace('~', "spring.cloud.stream").split(';') {
        let (name, text) = item.trim().split_once(' ').unwrap();
        let name = name.replace('*', "application");
        if name.starts_with(char::is_uppercase) {
            all.options.variables.insert(name, text.into());
        } else {
            all.files.insert(name.replace('+', ""), text.into());
            all.inputs.extend((!name.starts_with('+')).then_some(name));
        }
    }
    all
}

fn read(items: &str) -> Vec<ConfigFile> {
    application(items).read().unwrap()
}

fn unread(items: &str) -> Vec<String> {
    read(items).remove(0).notes.into_iter().filter_map(|it| it.unread).collect()
}

#[test]
fn the_source_with_the_highest_precedence_wins() {
    for items in [
        "*-prod.yml %: 1; *.yml %: all; SPRING_PROFILES_ACTIVE prod",
        "*.yml %: 1; *-test.yml %: all",
        "*.yml %: all; *.properties %=1",
        "*.properties %=all; config/*.yml %: 1",
        "src/main/resources/*-default.yml %: all; *.yml %: 1",
        "*.yml %: 1; *-default.yml spring.kafka.properties.acks: all",
        "*.yml %: ${app.kafka.acks:all}; *-default.yml app.kafka.acks: 1",
        "*.yml %: all\nspring.config.import: k.yml; +k.yml %: 1",
        "*.yml %: all\nspring.config.import: file:/mounted/k.yml; deploy/k.yml %: 1",
        "*.yml %: all\nspring.config.import: optional:file:.env[.properties]; +.env %=1",
        "*.yml spring.config.import: k.yml; +k.yml %: 1",
        "*.yml %: all; SPRING_KAFKA_PRODUCER_ACKS 1",
        "*.yml %: 0; SPRING_KAFKA_PRODUCER_ACKS 0; SPRING_APPLICATION_JSON {\"%\":1}",
        "*.yml %: all\nspring.profiles.active: ${ENV:a}; +*-a.yml %: 1",
        "*-a.yml spring.kafka.client-id: a; +*.yml %: 1",
        "*-a.yml %: 1; +*.yml %: all\nspring.profiles.active: b; +*-b.yml %: all",
        "*.yml ~.kafka.binder.brokers: a",
        "*.yml ~.kafka.binder.required-acks: all\n\
         ~.kafka.bindings.a-out-0.producer.configuration.acks: 1",
        "*.yml ~.bindings.a-out-0.binder: b\n~.binders.b.type: kafka\n\
         ~.binders.b.inherit-environment: false\n%: all",
    ] {
        let acks = effective(&read(items), &Scope::Producer, "acks");
        assert_eq!((acks.as_deref(), unread(items)), (Some("1"), vec![]), "{items}");
    }
}

#[test]
fn keys_that_may_affect_delivery_are_unread() {
    for line in [
        "app.kafka.acks: 0",
        "spring.kafka.producer.enable-idempotence: false",
        "spring.kafka.consumer: enable-auto-commit:true",
        "spring.config.import: optional:configserver:http://me:hunter2@config.invalid",
        "spring.config.import: classpath:missing.yml",
        "spring.cloud.config.uri: http://config.invalid",
        "spring.profiles.active: ${STAGE}",
        "spring.cloud.stream.kafka.default.consumer.reset-offsets: true",
        "spring.cloud.stream.kafka.binder.replication-factor: ${COPIES}",
    ] {
        let items = format!("*.yml %: all\n{line}");
        assert_eq!(unread(&items), [line.split_once(':').unwrap().0]);
        assert!(!format!("{:?}", read(&items)).contains("hunter2"));
    }
    assert_eq!(unread("a.yml %: 0; b.yml %: all"), [ACKS]);
    assert_eq!(unread("*.yml server.port: 1; *-a.yml %: all"), [ACKS]);
    assert!(unread("*.yml %: all\nspring.datasource.hikari.auto-commit: false").is_empty());
}

#[test]
fn endless_imports_are_refused() {
    let error = |items: &str| application(items).read().unwrap_err().message;
    let start = "*.yml %: 1\nspring.config.import: 0.yml";
    let cycle = format!("{start}; +0.yml spring.config.import: a/../application.yml");
    assert!(error(&cycle).contains("cycle"));
    let chain = (0..40).map(|at| format!("; +{at}.yml spring.config.import: {}.yml", at + 1));
    assert!(error(&format!("{start}{}", chain.collect::<String>())).contains("too deeply"));
}

#[test]
fn a_binding_has_its_group_and_topic() {
    let files = read(
        "*.yml ~.bindings.ship-in-0: {destination: parcels, group: shipping}\n\
         ~.bindings.mail-out-0.binder: rabbit\n~.kafka.binder.replication-factor: 1",
    );
    let [file] = &files[..] else { panic!("{files:?}") };
    assert_eq!(file.part.as_deref(), Some("binding ship-in-0"));
    assert_eq!(effective(&files, &Scope::Consumer, "auto.offset.reset").unwrap(), "earliest");
    assert_eq!((&*file.topics[0].name, file.topics[0].replicas), ("parcels", Some(1)));
    assert_eq!(file.edit_replicas("parcels", 3).line, Some(3));
}

#[test]
fn a_function_is_a_streams_application() {
    let files = read("*.yml %: 1\n~.kafka.streams.binder.functions.count.applicationId: counter");
    assert_eq!((files.len(), files[0].part.as_deref()), (1, Some("function count")));
    assert_eq!(effective(&files, &Scope::Streams, "application.id").unwrap(), "counter");
    assert_eq!(effective(&files, &Scope::Streams, "producer.acks").unwrap(), "1");
}

#[test]
fn keys_get_kafkas_names_and_units() {
    let files = read(
        "*.yml shared: &shared {retries: 4, acks: 0}
spring.application.name: cart
jwt.token.issuer: ${spring.application.name}
spring.kafka:
  bootstrapServers: [a, b]
  properties:
    \"[request.timeout.ms]\": @timeout@
    max.block.ms: 30_000
  producer:
    <<: *shared
    acks: ${ACKS:-1}
    properties: {buffer: {memory: 9}}
    buffer_memory: 1MB
    batch-size: 2KB
  consumer: {group-id: '${spring.application.name}', fetch-max-wait: PT1M0.5S}
  listener.ackMode: MANUAL-IMMEDIATE",
    );
    let show = |it: &crate::Entry| format!("{}={:?}", it.name, it.value).replace(['"', ')'], "");
    let entries = files[0].entries.iter().map(show).collect::<Vec<_>>().join(" ");
    let expected = "retries=4 bootstrap.servers=a,b request.timeout.ms=Unresolved(timeout \
        max.block.ms=30000 acks=-1 buffer.memory=9 batch.size=2048 fetch.max.wait.ms=60500 \
        group.id=cart ack-mode=manual_immediate enable.auto.commit=false";
    assert_eq!(entries.replace("Text(", ""), expected);
    assert_eq!(files[0].edit(&Scope::Producer, "acks", "all").text, "acks: ${ACKS:all}");
    let edit = files[0].edit(&Scope::Producer, "buffer.memory", "1");
    assert_eq!(edit.under.as_deref(), Some("spring.kafka.producer.properties.buffer"));
}

fn apply(application: &mut Application, Edit { file, line, text, under }: Edit) {
    let variables = &mut application.options.variables;
    if let Some(content) = application.files.get_mut(&file) {
        let mut lines: Vec<String> = content.lines().map(str::to_owned).collect();
        match line {
            Some(line) => lines[usize::try_from(line).unwrap() - 1] = text,
            None => lines.insert(0, under.map(|it| it + ".").unwrap_or_default() + &text),
        }
        *content = lines.join("\n");
    } else if let Some(json) = under {
        variables.insert(json, format!("{{{}}}", text.trim_end_matches(',')));
    } else {
        let (name, value) = text.split_once('=').unwrap();
        variables.insert(name.into(), value.into());
    }
}

/// Changes one setting of a generated application, and checks that it has the new value.
fn edited(seed: u64) -> Application {
    let mut application = generate(seed);
    let (scope, name) = &COMPARED[usize::try_from(seed / 4).unwrap() % COMPARED.len()];
    let value = match *name {
        "auto.offset.reset" => "earliest",
        "enable.auto.commit" => "true",
        "isolation.level" => "read_committed",
        _ => "1234",
    };
    let files = application.read().unwrap();
    let file = files.iter().find(|it| it.roles.contains(scope)).unwrap();
    apply(&mut application, file.edit(scope, name, value));
    let result = effective(&application.read().unwrap(), scope, name);
    assert_eq!(result.as_deref(), Some(value), "seed {seed}");
    application
}

#[test]
fn an_edit_gives_its_value() {
    (0..40).for_each(|seed| drop(edited(seed)));
}
