//! Words the risk of an unknown line, and the assumption that would settle it.

use seedlog_source_settings::Doubt;

use super::settings::{MIN_IN_SYNC, REPLICAS, Setting};
use super::{Assumptions, Statement};
use crate::scenario::claims::ClaimKind;
use crate::scenario::deployment::unread::CodeDoubt;
use crate::scenario::deployment::{Place, Unread, UnreadKind};

/// The lines of a resource that are searched for its number of replicas.
const RESOURCE_LINES: usize = 60;

/// What the user has to state for a claim to be decided.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Question {
    /// How the line could violate a claim.
    pub risk: String,
    /// The words that introduce the assumption.
    pub condition: &'static str,
    pub place: Place,
    /// What follows the place in `--assume`. It has the values that the line shows, or else the
    /// defaults of the library, or else safe values.
    pub statements: String,
}

impl Unread {
    /// Returns the settings that it may stand for.
    pub(super) fn settings(&self) -> Vec<&'static Setting> {
        let names = match &self.in_code {
            Some(doubt) => doubt.keys.clone(),
            None if self.is_topic() => vec![REPLICAS, MIN_IN_SYNC],
            None if self.kind == UnreadKind::KnownIssue => Vec::new(),
            None => return Vec::from_iter(Setting::of_key(&self.key)),
        };
        names.into_iter().filter_map(Setting::named).collect()
    }

    /// Returns whether it stands for a whole topic.
    fn is_topic(&self) -> bool {
        self.kind == UnreadKind::NotSimulated && matches!(&*self.key, "Topic" | "KafkaTopic")
    }
}

/// Returns the literal at the end of a line, if it is a value of a setting.
fn literal(line: &str, setting: &Setting) -> Option<String> {
    let code = line.split(" #").next()?.split(" //").next()?;
    let code = code.trim_end_matches([' ', '\t', '"', '\'', ',', ';', ')', '}', '\\']);
    let (before, value) = code.rsplit_once([' ', '"', '\'', '=', ':', '('])?;
    setting.validated(value).filter(|_| !before.is_empty())
}

impl Assumptions {
    /// Returns `None` if the key has no place. `claims` are those that it keeps from holding.
    #[must_use]
    pub fn question(&self, unread: &Unread, claims: &[ClaimKind]) -> Option<Question> {
        let place = unread.place.as_ref()?;
        let doubt = unread.in_code.as_ref().map(|code| code.doubt);
        let mut settings = unread.settings();
        if settings.len() > 1 && doubt.is_some() {
            let matters = |setting: &&Setting| {
                setting.name == unread.key
                    || claims.iter().any(|kind| unread.as_key(setting.name).affects(*kind))
            };
            settings.retain(matters);
        }
        let question = |risk: &str, condition, statement: Statement| Question {
            risk: risk.into(),
            condition,
            place: place.clone(),
            statements: statement.to_string(),
        };
        if unread.kind == UnreadKind::KnownIssue {
            let risk = "after a lost response, one of two overlapping sends is dropped";
            let condition = "if each send ends before the next begins";
            return Some(question(risk, condition, Statement::SequentialSends));
        } else if doubt == Some(Doubt::Unconfirmed) {
            let risk = "a failed write is not reported, so its records are lost";
            return Some(question(risk, "if that is acceptable", Statement::NoEffect));
        } else if settings.is_empty() {
            let condition = "if it does not affect delivery in production";
            return Some(question(unread.general_risk(), condition, Statement::NoEffect));
        }
        let statements = settings.iter().map(|setting| {
            Statement::Value { setting, value: self.likely_value(unread, setting) }.to_string()
        });
        let shown = if unread.is_topic() { 1 } else { 2 };
        let risks = Vec::from_iter(settings.iter().take(shown).map(|setting| setting.risk));
        Some(Question {
            risk: risks.join("; "),
            condition: "state what production has, for example",
            place: place.clone(),
            statements: Vec::from_iter(statements).join(","),
        })
    }

    /// Returns the value that the line of one setting has, outside of the code of a client.
    pub(super) fn shown_value(&self, unread: &Unread) -> Option<String> {
        let is_key = unread.kind == UnreadKind::NotSimulated && unread.in_code.is_none();
        let on_line = || {
            let setting = Setting::of_key(&unread.key).filter(|_| is_key)?;
            let line = self.lines_from(unread.place.as_ref()?).first()?;
            let name = unread.key.rsplit(['.', ':']).next().filter(|name| line.contains(name));
            literal(line, setting).filter(|_| name.is_some())
        };
        unread.shown.map(String::from).or_else(on_line)
    }

    /// Returns the value that a line shows, or else a default. Of alternatives, one is risky.
    fn likely_value(&self, unread: &Unread, setting: &Setting) -> String {
        let lines = unread.place.as_ref().map(|place| self.lines_from(place)).unwrap_or_default();
        let on_line = || literal(lines.first()?, setting);
        let value = match &unread.in_code {
            Some(CodeDoubt { doubt: Doubt::PossiblyWeak | Doubt::Varies, .. })
                if setting.name == unread.key =>
            {
                let is_risky = |value: &String| value != setting.safe_value();
                on_line().filter(is_risky).or(Some(setting.risky_value().into()))
            }
            Some(CodeDoubt { doubt: Doubt::Scope, .. }) => on_line(),
            Some(CodeDoubt { doubt: Doubt::External | Doubt::Version, defaults, .. }) => {
                defaults.get(setting.name).cloned()
            }
            Some(_) => None,
            None if unread.is_topic() => in_resource(lines, setting),
            None => self.shown_value(unread),
        };
        value.unwrap_or_else(|| setting.safe_value().into())
    }
}

/// Returns the replicas or `min.insync.replicas` of the resource that starts at the first line.
fn in_resource(lines: &[String], setting: &Setting) -> Option<String> {
    let own = lines.iter().take(RESOURCE_LINES).take_while(|line| *line != "---");
    let mut replicas = own.filter(|line| line.to_lowercase().contains("replica"));
    let is_in_sync = |line: &str| line.to_lowercase().contains("sync");
    match replicas.find(|line| is_in_sync(line) == (setting.name == MIN_IN_SYNC)) {
        Some(line) => literal(line, setting),
        None if setting.name == MIN_IN_SYNC => {
            in_resource(lines, Setting::named(REPLICAS)?).filter(|count| count == "1")
        }
        None => None,
    }
}
