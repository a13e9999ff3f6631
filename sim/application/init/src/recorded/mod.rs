//! Takes inputs, responses and rows from a run of the application's own tests.
//!
//! Binary records get their schemas in `decoding`, and `ids` chooses where the token goes. What
//! comes from here is only proposed: a run of the application shows whether it works.

mod decoding;
mod ids;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use regex_lite::Captures;
use seedlog_judge::rules::Rule;
use seedlog_runner::{IntegrationRun, StubCall};
use seedlog_text::is_listed;

use self::decoding::{Content, Decoder, Sample};
use self::ids::{Tokenized, has_whole_word};
use crate::hints::migrations::Script;
use crate::input::{Candidate, Encoding, record};
use crate::repository::Repository;
use crate::secrets::LOGIN;
use crate::text::{distinct, regex, shared_words};

pub const ORIGIN: &str = "your tests";
/// The most records of a topic that are examined, and the most of them that are proposed.
const MAX_EXAMINED: usize = 200;
const MAX_PROPOSED: usize = 24;
/// A shorter value may be in two records by chance.
const MIN_UNIQUE_LENGTH: usize = 6;
/// It exceeds the score of any guess.
const SCORE: usize = 1_000;

const CLIENT_HEADERS: &str = "accept accept-encoding accept-language connection content-encoding \
    content-length cookie expect host http2-settings sec-fetch-mode te transfer-encoding upgrade \
    user-agent";

/// A successful HTTP request.
struct Call {
    method: String,
    path: String,
    /// Those that the HTTP client has not added by itself.
    headers: Vec<(String, String)>,
    body: String,
    status: u16,
    response: String,
}

pub struct MockResponse {
    pub status: u16,
    pub body: String,
}

#[derive(Default)]
pub struct Recorded {
    samples: Vec<Sample>,
    /// The number of records with a secret that could not be replaced.
    left_out: usize,
    calls: Vec<Call>,
    /// The data of each store when the first input was written.
    initial_rows: BTreeMap<&'static str, String>,
    /// The same at all times.
    all_rows: String,
    /// The schemas that have no file in the repository, by the names of their new files.
    pub schemas: BTreeMap<String, String>,
}

/// Replaces a value of `COPY` that has a secret with one that its type probably accepts.
fn public_column<'a>(value: &'a str, hide: &dyn Fn(&str) -> String) -> &'a str {
    match value.as_bytes() {
        _ if !record::has_secret(value, hide) => value,
        [b'\\', b'\\', b'x', ..] => r"\\x",
        [b'{', ..] => "{}",
        [b'[', ..] => "[]",
        [b'"', ..] => "\"\"",
        digits if digits.iter().all(u8::is_ascii_digit) => "1",
        _ => LOGIN,
    }
}

/// Removes the secrets from the output of `pg_dump`, and its random key for `psql`.
fn public_dump(sql: &str, hide: &dyn Fn(&str) -> String) -> String {
    let mut is_data = false;
    let mut public = String::new();
    for line in sql.lines() {
        is_data &= line != r"\.";
        if is_data {
            public += &Vec::from_iter(line.split('\t').map(|value| public_column(value, hide)))
                .join("\t");
        } else if line.starts_with(r"\restrict") || line.starts_with(r"\unrestrict") {
            continue;
        } else {
            // A column's default or a function may have a secret too.
            let public_literal = |found: &Captures<'_>| {
                format!(
                    "'{}'",
                    if record::has_secret(&found[1].replace("''", "'"), hide) {
                        LOGIN
                    } else {
                        &found[1]
                    }
                )
            };
            let line = regex!("'((?:[^']|'')*)'").replace_all(line, public_literal);
            public += &line;
        }
        public.push('\n');
        is_data |= line.starts_with("COPY ") && line.ends_with(" FROM stdin;");
    }
    public
}

/// Counts the segments that a path shares with a pattern, unless one differs. The two are compared
/// from their ends, because a mock may have another base path.
fn common_segments(pattern: &str, path: &str) -> Option<usize> {
    let segments = |path: &'_ str| -> Vec<String> {
        path.rsplit('/').filter(|segment| !segment.is_empty()).map(str::to_owned).collect()
    };
    let (pattern, path) = (segments(pattern), segments(path));
    let literals = pattern.iter().zip(&path).filter(|(expected, _)| *expected != "*");
    let (equal, different): (Vec<_>, Vec<_>) = literals.partition(|(one, other)| one == other);
    let is_match = different.is_empty() && (!equal.is_empty() || pattern.len() == path.len());
    is_match.then_some(equal.len())
}

/// Returns the field or the header by which the records of a topic differ in their type.
fn type_field(samples: &[&Sample]) -> Option<String> {
    let all = Vec::from_iter(samples.iter().flat_map(|sample| sample.type_fields()));
    let differs = |path: &String, value| all.iter().any(|it| it.0 == *path && it.1 != value);
    all.iter().find(|(path, value)| differs(path, value.as_str())).map(|(path, _)| path.clone())
}

impl Recorded {
    /// `hide` replaces the user's own secrets, which the tests may have read.
    pub fn new(
        run: &IntegrationRun,
        repository: &Repository,
        hide: &dyn Fn(&str) -> String,
    ) -> Recorded {
        let mut decoder = Decoder::new(&run.registry, repository, hide);
        let mut counts = BTreeMap::new();
        let records = run.records.iter().filter(|record| {
            let count = counts.entry(&record.topic).or_insert(0);
            *count += 1;
            *count <= MAX_EXAMINED && !record.topic.starts_with('_')
        });
        let decoded = Vec::from_iter(records.map(|record| decoder.sample(record)));
        let left_out = decoded.iter().filter(|sample| sample.is_none()).count();
        let samples = Vec::from_iter(decoded.into_iter().flatten());
        let successes = run.exchanges.iter().filter(|it| (200..300).contains(&it.response.status));
        let calls = successes.filter_map(|exchange| {
            let public = |bytes| Some(record::hidden(str::from_utf8(bytes).ok()?, hide));
            let headers = exchange.headers.iter().filter_map(|header| {
                let name = &header.name;
                let is_own = !is_listed(CLIENT_HEADERS, &name.to_lowercase());
                let value = record::recorded_value(name, str::from_utf8(&header.value).ok()?, hide);
                (is_own && !record::has_secret(name, hide)).then(|| (name.clone(), value))
            });
            Some(Call {
                headers: headers.collect(),
                method: exchange.method.clone(),
                path: hide(exchange.target.split('?').next()?),
                body: public(&exchange.body).unwrap_or_default(),
                status: exchange.response.status,
                response: public(&exchange.response.body)?,
            })
        });
        let mut initial_rows = BTreeMap::new();
        // Tests that have not got as far as a record may have created only some of the tables.
        let with_tables = run.rows.iter().filter(|rows| rows.sql.contains("\nCREATE TABLE "));
        for rows in with_tables.filter(|_| !samples.is_empty()) {
            initial_rows.entry(rows.store).or_insert_with(|| public_dump(&rows.sql, hide));
        }
        Recorded {
            samples,
            left_out,
            calls: calls.collect(),
            initial_rows,
            all_rows: run.rows.iter().map(|rows| rows.sql.as_str()).collect(),
            schemas: decoder.into_new_files(),
        }
    }

    /// Says what the tests have given, such as `3 records in orders`.
    pub fn summary(&self) -> Vec<String> {
        let mut parts = Vec::new();
        for topic in distinct(self.samples.iter().map(|sample| &sample.topic)) {
            let count = self.samples.iter().filter(|sample| sample.topic == *topic).count();
            let topic = if topic.is_empty() { "an embedded broker" } else { topic };
            parts.push(format!("{count} record{} in {topic}", if count == 1 { "" } else { "s" }));
        }
        let routes = distinct(self.calls.iter().map(|call| (&call.method, &call.path))).len();
        let plural = if routes == 1 { "" } else { "s" };
        parts.extend((routes > 0).then(|| format!("{routes} HTTP response{plural}")));
        parts.extend(self.initial_rows.keys().map(|store| format!("the tables of {store}")));
        let left_out = self.left_out;
        parts.extend((left_out > 0).then(|| format!("{left_out} left out because of a secret")));
        parts
    }

    pub fn rows(&self, store: &str) -> Option<Script> {
        let text = self.initial_rows.get(store)?.clone();
        Some(Script { origin: format!("the database of {ORIGIN}"), text, is_verbatim: false })
    }

    /// Returns whether a value is in something that a record may have caused.
    fn is_in_output(&self, input: usize, value: &str) -> bool {
        let topic = &self.samples[input].topic;
        let later = self.samples[input + 1..].iter();
        let records = later.filter(|other| other.topic != *topic || topic.is_empty());
        let records = records.filter(|other| !Rule::RejectionName.matches(&other.topic));
        let calls = self.calls.iter().flat_map(|call| [&call.path, &call.body]);
        // A value that a row had from the start is more likely a reference to that row.
        let is_initial = self.initial_rows.values().any(|rows| has_whole_word(rows, value));
        let rows = (!is_initial).then_some(&self.all_rows);
        let mut outputs = records.map(|it| &it.text).chain(calls).chain(rows);
        outputs.any(|output| has_whole_word(output, value))
    }

    /// Returns whether the application has copied a record to a topic for failures.
    fn is_rejected(&self, input: &Sample) -> bool {
        let mut copies = self.samples.iter().filter(|other| other.content == input.content);
        copies.any(|copy| copy.topic != input.topic && Rule::RejectionName.matches(&copy.topic))
    }

    /// Returns whether a record has an ID of an earlier one in another topic, and so is an output.
    fn is_derived(&self, index: usize) -> bool {
        let Sample { topic, content, .. } = &self.samples[index];
        let earlier = self.samples[..index].iter().filter(|other| other.topic != *topic);
        let Content::Json(json) = content else { return false };
        let ids = record::scalars(json);
        let mut ids = ids.iter().filter(|it| it.is_own_id() && it.text.len() >= MIN_UNIQUE_LENGTH);
        ids.any(|id| earlier.clone().any(|other| has_whole_word(&other.text, id.text)))
    }

    fn forms_of(&self, index: usize) -> Vec<Tokenized> {
        ids::forms(&self.samples[index].content, &|value| self.is_in_output(index, value))
    }

    /// Returns the records with these indexes as inputs of a topic, the likeliest first.
    fn candidates(&self, topic: &str, indexes: &[usize]) -> Vec<Candidate> {
        let type_field = type_field(&Vec::from_iter(indexes.iter().map(|it| &self.samples[*it])));
        let mut ranked = Vec::new();
        for index in indexes.iter().take(MAX_PROPOSED) {
            let sample = &self.samples[*index];
            let mut types = sample.type_fields().into_iter();
            let own_type = types.find(|(path, _)| Some(path) == type_field.as_ref());
            for (rank, form) in self.forms_of(*index).into_iter().enumerate() {
                let encoding = Encoding {
                    key: sample.key.as_ref().map(|key| form.key(key)),
                    headers: sample.headers.iter().map(|it| form.header(&it.0, &it.1)).collect(),
                    schema: sample.schema.clone(),
                    framing: sample.framing,
                };
                let mut candidate =
                    Candidate::of_templates(ORIGIN, topic, encoding, vec![form.template]);
                candidate.score = SCORE;
                candidate.had_secret = sample.had_secret;
                candidate.event_type = own_type.as_ref().map(|it| format!("{}={}", it.0, it.1));
                // A record without any output may be a bad one, with which a test checks an error.
                ranked.push(((self.is_rejected(sample), !form.reaches_output, rank), candidate));
            }
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        distinct(ranked.into_iter().map(|(_, candidate)| candidate))
    }

    /// Puts the records of a topic before its guesses. An unknown topic has no name.
    pub fn add_to_topic(&self, topic: &str, guesses: Vec<Candidate>) -> Vec<Candidate> {
        let matching = |matches: &dyn Fn(usize, &str) -> bool| {
            let indexes = 0..self.samples.len();
            Vec::from_iter(indexes.filter(|index| matches(*index, &self.samples[*index].topic)))
        };
        let mut own = matching(&|_, name| name == topic && !name.is_empty());
        if own.is_empty() {
            // A test often adds a random part to the name.
            own = matching(&|index, name| {
                (name.is_empty() || name.contains(topic)) && !self.is_derived(index)
            });
        }
        if !own.is_empty() {
            return [self.candidates(topic, &own), guesses].concat();
        }
        let similar = matching(&|index, _| !self.is_derived(index));
        let mut similar = self.candidates(topic, &similar);
        // A value such as the type of the event may name the topic.
        similar.sort_by_key(|it| std::cmp::Reverse(shared_words(topic, &it.templates[0])));
        let (likeliest, others) = guesses.split_at(1);
        [&similar[..similar.len().min(1)], likeliest, &similar[similar.len().min(1)..], others]
            .concat()
    }

    fn forms_of_request(&self, call: &Call) -> Vec<Tokenized> {
        let is_in_output =
            |value: &str| self.samples.iter().any(|sample| has_whole_word(&sample.text, value));
        ids::forms(&Content::of_bytes(call.body.as_bytes()), &is_in_output)
    }

    /// Puts the requests of the tests before the guesses for each route. With `may_add`, it begins
    /// with the other routes whose requests have had an ID of a record.
    pub fn add_to_routes(
        &self,
        mut routes: Vec<Vec<Candidate>>,
        may_add: bool,
    ) -> Vec<Vec<Candidate>> {
        for call in self.calls.iter().take(MAX_EXAMINED).rev().filter(|call| call.method != "GET") {
            let route = format!("{} {}", call.method, call.path);
            let forms = self.forms_of_request(call);
            let own = Vec::from_iter(forms.iter().map(|form| {
                let headers = call.headers.iter().map(|it| form.header(&it.0, it.1.as_bytes()));
                let encoding = Encoding { headers: headers.collect(), ..Encoding::default() };
                Candidate::of_templates(ORIGIN, &route, encoding, vec![form.template.clone()])
            }));
            let has_record = forms.iter().any(|form| form.reaches_output);
            match routes.iter_mut().find(|known| known[0].subject == route) {
                Some(known) => drop(known.splice(..0, own)),
                None if may_add && has_record => routes.insert(0, own),
                None => {}
            }
        }
        routes
    }

    /// Returns what a mock has responded to such a call, with the token in place of the IDs.
    pub fn response(&self, call: &StubCall) -> Option<MockResponse> {
        let calls = self.calls.iter().rev().filter(|recorded| recorded.method == call.method);
        let scored = calls.filter_map(|it| Some((common_segments(&call.path, &it.path)?, it)));
        let (_, recorded) = scored.max_by_key(|(score, _)| *score)?;
        let request = format!("{} {}", recorded.path, recorded.body);
        let forms = (0..self.samples.len()).filter_map(|it| self.forms_of(it).into_iter().next());
        let mut own_forms = forms.filter(|form| call.has_tokens && form.has_id_in(&request));
        let body = match own_forms.next() {
            Some(form) => form.with_same_ids(&recorded.response),
            None => recorded.response.clone(),
        };
        Some(MockResponse { status: recorded.status, body })
    }
}
