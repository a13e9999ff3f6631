//! What each rule of the judge concludes. The rule itself has the reason.

use seedlog_judge::rules::Rule;

use super::entry::{Entry, Kind, Section};

macro_rules! roles {
    ($($title:literal, $advice:literal { $($name:ident: $summary:literal;)* })*) => {
        pub fn sections() -> Vec<Section> {
            vec![$(section($title, $advice, &[$(Rule::$name),*])),*]
        }

        const fn summary(rule: Rule) -> &'static str {
            match rule { $($(Rule::$name => $summary,)*)* }
        }
    };
}

roles! {
    "Topics",
    "If the role is wrong, name the topic with `--input`, `--output` or `--ignore-topic`." {
        NamedOutput: "A topic is an output.";
        InputTopic: "A topic is an input.";
        IgnoredTopic: "A topic is not judged.";
        TokensInTopic: "A topic with tokens is an output.";
        ConsumedTopic: "A topic is intermediate, so only a loss counts.";
        UncountableTopic: "A topic has an unknown role.";
        StateTopic: "A topic is internal, and holds the state of a stream processor.";
        FrameworkTopic: "A topic is internal to a framework.";
        DeadLetterName: "A topic or table is for dead letters, by its name.";
        FailureName: "A topic or table is for failed inputs, by its name.";
        RetryName: "A topic or table is for retries, by its name.";
        RejectionName: "A topic may be for rejected inputs, by its name.";
        MonitoringName: "A topic is for logs or metrics, by its name.";
        ResultName: "A topic is for results, by its name.";
    }

    "Tables, collections and keys",
    "If a table should not be judged, pass `--ignore-table`." {
        OutboxName: "A table is an outbox or a queue, by its name.";
        KeepsTokens: "A table is an output.";
        DeletedRows: "A table is emptied again.";
        SharedRows: "A table holds state.";
        LatestRows: "A table holds the latest value for each key.";
        PreparedRows: "A table holds data that the test has prepared.";
        LockRows: "A table holds locks that never expire.";
        ExpiringLock: "A table holds locks that expire.";
        ExpiringMarker: "A table holds markers that expire.";
        ExpiringCache: "A table is a cache.";
        FrameworkTable: "A table belongs to a framework.";
    }

    "Fields",
    "If a field should not be compared, pass `--ignore-field`." {
        ConstantField: "A field is compared.";
        StatefulField: "A field that depends on earlier inputs is compared.";
        UnstableField: "A field is not compared.";
        StatusField: "A field is a status.";
        RetryField: "A field is metadata of the processing.";
        WindowField: "A field is the bound of a window.";
        IdField: "A field is an ID.";
        ErrorField: "A field reports an error.";
    }

    "Files",
    "If the role is wrong, name the file with `--output-file` or `--ignore-file`." {
        LogFile: "A file is a log, and not an output.";
    }
}

fn section(title: &'static str, advice: &str, rules: &[Rule]) -> Section {
    let entries = rules.iter().map(|rule| Entry {
        id: rule.id(),
        summary: summary(*rule).into(),
        details: rule.reason().into(),
        advice: advice.into(),
        ..Entry::default()
    });
    Section { kind: Kind::RoleRule, title, introduction: "", entries: entries.collect() }
}
