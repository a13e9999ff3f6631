//! Replaces the names of the topic and the group with placeholders.
//!
//! Settings that differ only in these names are then simulated once. If no file has a name, the
//! report shows its placeholder.

use toml::{Table, Value};

use seedlog_cluster::scenario::deployment::Deployment;

pub const TOPIC: &str = "TOPIC";
pub const GROUP: &str = "GROUP";
/// The topic that a Kafka Streams application writes to, which no file names.
const OUTPUT: &str = "OUTPUT";
pub const PLACEHOLDERS: &str = "TOPIC, OUTPUT and GROUP stand for names that no file has";
pub const PROCESS_NAMES: &str =
    "b1 is a broker, p1 a producer, k1 a consumer and x1 a Streams instance";

#[derive(Clone)]
pub struct Names {
    pub topic: String,
    group: String,
    /// If `None`, the name in the settings stays.
    output: Option<&'static str>,
}

impl Names {
    pub fn placeholders() -> Names {
        Names { topic: TOPIC.into(), group: GROUP.into(), output: Some(OUTPUT) }
    }

    pub fn in_settings(settings: &Table) -> Names {
        let group = match settings.get("app") {
            Some(apps) => &apps[0]["group"],
            None => &settings["group"]["id"],
        };
        let topic = settings["topics"][0]["name"].as_str().unwrap_or(TOPIC);
        Names { topic: topic.into(), group: group.as_str().unwrap_or(GROUP).into(), output: None }
    }

    /// Keeps only the names that the files have.
    pub fn known_to(self, deployment: &Deployment) -> Names {
        Names {
            topic: if deployment.names_topic(&self.topic) { self.topic } else { TOPIC.into() },
            group: if deployment.names_group() { self.group } else { GROUP.into() },
            output: Some(OUTPUT),
        }
    }

    /// Returns some settings with these names.
    pub fn applied_to(&self, settings: &Table) -> Table {
        let mut settings = settings.clone();
        let topic = Value::from(self.topic.as_str());
        let group = Value::from(self.group.as_str());
        settings["topics"][0]["name"] = topic.clone();
        match settings.get_mut("app") {
            Some(apps) => {
                apps[0]["input"] = topic;
                apps[0]["group"] = group;
                if let Some(output) = self.output {
                    apps[0]["output"] = output.into();
                    settings["topics"][1]["name"] = output.into();
                }
            }
            None => settings["group"]["id"] = group,
        }
        settings
    }

    /// Replaces the placeholders in a text with these names.
    pub fn fill_in(&self, text: &str) -> String {
        let parts = text.split(TOPIC).map(|part| part.replace(GROUP, &self.group));
        parts.collect::<Vec<_>>().join(&self.topic)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(topic: &str, group: &str) -> Table {
        format!("group.id = {group:?}\n[[topics]]\nname = {topic:?}").parse().unwrap()
    }

    #[test]
    fn settings_that_differ_only_in_names_become_equal() {
        let names = Names::placeholders();
        assert_eq!(names.applied_to(&settings("a", "b")), names.applied_to(&settings("c", "d")));
    }

    #[test]
    fn a_name_may_contain_a_placeholder() {
        let names = Names::in_settings(&settings("GROUPS", "TOPICS"));
        assert_eq!(names.fill_in("GROUP read TOPIC-0"), "TOPICS read GROUPS-0");
    }
}
