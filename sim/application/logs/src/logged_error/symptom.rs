//! Recognizes what an error message of the application is about.

/// The most specific come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Symptom {
    PortInUse,
    UnreachableBroker,
    Unreachable,
    MissingTable,
    MissingVariable,
    LongKey,
    IntegerKey,
    TypeHeader,
    Header,
    Binary,
    Uuid,
    Undecodable,
    Field,
}

/// The parts of messages that show each symptom, with `|` between them. `*` stands for any text.
const PATTERNS: [(Symptom, &str); 12] = [
    (Symptom::PortInUse, "address already in use|address in use|eaddrinuse|port *already in use"),
    (Symptom::UnreachableBroker, "nobrokersavailable|no resolvable bootstrap|of available brokers"),
    (
        Symptom::Unreachable,
        "connect*refused|econnrefused|could not be established|failed to resolve '|no such host|\
         unknownhost|enotfound |getaddrinfo|name resolution|service not known|dial tcp|\
         connection error|can't connect|failed to connect|unable to connect|could not connect",
    ),
    (Symptom::MissingTable, "relation *does not exist|table *doesn't exist|missing table"),
    (Symptom::LongKey, "received by longdeserializer|deserializer<long>|deserializer<int64>"),
    (Symptom::IntegerKey, "received by integerdeserializer|deserializer<int32>"),
    (Symptom::TypeHeader, "no type information in headers|__typeid__|failed to resolve class name"),
    (
        Symptom::Header,
        "missing*header|no *header|without*header|header*missing|header*not found|\
         header*required|lastheader",
    ),
    (Symptom::Binary, "magic byte|avro|protobuf|proto:|wire-format|parsing message"),
    (Symptom::Uuid, "uuid|system.guid"),
    (
        Symptom::Undecodable,
        "deserializ|serializationexception|unmarshal|decod|pars|not valid json|in json at|\
         jsonexception|cannot convert|invalid character",
    ),
    (
        Symptom::Field,
        "keyerror|validation|required|nullpointer|nullreference|of undefined|nil pointer|\
         unrecognized field|missing field|not-null|cannot be null",
    ),
];
const MISSING: &str = "keyerror|not set|unset|missing|required|must be|not defined|undefined|\
                       empty|not found|resolve placeholder|unbound variable";

fn matches(lower: &str, patterns: &str) -> bool {
    patterns.split('|').any(|pattern| {
        let rest = pattern.split('*').try_fold(lower, |rest, part| Some(rest.split_once(part)?.1));
        rest.is_some()
    })
}

/// Returns the words of a text that look like names of environment variables.
pub fn variables(text: &str) -> impl Iterator<Item = &str> {
    let words =
        text.split(|character: char| !character.is_ascii_alphanumeric() && character != '_');
    words.filter(|word| {
        word.contains('_')
            && word.starts_with(char::is_uppercase)
            && !word.contains(char::is_lowercase)
            && !word.starts_with("ERR_")
            && !word.ends_with("_NOT_FOUND")
    })
}

/// Returns the numbers in a message that follow a host or the word `port`.
pub fn ports(text: &str) -> Vec<u16> {
    let lower = text.to_lowercase();
    let marks = [":", "port ", "port=", "', "];
    let rests = marks.iter().flat_map(|mark| lower.split(mark).skip(1));
    let words = rests.filter_map(|rest| rest.split(|next: char| !next.is_alphanumeric()).next());
    // Smaller numbers are usually parts of a time, or line numbers.
    words.flat_map(str::parse).filter(|port| *port >= 1_024).collect()
}

impl Symptom {
    pub fn of(text: &str) -> Option<Symptom> {
        let lower = text.to_lowercase();
        let found = PATTERNS.iter().find(|(_, patterns)| matches(&lower, patterns));
        let found = found.map(|(symptom, _)| *symptom);
        if found == Some(Symptom::Unreachable)
            && ports(text).iter().any(|port| (9_092..=9_094).contains(&(port % 10_000)))
        {
            return Some(Symptom::UnreachableBroker);
        }
        let lacks_variable = found.is_none_or(|symptom| symptom == Symptom::Field)
            && variables(text).next().is_some()
            && matches(&lower, MISSING);
        if lacks_variable { Some(Symptom::MissingVariable) } else { found }
    }

    pub fn is_about_input(self) -> bool {
        self >= Symptom::LongKey
    }
}
