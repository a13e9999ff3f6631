//! The errors of the command language.

/// Why the text of a command is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    #[error("a rule cannot match the API {word:?}; {hint}")]
    UnknownApi { word: String, hint: String },
    #[error("{word:?} is not an error code such as NOT_ENOUGH_REPLICAS")]
    UnknownErrorCode { word: String },
    #[error("Kafka does not respond to {api} with {word}{when}; one of: {known}")]
    ImpossibleErrorCode { api: &'static str, word: String, when: &'static str, known: String },
    #[error("the command is longer than {max} bytes")]
    TooLong { max: usize },
    #[error("the command is empty")]
    Empty,
    #[error("unknown fault {word:?}; {hint}")]
    UnknownFault { word: String, hint: String },
    #[error("the closing {quote} is missing")]
    UnclosedQuote { quote: char },
    #[error("expected {expected} at the end")]
    UnexpectedEnd { expected: String },
    #[error("expected the end of the line, found {word:?}")]
    TrailingWord { word: String },
    #[error("{key}= does not apply here; {hint}")]
    UnknownKey { key: String, hint: String },
    #[error("{key}= needs a value")]
    EmptyValue { key: String },
    #[error("{key}= is given twice")]
    DuplicateKey { key: String },
    #[error("{key}={text}: expected a whole number from {min}")]
    InvalidNumber { key: String, text: String, min: u32 },
    #[error("name={name:?}: use letters, digits, '.', '_' or '-'")]
    InvalidName { name: String },
    #[error("{0}, or all")]
    InvalidTimes(#[source] Box<ParseError>),
    #[error("{text:?} is not a duration; write it like 500ms")]
    InvalidDuration { text: String },
    #[error("an error code needs one API instead of `any`")]
    ErrorCodeForAnyApi,
    #[error("throttle applies only to Produce and Fetch")]
    ThrottleForOtherApi,
    #[error("expected KEY=VALUE, {effects}, found {word:?}")]
    UnknownEffect { effects: &'static str, word: String },
    #[error("expected hold or close at the end")]
    NeitherHoldNorClose,
    #[error("{fault} has its own trigger; write it without `on ... do`")]
    FaultHasTrigger { fault: &'static str },
    #[error("expected KEY=VALUE, found {word:?}")]
    NotAPair { word: String },
    #[error("{key}= does not apply to {api}, at which {fault} fires")]
    KeyOfOtherApi { key: String, api: &'static str, fault: &'static str },
}
