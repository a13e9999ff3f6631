//! Parses the commands of a served cluster.

use std::collections::BTreeMap;

use seedlog::config::suggestion;
use seedlog::error::ErrorCode;
use seedlog::message::Api;
use seedlog::time::Duration;
use seedlog_world::value::parse_duration;

use super::error::ParseError;
use super::named::{FAULTS, FaultRow};
use super::{FaultKind, Filter, Job, NamedFault, Rule, RuleEffect, apis};

/// The longest command, in bytes.
const MAX_LENGTH: usize = 4_096;
const CONTENT: [&str; 3] = ["key", "value", "contains"];
const FILTERS: [&str; 8] =
    ["client", "topic", "partition", "group", "transactional-id", "key", "value", "contains"];
const RULE_OPTIONS: [&str; 3] = ["nth", "times", "name"];
const EFFECTS: &str = "hold, delay TIME, throttle TIME, drop, close, error CODE or do ACTION";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// A rule or a named fault. Its name is empty if it needs a generated one.
    Rule(Box<Rule>),
    Remove(String),
    /// Ends a rule, and responds to the requests that it holds with an error.
    Reject(String, ErrorCode),
    /// An action of the scenario language, which is parsed against the cluster.
    Action(String),
}

/// Parses a command.
///
/// # Errors
/// Returns a one-line message that says what was expected.
pub fn parse(text: &str) -> Result<Command, ParseError> {
    if text.len() > MAX_LENGTH {
        return Err(ParseError::TooLong { max: MAX_LENGTH });
    }
    let text = text.trim();
    let mut words = Words(text);
    let Some(verb) = words.next()? else { return Err(ParseError::Empty) };
    let rule = match verb.as_str() {
        "on" => rule(&mut words)?,
        "unreachable" => unreachable_rule(&mut words)?,
        "remove" => {
            let name = words.expect("the name of a rule")?;
            return words.end().map(|()| Command::Remove(name));
        }
        "reject" => {
            let name = words.expect("the name of a rule")?;
            let error = apis::error_named(&words.expect("an error code")?)?;
            return words.end().map(|()| Command::Reject(name, error));
        }
        _ => match fault_row(&verb)? {
            Some(row) => fault_rule(row, &mut words)?,
            None => return Ok(Command::Action(text.into())),
        },
    };
    Ok(Command::Rule(Box::new(Rule { text: text.into(), ..rule })))
}

/// Looks up a named fault. Returns `None` for a word that may be the verb of an action.
fn fault_row(word: &str) -> Result<Option<&'static FaultRow>, ParseError> {
    let found = FAULTS.iter().find(|row| row.name == word);
    if found.is_none() && word.contains(['-', '_']) && word != "send-offsets" {
        let known: Vec<&str> = FAULTS.iter().map(|row| row.name).collect();
        return Err(ParseError::UnknownFault {
            word: word.to_string(),
            hint: suggestion(word, &known),
        });
    }
    Ok(found)
}

/// The unread part of a command. Words are separated by spaces, except within quotes or
/// parentheses.
struct Words<'a>(&'a str);

impl Words<'_> {
    fn next(&mut self) -> Result<Option<String>, ParseError> {
        let mut chars = self.0.trim_start().chars();
        if chars.as_str().is_empty() {
            return Ok(None);
        }
        let mut word = String::new();
        let mut quote = None;
        let mut depth = 0_u32;
        while let Some(char) = chars.next() {
            match (quote, char) {
                (None, _) if char.is_whitespace() && depth == 0 => break,
                (None, '"' | '\'') => quote = Some(char),
                (Some(open), _) if open == char => quote = None,
                (Some('"'), '\\') => word.extend(chars.next()),
                _ => word.push(char),
            }
            match (quote, char) {
                (None, '(') => depth += 1,
                (None, ')') => depth = depth.saturating_sub(1),
                _ => {}
            }
        }
        self.0 = chars.as_str();
        quote.map_or(Ok(Some(word)), |quote| Err(ParseError::UnclosedQuote { quote }))
    }

    fn expect(&mut self, expected: &str) -> Result<String, ParseError> {
        self.next()?.ok_or_else(|| ParseError::UnexpectedEnd { expected: expected.to_string() })
    }

    fn end(&mut self) -> Result<(), ParseError> {
        let more = self.next()?;
        more.map_or(Ok(()), |word| Err(ParseError::TrailingWord { word }))
    }

    /// Reads `key=value` words, and returns them with the first other word.
    fn pairs(&mut self, allowed: &[&str]) -> Result<(Pairs, Option<String>), ParseError> {
        let mut pairs = BTreeMap::new();
        while let Some(word) = self.next()? {
            let Some((key, value)) = word.split_once('=') else {
                return Ok((Pairs(pairs), Some(word)));
            };
            let key = key.replace(['_', '.'], "-").replace("client-id", "client");
            if !allowed.contains(&key.as_str()) {
                return Err(ParseError::UnknownKey {
                    key: key.clone(),
                    hint: suggestion(&key, allowed),
                });
            }
            if value.is_empty() {
                return Err(ParseError::EmptyValue { key });
            }
            if pairs.insert(key.clone(), value.to_owned()).is_some() {
                return Err(ParseError::DuplicateKey { key });
            }
        }
        Ok((Pairs(pairs), None))
    }
}

struct Pairs(BTreeMap<String, String>);

impl Pairs {
    fn text(&self, key: &str) -> Option<String> {
        self.0.get(key).cloned()
    }

    fn has_any(&self, keys: &[&str]) -> bool {
        keys.iter().any(|key| self.0.contains_key(*key))
    }

    fn number(&self, key: &str, min: u32) -> Result<Option<u32>, ParseError> {
        let read = |text: &String| {
            let number = text.parse().ok().filter(|number| (min..=1_000_000_000).contains(number));
            number.ok_or_else(|| ParseError::InvalidNumber {
                key: key.to_string(),
                text: text.to_string(),
                min,
            })
        };
        self.0.get(key).map(read).transpose()
    }

    fn partition(&self) -> Result<Option<i32>, ParseError> {
        Ok(self.number("partition", 0)?.map(u32::cast_signed))
    }

    fn duration(&self, key: &str, default: Duration) -> Result<Duration, ParseError> {
        self.0.get(key).map_or(Ok(default), |text| duration(text))
    }

    /// Builds a filter from the keys that apply to all of `apis`.
    fn filter(&self, apis: Vec<Api>, is_response: bool) -> Result<Filter, ParseError> {
        let applies = |key: &str| apis.iter().all(|api| apis::of(*api).keys.contains(&key));
        let text = |key| if applies(key) { self.text(key) } else { None };
        Ok(Filter {
            client: self.text("client"),
            topic: text("topic"),
            partition: self.partition()?.filter(|_| applies("partition")),
            group: text("group"),
            transactional_id: text("transactional-id"),
            key: text("key"),
            value: text("value"),
            contains: text("contains"),
            // Only the response to a Fetch has records.
            is_response: is_response || (apis == [Api::Fetch] && self.has_any(&CONTENT)),
            apis,
            includes_handshakes: false,
        })
    }

    fn rule(
        &self,
        name: &str,
        filter: Option<Filter>,
        effect: RuleEffect,
    ) -> Result<Rule, ParseError> {
        let name = self.text("name").unwrap_or_else(|| name.into());
        if !name.chars().all(|char| char.is_ascii_alphanumeric() || "-_.".contains(char)) {
            return Err(ParseError::InvalidName { name });
        }
        let times = match self.0.get("times").is_some_and(|times| times == "all") {
            true => None,
            false => Some(
                self.number("times", 1)
                    .map_err(|error| ParseError::InvalidTimes(Box::new(error)))?
                    .unwrap_or(1)
                    .into(),
            ),
        };
        let nth = self.number("nth", 1)?.unwrap_or(1).into();
        Ok(Rule { nth, times, ..Rule::new(name, filter, effect) })
    }
}

fn duration(text: &str) -> Result<Duration, ParseError> {
    parse_duration(text).ok_or_else(|| ParseError::InvalidDuration { text: text.to_string() })
}

/// Parses an API name. `any` gives an empty list.
fn api_list(word: &str) -> Result<Vec<Api>, ParseError> {
    if word == "any" { Ok(Vec::new()) } else { apis::named(word).map(|api| vec![api]) }
}

/// Parses what follows `on`.
fn rule(words: &mut Words<'_>) -> Result<Rule, ParseError> {
    let apis = api_list(&words.expect("an API such as Produce")?)?;
    let before = words.0;
    let side = words.next()?.filter(|word| word == "request" || word == "response");
    if side.is_none() {
        words.0 = before;
    }
    let mut is_response = side.as_deref() == Some("response");
    let keys = apis.first().map_or(&FILTERS[1..5], |api| apis::of(*api).keys);
    let (pairs, effect) = words.pairs(&[&["client"], keys, &RULE_OPTIONS].concat())?;
    let effect = match effect
        .ok_or_else(|| ParseError::UnexpectedEnd { expected: EFFECTS.into() })?
        .as_str()
    {
        "hold" => RuleEffect::Hold,
        "delay" => RuleEffect::Delay(duration(&words.expect("a duration such as 500ms")?)?),
        "throttle" if !matches!(apis[..], [Api::Produce | Api::Fetch]) => {
            return Err(ParseError::ThrottleForOtherApi);
        }
        "throttle" => {
            is_response = true;
            RuleEffect::Throttle(duration(&words.expect("a duration such as 500ms")?)?)
        }
        "drop" => RuleEffect::Drop,
        "close" => RuleEffect::Close,
        "error" => {
            let api = apis.first().ok_or(ParseError::ErrorCodeForAnyApi)?;
            let word = words.expect("an error code such as NOT_LEADER_OR_FOLLOWER")?;
            let error;
            (error, is_response) = apis::of(*api).error(&word, is_response)?;
            RuleEffect::Error(error)
        }
        "do" => RuleEffect::Do(job(words)?),
        other => {
            return Err(ParseError::UnknownEffect { effects: EFFECTS, word: other.to_string() });
        }
    };
    words.end()?;
    pairs.rule("", Some(pairs.filter(apis, is_response)?), effect)
}

/// Parses what follows `unreachable`.
fn unreachable_rule(words: &mut Words<'_>) -> Result<Rule, ParseError> {
    let (pairs, effect) = words.pairs(&["client", "name"])?;
    let effect = match effect.as_deref() {
        Some("hold") => RuleEffect::Hold,
        Some("close") => RuleEffect::Close,
        _ => return Err(ParseError::NeitherHoldNorClose),
    };
    words.end()?;
    let filter = Filter::all_requests(pairs.text("client"));
    Ok(Rule { times: None, ..pairs.rule("unreachable", Some(filter), effect)? })
}

/// Parses what follows `do`.
fn job(words: &mut Words<'_>) -> Result<Job, ParseError> {
    let action = words.0.trim().to_owned();
    let Some(row) = fault_row(&words.expect("an action or a named fault")?)? else {
        words.0 = "";
        return Ok(Job::Action(action));
    };
    if row.targets.is_empty() {
        return Err(ParseError::FaultHasTrigger { fault: row.name });
    }
    let (pairs, rest) = words.pairs(&[row.targets, row.options].concat())?;
    rest.map_or(Ok(()), |word| Err(ParseError::NotAPair { word }))?;
    fault(row, &pairs).map(Job::Fault)
}

fn fault(row: &FaultRow, pairs: &Pairs) -> Result<NamedFault, ParseError> {
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let default = NamedFault::new(row.kind);
    Ok(NamedFault {
        kind: row.kind,
        topic: pairs.text("topic"),
        partition: pairs.partition()?,
        group: pairs.text("group"),
        transactional_id: pairs.text("transactional-id"),
        client: pairs.text("client"),
        broker: pairs
            .text("broker")
            .map(|broker| if is_number(&broker) { format!("b{broker}") } else { broker }),
        duration: pairs.duration("for", default.duration)?,
        by: pairs.duration("by", default.by)?,
    })
}

/// Parses the parameters of a named fault. It starts at once if they name only its target.
fn fault_rule(row: &FaultRow, words: &mut Words<'_>) -> Result<Rule, ParseError> {
    let fault_keys = [row.targets, row.options, &["name"]].concat();
    let on: &[&str] = if row.targets.is_empty() { &[] } else { &["on"] };
    let mut allowed = [&fault_keys[..], &FILTERS, &RULE_OPTIONS, on].concat();
    allowed.sort_unstable();
    allowed.dedup();
    let (pairs, rest) = words.pairs(&allowed)?;
    rest.map_or(Ok(()), |word| Err(ParseError::NotAPair { word }))?;
    let effect = RuleEffect::Do(Job::Fault(fault(row, &pairs)?));
    if pairs.has_any(row.targets) && pairs.0.keys().all(|key| fault_keys.contains(&key.as_str())) {
        return pairs.rule(row.name, None, effect);
    }
    let given: Vec<&str> =
        FILTERS[1..].iter().copied().filter(|key| pairs.has_any(&[key])).collect();
    let fits = |api: &Api| given.iter().all(|key| apis::of(*api).keys.contains(key));
    let mut apis =
        pairs.text("on").map_or_else(|| Ok(row.apis.to_vec()), |word| api_list(&word))?;
    if apis.iter().any(fits) {
        apis.retain(fits);
    }
    let applies = |key: &&str| apis.iter().all(|api| apis::of(*api).keys.contains(key));
    if let Some(key) = given.iter().find(|key| !fault_keys.contains(key) && !applies(key)) {
        let api = apis.first().map_or("any", |api| api.name());
        return Err(ParseError::KeyOfOtherApi { key: key.to_string(), api, fault: row.name });
    }
    let is_lost = matches!(row.kind, FaultKind::LostProduceResponse | FaultKind::LostEndTxn);
    let filter = Some(pairs.filter(apis, is_lost)?);
    pairs.rule(row.name, filter, if is_lost { RuleEffect::Close } else { effect })
}
