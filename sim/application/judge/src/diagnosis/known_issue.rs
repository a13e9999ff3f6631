//! Matches a diagnosis with an entry of `docs/reference/known-client-issues.md`.

use super::{Cause, Software};

const PAGE: &str = "docs/reference/known-client-issues.md";

#[derive(Clone, Copy, Debug)]
pub struct KnownIssue {
    software: Software,
    cause: Cause,
    /// The heading of the entry.
    title: &'static str,
    /// The version that was tested.
    version: &'static str,
}

const ISSUES: &[KnownIssue] = &[
    KnownIssue {
        software: Software::Librdkafka,
        cause: Cause::BatchNotRetried,
        title: "librdkafka loses a rejected first batch",
        version: "2.16.0",
    },
    KnownIssue {
        software: Software::KafkaJs,
        cause: Cause::SequenceReused,
        title: "KafkaJS reuses a sequence number",
        version: "2.2.4",
    },
    KnownIssue {
        software: Software::Aiokafka,
        cause: Cause::CommitAfterFailedSend,
        title: "aiokafka commits a transaction after a failed send",
        version: "0.14.0",
    },
    KnownIssue {
        software: Software::Faust,
        cause: Cause::IgnoredSendError,
        title: "Faust commits past a failed send",
        version: "0.15.3",
    },
    KnownIssue {
        software: Software::Faust,
        cause: Cause::OutputOutsideTransaction,
        title: "Faust writes outside its transaction",
        version: "0.15.3",
    },
    KnownIssue {
        software: Software::Bytewax,
        cause: Cause::FailedSendDropped,
        title: "Bytewax drops rejected records",
        version: "0.21.1",
    },
    KnownIssue {
        software: Software::KafkaJs,
        cause: Cause::DroppedInFailover,
        title: "KafkaJS drops records when a leader moves",
        version: "2.2.4",
    },
    KnownIssue {
        software: Software::Streams,
        cause: Cause::RetriesExhausted,
        title: "Kafka Streams commits past sends that timed out",
        version: "4.3.0",
    },
    KnownIssue {
        software: Software::Streams,
        cause: Cause::CommitBeforeAck,
        title: "Kafka Streams commits past sends that timed out",
        version: "4.3.0",
    },
    KnownIssue {
        software: Software::Streams,
        cause: Cause::IgnoredSendTimeout,
        title: "Kafka Streams commits past sends that timed out",
        version: "4.3.0",
    },
    KnownIssue {
        software: Software::Librdkafka,
        cause: Cause::OffsetFetchNotRetried,
        title: "librdkafka stops after a failed OffsetFetch",
        version: "2.16.0",
    },
    KnownIssue {
        software: Software::Reactor,
        cause: Cause::HighestOffset,
        title: "Reactor Kafka's documented pipeline commits past unfinished sends",
        version: "1.3.25",
    },
    KnownIssue {
        software: Software::Watermill,
        cause: Cause::Acks,
        title: "Watermill publishes without waiting for replication",
        version: "1.5.3",
    },
];

impl KnownIssue {
    /// An issue of a framework comes before one of its client.
    pub fn find(software: Software, cause: Cause) -> Option<KnownIssue> {
        let find = |software| {
            ISSUES.iter().find(|issue| issue.software == software && issue.cause == cause)
        };
        find(software).or_else(|| find(software.client())).copied()
    }

    pub fn link(self) -> String {
        format!("{PAGE}#{}", self.title.to_lowercase().replace(' ', "-").replace('\'', ""))
    }

    pub fn text(self) -> String {
        let KnownIssue { title, version, .. } = self;
        format!("this may be \"{title}\", seen in {version}; see seedlog's {}", self.link())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_has_the_entries_and_versions_of_the_page() {
        let page =
            std::fs::read_to_string(format!("{}/../../../{PAGE}", env!("CARGO_MANIFEST_DIR")));
        let page = page.expect("the page exists");
        let entries: Vec<&str> = page
            .split("\n## ")
            .skip(1)
            .filter(|entry| !entry.starts_with("Other issues\n"))
            .collect();
        let describes = |entry: &str, issue: &KnownIssue| {
            entry.lines().next() == Some(issue.title) && entry.contains(issue.version)
        };
        for issue in ISSUES {
            assert!(entries.iter().any(|entry| describes(entry, issue)), "{issue:?}");
        }
        for entry in entries {
            assert!(ISSUES.iter().any(|issue| describes(entry, issue)), "{entry}");
        }
    }

    #[test]
    fn both_the_software_and_the_cause_must_match() {
        let version =
            |software, cause| KnownIssue::find(software, cause).map(|issue| issue.version);
        assert_eq!(version(Software::Quix, Cause::BatchNotRetried), Some("2.16.0"));
        assert_eq!(version(Software::Sarama, Cause::BatchNotRetried), None);
        assert_eq!(version(Software::Aiokafka, Cause::IgnoredSendError), None);
    }
}
