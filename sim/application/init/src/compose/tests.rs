use std::path::Path;

use serde_json::json;

use super::{ComposeError, Project, Values};
use crate::draft::Draft;
use crate::tests::repository;

fn project(chosen: &str) -> Result<Project, ComposeError> {
    let completed = json!({"condition": "service_completed_successfully"});
    let model = json!({"name": "shop", "services": {
        "billing": {
            "build": {"context": "."},
            "command": ["sh", "-c", "echo $$HOME"],
            "environment": {
                "URL": "postgres://app:Zq81hunter@db/shop",
                "UNSET": null,
                "PLAN": "from .env",
            },
            "depends_on": {"seed": completed, "search": {"condition": "service_started"}},
            "volumes": [
                {"type": "volume", "source": "data", "target": "/data"},
                {"type": "bind", "source": "/dev/null", "target": "/run/docker.sock"},
            ],
            "read_only": true,
        },
        "seed": {"image": "postgres:17", "depends_on": {"migrate": completed}},
        "migrate": {"image": "tool", "entrypoint": []},
        "broker": {"image": "apache/kafka:4.1.0", "networks": {"a": {"aliases": ["events"]}}},
        "db": {"image": "postgres:17"},
        "cache": {"image": "redis"},
        "search": {"image": "opensearch"},
    }});
    Project::new(serde_json::from_value(model).unwrap(), &[chosen.into()], Path::new("/shop"))
}

#[test]
fn a_service_gets_its_jobs_and_the_servers_that_it_uses() {
    let project = project("billing").unwrap();
    assert_eq!(Vec::from_iter(project.stores()), ["postgres"]);
    let mut draft = Draft::default();
    let repository = repository("== compose.yaml\nsh -c echo HOME postgres app db shop");
    let mut values = Values::new(&repository);
    project.write(&mut draft, &mut values);
    values.write(&mut draft, "private", &[]);
    assert_eq!(draft.files["private/compose.env"], "COMPOSE_VALUE_1='from .env'\n");
    let file: toml::Table = draft.text(&str::to_owned).parse().unwrap();
    let expected = json!({
        "env-file": "private/compose.env",
        "setup": [
            {"name": "migrate", "image": "tool", "entrypoint": ""},
            {"name": "seed", "image": "postgres:17"},
        ],
        "process": [{
            "name": "billing",
            "image": "shop-billing",
            "command": ["sh", "-c", "echo $HOME"],
            "grace-period": "10s",
            "volume": "data:/data",
            "env": {"URL": "postgres://app:test@db/shop", "PLAN": "{env:COMPOSE_VALUE_1}"},
        }],
        "hosts": {"billing": "billing", "broker": "kafka", "events": "kafka", "db": "postgres"},
    });
    assert_eq!(serde_json::to_value(&file["test"]).unwrap(), expected);
    for omitted in ["read_only, the mount at /run/docker.sock", "service cache", "service search"] {
        assert!(draft.omissions.iter().any(|note| note.contains(omitted)), "{omitted}");
    }
}

#[test]
fn only_a_service_of_the_application_can_be_chosen() {
    assert!(matches!(project("db"), Err(ComposeError::Infrastructure(_))));
    assert!(matches!(project("biling"), Err(ComposeError::UnknownService { .. })));
}

/// Returns the test file for a service whose definition is in the repository.
fn file_of(service: &serde_json::Value, hide: &dyn Fn(&str) -> String) -> String {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR"));
    let model = json!({
        "name": "shop",
        "services": {"billing": service, "search": {}},
        "secrets": {"key": {"file": directory.join("Cargo.toml")}, "other": {"external": true}},
    });
    let model = serde_json::from_value(model).unwrap();
    let project = Project::new(model, &["billing".into()], directory).unwrap();
    let mut draft = Draft::default();
    project
        .write(&mut draft, &mut Values::new(&repository(&format!("== compose.yaml\n{service}"))));
    draft.text(hide)
}

#[test]
fn an_ordinary_setting_keeps_its_value() {
    for [name, value] in [
        ["MAX_ORDERS_PER_USER", "5"],
        ["REQUESTS_PER_TOKEN", "100"],
        ["TOKEN_SERVICE_PORT", "8080"],
        ["TOKEN_SERVICE_HOST", "auth"],
        ["TOKEN_REFRESH", "15m"],
        ["PASSWORD_HASH_ROUNDS", "10"],
        ["TOPIC_USER", "user-events"],
        ["KAFKA_TOPIC_PASSWORD_RESET", "password-resets"],
        ["CONTRACT", "0x52908400098527886e0f7030069857d2e4169ee7"],
        ["TENANT_ID", "52908400098527886e0f7030"],
        ["REDIS_PASSWORD", ""],
    ] {
        let file = file_of(&json!({"environment": {name: value}}), &str::to_owned);
        assert!(file.contains(&format!("env]\n{name} = \"{value}\"\n")), "{file}");
    }
}

#[test]
fn each_changed_value_has_a_comment() {
    for service in [
        json!({"environment": {"DB_PASSWORD": "4711", "MODE": "quick"}}),
        json!({"environment": {"KAFKA_TOPIC_PASSWORD": "made-up-4711"}}),
        json!({"environment": {"SECRET_KEY_BASE": "made-up-4711"}}),
        json!({"environment": {"LICENSE": "471184000985278a6e0f7030"}}),
        json!({"command": ["run", "postgres://app:made-up-4711@db/shop"]}),
        json!({"entrypoint": ["run", "--password=made-up-4711"], "command": ["now"]}),
    ] {
        let file = file_of(&service, &str::to_owned);
        assert_eq!(file.matches("# Changed").count(), 1, "{file}");
        assert!(!file.contains("4711"), "{file}");
    }
}

#[test]
fn a_service_keeps_its_grace_period_and_its_secret_files() {
    let secrets = json!([{"source": "key"}, {"source": "other"}]);
    let service = json!({"stop_grace_period": "1m30s", "secrets": secrets});
    let file = file_of(&service, &|comment| comment.replace("search", "***"));
    for line in [
        "grace-period = \"1m30s\"",
        "volume = \"./Cargo.toml:/run/secrets/key\"",
        "# Left out: of the service billing: the secret other.",
        "# Left out: the service search.",
    ] {
        assert!(file.contains(line), "{file}");
    }
}
