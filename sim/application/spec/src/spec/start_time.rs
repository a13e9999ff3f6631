//! Chooses the wall-clock time at which trials on the simulated clock start.
//!
//! A fixed date would be far from the user's certificates and data. The next midnight is near them,
//! and is the same for all tests of one day. But data with the current time would then look hours
//! old, and the application might skip the code for new records.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use super::{Format, Test, stores};

const MINUTE: u64 = 60;
const DAY: u64 = 86_400;
/// Only the start of a file is searched for times.
const MAX_BYTES: u64 = 1 << 20;
const DATE_LENGTH: usize = "2000-01-01".len();
const SECONDS_DIGITS: usize = 10;
/// The words with which SQL and Redis commands use the current time.
const CLOCK_WORDS: &[&str] = &[
    "clock_timestamp",
    "curdate",
    "current_date",
    "current_timestamp",
    "ex",
    "expire",
    "localtimestamp",
    "now",
    "pexpire",
    "psetex",
    "px",
    "setex",
    "sysdate",
    "unix_timestamp",
    "utc_timestamp",
    "xadd",
];

/// Returns whether a text has a date or a Unix time within a day of `now`.
fn has_recent_time(text: &str, now: u64) -> bool {
    let has_date = [now.saturating_sub(DAY), now, now + DAY].into_iter().any(|seconds| {
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        text.contains(&humantime::format_rfc3339(time).to_string()[..DATE_LENGTH])
    });
    let numbers = text.split(|character: char| !character.is_ascii_digit());
    let mut times = numbers.filter_map(|digits| digits.get(..SECONDS_DIGITS)?.parse().ok());
    has_date || times.any(|seconds| now.abs_diff(seconds) <= DAY)
}

/// Returns whether the file of a store may write the time at which it is loaded.
fn stores_current_time(text: &str) -> bool {
    let text = text.to_lowercase();
    let has_any = |wanted: &[&str]| {
        let mut words = text.split(|it: char| !it.is_alphanumeric() && it != '_');
        words.any(|word| wanted.contains(&word))
    };
    let is_only_schema = has_any(&["table"]) && !has_any(&["insert", "copy", "select", "call"]);
    has_any(CLOCK_WORDS) && !is_only_schema
}

impl Test {
    pub fn start_time(&self) -> Duration {
        *self.start_time.get_or_init(|| {
            let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
            Duration::from_secs(self.choose_start_time(now.as_secs()))
        })
    }

    fn choose_start_time(&self, now: u64) -> u64 {
        let is_plain_replay = self.spec.trial.is_some() && !self.spec.exact;
        let next_minute = (now + 1).next_multiple_of(MINUTE);
        match self.spec.start_time {
            Some(_) if is_plain_replay && self.has_current_data(now) => next_minute,
            Some(given) => given.into(),
            None if self.has_current_data(now) => next_minute,
            None => (now + 1).next_multiple_of(DAY),
        }
    }

    /// Returns whether something outside the trials may give them data with the current time.
    fn has_current_data(&self, now: u64) -> bool {
        // The content of a pipe or a directory is unknown.
        let file_has = |path: &Path, condition: &dyn Fn(&str) -> bool| {
            self.start_of_file(path).is_none_or(|text| condition(&text))
        };
        let is_recent = |text: &str| has_recent_time(text, now);
        let is_current = |format: &Format| {
            let mut files = format.input_file.iter().chain(&format.input_records);
            format.input_command.is_some()
                || format.value.iter().chain(&format.header).any(|text| is_recent(text))
                || files.any(|file| file_has(file, &is_recent))
        };
        let mut steps = self.sequences.iter().flat_map(|sequence| &sequence.steps);
        let stores = stores::chosen(&self.spec);
        let mut store_files = stores.iter().filter_map(|store| store.source.map(Path::new));
        self.spec.has_setup()
            || steps.any(|step| step.generator.is_some() || is_current(&step.format))
            || self.origins().iter().any(|name| is_current(&self.spec.format_of_input(name)))
            || self.preloads.iter().any(|preload| file_has(&preload.file, &is_recent))
            || store_files
                .any(|file| file_has(file, &|it| is_recent(it) || stores_current_time(it)))
    }

    fn start_of_file(&self, path: &Path) -> Option<String> {
        let path = Some(self.directory.join(path)).filter(|path| path.is_file())?;
        let mut bytes = Vec::new();
        File::open(path).ok()?.take(MAX_BYTES).read_to_end(&mut bytes).ok()?;
        // That is enough to find ASCII text in UTF-16.
        bytes.retain(|byte| *byte != 0);
        Some(String::from_utf8_lossy(&bytes).into())
    }
}

#[cfg(test)]
mod tests {
    use super::stores_current_time;
    use crate::fixtures::spec;
    use crate::spec::tests::read;

    /// 2023-11-14T22:13:20Z.
    const NOW: u64 = 1_700_000_000;
    const NEXT_MINUTE: u64 = 1_700_000_040;
    const MIDNIGHT: u64 = 1_700_006_400;

    #[test]
    fn trials_start_at_once_if_their_data_may_have_the_current_time() {
        let recorded = "start-time = 5\ntrial = { seed = 1, digest = '0' }";
        for (keys, expected) in [
            ("", MIDNIGHT),
            ("value = '{id} 2020-01-01 1600000000'", MIDNIGHT),
            ("value = '{id} 2023-11-14T22:00'", NEXT_MINUTE),
            ("value = '{id} 1699999000123'", NEXT_MINUTE),
            ("input-command = 'date'", NEXT_MINUTE),
            ("setup = 'date'", NEXT_MINUTE),
            ("setup = 'date'\nstart-time = 5", 5),
            (recorded, 5),
            (&format!("setup = 'date'\n{recorded}"), NEXT_MINUTE),
        ] {
            let test = read(&format!("[test]\n{keys}"), spec()).unwrap();
            assert_eq!(test.choose_start_time(NOW), expected, "{keys}");
        }
    }

    #[test]
    fn a_default_value_stores_the_time_only_with_rows() {
        let schema = "CREATE TABLE a (id int, at timestamp DEFAULT now());";
        assert!(!stores_current_time(schema));
        assert!(stores_current_time(&format!("{schema} INSERT INTO a VALUES (1);")));
        assert!(stores_current_time("SET session 1 EX 3600"));
        assert!(!stores_current_time("SET known 1"));
    }
}
