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
            "volume": "data:/data",
            "env": {"URL": "postgres://app:test@db/shop", "PLAN": "{env:COMPOSE_VALUE_1}"},
        }],
        "hosts": {"billing": "billing", "broker": "kafka", "events": "kafka", "db": "postgres"},
    });
    assert_eq!(serde_json::to_value(&file["test"]).unwrap(), expected);
    for omitted in ["read_only, the mount at /run/docker.sock", "service cache", "service search"] {
        assert!(draft.notes.iter().any(|note| note.contains(omitted)), "{omitted}");
    }
}

#[test]
fn only_a_service_of_the_application_can_be_chosen() {
    assert!(matches!(project("db"), Err(ComposeError::Infrastructure(_))));
    assert!(matches!(project("biling"), Err(ComposeError::UnknownService { .. })));
}
