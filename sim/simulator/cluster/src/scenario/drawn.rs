//! Applies the `[[draw]]` settings of a run.

use std::sync::Arc;

use seedlog::config::{AppConfig, TopicConfig};
use seedlog::rng::Rng;
use seedlog_world::Seed;
use seedlog_world::value::Span;

use super::draw::DrawnSetting;
use super::group::{CommitMode, MemberDelivery};
use super::model::Scenario;
use super::read::Table;
use super::text::Error;
use crate::app::AppTable;

/// Validates every value that can be drawn, so that an invalid one is rejected before any run.
pub(super) fn try_all(
    draw: &DrawnSetting,
    root: &Table<'_>,
    scenario: &Scenario,
) -> Result<(), Error> {
    for value in &draw.of {
        let tried = scenario.clone().set(&draw.key, value);
        tried.map_err(|(message, fix)| root.error(&draw.key, draw.location, message, fix))?;
    }
    Ok(())
}

/// The problem with a value, and a suggested fix.
type Rejection = (String, &'static str);

impl Scenario {
    /// Returns the scenario with the settings that `seed` draws.
    ///
    /// # Panics
    /// If a value is rejected although it was validated when the scenario was read.
    #[must_use]
    pub fn drawn_by(self: &Arc<Self>, seed: Seed) -> Arc<Scenario> {
        if self.draws.is_empty() {
            return Arc::clone(self);
        }
        let mut scenario = Scenario::clone(self);
        for draw in &self.draws {
            let mut rng: Rng = seed.stream("draw", draw.number, 0);
            let value = &draw.of[rng.index(draw.of.len())];
            scenario
                .set(&draw.key, value)
                .expect("the value was validated when the scenario was read");
            scenario.drawn.push((draw.key.clone(), value.clone()));
        }
        scenario.draws.clear();
        Arc::new(scenario)
    }

    /// Applies the settings that a recorded run drew, instead of drawing them.
    pub fn fix(&mut self, drawn: &[(String, String)]) -> Result<(), String> {
        self.draws.clear();
        for (key, value) in drawn {
            self.set(key, value).map_err(|(message, _)| message)?;
        }
        self.drawn = drawn.to_vec();
        Ok(())
    }

    /// Applies one setting to all clients (including applications), all servers or all topics.
    fn set(&mut self, key: &str, value: &str) -> Result<(), Rejection> {
        let plain = |message: String| (message, "");
        let (section, name) = key.split_once('.').unwrap_or((key, ""));
        match (section, name) {
            // Producers and brokers must wrap sequence numbers at the same value.
            ("broker", "producer.sequence.max") => {
                self.broker.set(name, value).map_err(plain)?;
                self.set("producer.producer.sequence.max", value)
            }
            ("controller", _) => self.controller.set(name, value).map_err(plain),
            ("quorum", _) => self.quorum.set(name, value).map_err(plain),
            ("topic", _) => self.set_of_topics(name, value).map_err(plain),
            ("network", "delay") => span(value).map(|delay| self.network.delay = delay),
            ("disk", "flush") => span(value).map(|flush| self.disk.flush = flush),
            ("disk", "save") => span(value).map(|save| self.disk.save = save),
            ("disk", "load") => span(value).map(|load| self.disk.load = load),
            ("broker", _) => self.broker.set(name, value).map_err(plain),
            ("consumer", _) => {
                self.consumer.set(name, value).map_err(plain)?;
                for app in &mut self.apps {
                    Arc::make_mut(app).consumer.set(name, value).map_err(plain)?;
                }
                Ok(())
            }
            ("producer", _) => {
                self.producer.set(name, value).map_err(plain)?;
                for app in &mut self.apps {
                    Arc::make_mut(app).producer.set(name, value).map_err(plain)?;
                }
                Ok(())
            }
            ("group", "static") => {
                let is_static = boolean(value)?;
                self.group.as_mut().ok_or_else(no_group)?.is_static = is_static;
                Ok(())
            }
            ("group", "commit") => self.set_commit(value),
            ("group", "work") => {
                let work = span(value).map_err(|(message, _)| plain(message))?;
                self.group.as_mut().ok_or_else(no_group)?.work = work;
                Ok(())
            }
            ("app", "static") => {
                let is_static = boolean(value)?;
                for app in &mut self.apps {
                    Arc::make_mut(app).is_static = is_static;
                }
                Ok(())
            }
            ("app", _) => self.set_of_apps(name, value).map_err(plain),
            _ => {
                let fix = "draw a setting of [broker], [controller], [quorum], [topic], \
                            [consumer], [producer] or [[app]], network.delay, a latency of \
                            [disk], group.static, group.commit, group.work or app.static";
                Err(("this key cannot be drawn".into(), fix))
            }
        }
    }

    /// Applies a setting to all applications. `delivery` skips those whose kind or changelog fixes
    /// it.
    fn set_of_apps(&mut self, name: &str, value: &str) -> Result<(), String> {
        AppConfig::default().set(name, value)?;
        let is_free = |app: &AppTable| app.kind.delivery().is_none() && app.changelog.is_none();
        let mut apps = self.apps.iter_mut().filter(|app| name != "delivery" || is_free(app));
        apps.try_for_each(|app| Arc::make_mut(app).config.set(name, value))
    }

    fn set_of_topics(&mut self, name: &str, value: &str) -> Result<(), String> {
        TopicConfig::default().set(name, value)?;
        for topic in &mut self.topics {
            topic.config.retain(|(other, _)| &**other != name);
            topic.config.push((name.into(), value.into()));
        }
        Ok(())
    }

    fn set_commit(&mut self, value: &str) -> Result<(), Rejection> {
        let mode = CommitMode::parse(value)
            .ok_or_else(|| (format!("unknown commit mode {value:?}"), "see `sim script`"))?;
        let group = self.group.as_mut().ok_or_else(no_group)?;
        if group.delivery == MemberDelivery::AtMostOnce && mode != CommitMode::Sync {
            return Err((
                format!("{value:?} conflicts with at-most-once delivery"),
                "at-most-once requires commit = \"sync\"",
            ));
        }
        group.commit = mode;
        self.consumer.enable_auto_commit = group.is_client_to_commit();
        Ok(())
    }
}

fn span(value: &str) -> Result<Span, Rejection> {
    Span::parse(value).ok_or_else(|| {
        (format!("{value:?} is not a duration or a range of durations"), "write \"1ms..5ms\"")
    })
}

fn no_group() -> Rejection {
    ("the scenario has no group".into(), "add [group]")
}

fn boolean(value: &str) -> Result<bool, Rejection> {
    value.parse().map_err(|_| (format!("expected true or false, found {value:?}"), ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO_DRAWS: &str = "# Any assignor works.\n[workload]\nconsumers = 2\n[group]\n\
        members = 2\n[[draw]]\nkey = \"consumer.partition.assignment.strategy\"\n\
        of = [\"range\", \"sticky\"]\n\
        [[draw]]\nkey = \"group.static\"\nof = [\"true\", \"false\"]\n";

    fn parse(text: &str) -> Result<Scenario, Error> {
        Scenario::parse("s.toml", text, &[])
    }

    #[test]
    fn draws_vary_by_seed_and_are_reproducible() {
        let scenario = Arc::new(parse(TWO_DRAWS).unwrap_or_else(|error| panic!("{error}")));
        let mut seen: Vec<_> = (0..20).map(|seed| scenario.drawn_by(Seed(seed))).collect();
        assert_eq!(seen[3].drawn, scenario.drawn_by(Seed(3)).drawn);
        for one in &seen {
            let group = one.group.as_ref().expect("the scenario has a group");
            assert!(matches!(one.drawn[0].1.as_str(), "range" | "sticky"));
            assert_eq!(one.drawn[1].1, group.is_static.to_string());
        }
        seen.sort_by(|one, other| one.drawn.cmp(&other.drawn));
        seen.dedup_by(|one, other| one.drawn == other.drawn);
        assert_eq!(seen.len(), 4, "all combinations");
    }

    #[test]
    fn an_override_removes_one_draw_and_keeps_the_others() {
        let set = "consumer.partition.assignment.strategy=roundrobin";
        let drawn = |overrides: &[String], seed| {
            let scenario =
                Scenario::parse("s.toml", TWO_DRAWS, overrides).expect("the scenario is valid");
            Arc::new(scenario).drawn_by(Seed(seed)).drawn.clone()
        };
        for seed in 0..8 {
            let [_, other] = &drawn(&[], seed)[..] else { panic!("two settings are drawn") };
            assert_eq!(drawn(&[set.into()], seed), std::slice::from_ref(other));
        }
    }

    #[test]
    fn recorded_draws_apply_to_any_seed() {
        let text = "# Any assignor works.\n[[draw]]\nkey = \"broker.producer.epoch.max\"\n\
                    of = [\"5\", \"9\"]\n";
        let mut scenario = parse(text).unwrap_or_else(|error| panic!("{error}"));
        let drawn = [("broker.producer.epoch.max".to_string(), "7".to_string())];
        assert_eq!(scenario.fix(&drawn), Ok(()));
        let later = Arc::new(scenario).drawn_by(Seed(9));
        assert_eq!((later.broker.producer_epoch_max, &later.drawn[..]), (7, &drawn[..]));
    }

    #[test]
    fn invalid_draws_are_rejected_when_the_scenario_is_read() {
        for (key, of, message) in [
            ("consumer.fetch.max.byte", "1", "unknown"),
            ("consumer.partition.assignment.strategy", "fair", "fair"),
            ("group.static", "true", "the scenario has no group"),
            ("group.work", "5ms..1ms", "\"5ms..1ms\" is not a duration"),
            ("workload.keys", "1", "this key cannot be drawn"),
        ] {
            let text = format!("# A.\n[[draw]]\nkey = {key:?}\nof = [{of:?}]\n");
            let error = parse(&text).expect_err("the scenario is invalid").to_string();
            assert!(error.starts_with("s.toml:3") && error.contains(message), "{error}");
        }
    }
}
