//! The text format of recorded random outcomes: `p1>b2 Produce request: 17 lost; 33 delay:3000000`.

use seedlog::message::Api;
use seedlog_cluster::cluster::Cluster;
use seedlog_cluster::scenario::script::Names;
use seedlog_world::{Chance, Chances, DecisionId, MessageFaults, MessageKind, ProcessId, Subject};

/// The maximum number of outcomes per line.
const PER_LINE: usize = 12;

/// Formats all outcomes, grouped by subject.
#[must_use]
pub fn lines(chances: &Chances, cluster: &Cluster) -> Vec<String> {
    let all: Vec<(&DecisionId, &Chance)> = chances.iter().collect();
    let mut lines = Vec::new();
    for outcomes in all.chunk_by(|(one, _), (other, _)| one.subject == other.subject) {
        let subject = subject(outcomes[0].0.subject, cluster);
        for chunk in outcomes.chunks(PER_LINE) {
            let chunk: Vec<String> =
                chunk.iter().map(|(id, chance)| format_outcome(id, chance)).collect();
            lines.push(format!("{subject}: {}", chunk.join("; ")));
        }
    }
    lines
}

fn format_outcome(id: &DecisionId, chance: &Chance) -> String {
    match chance {
        Chance::MessageFaults(faults) => format!("{} {faults}", id.number),
        Chance::Numbers(numbers) => {
            let numbers: Vec<String> = numbers.iter().map(u64::to_string).collect();
            format!("{} {}", id.number, numbers.join(" "))
        }
    }
}

fn subject(subject: Subject, cluster: &Cluster) -> String {
    let name_of = |process: ProcessId| cluster.who(process);
    match subject {
        Subject::Network => "network".into(),
        Subject::Core => "core".into(),
        Subject::Clock(process) => format!("{} clock", name_of(process)),
        Subject::Send(process) => format!("{} send", name_of(process)),
        Subject::Disk(process) => format!("{} disk", name_of(process)),
        Subject::Message(from, to, api, kind) => {
            format!("{}>{} {} {}", name_of(from), name_of(to), api.name(), kind_name(kind))
        }
        Subject::Close(from, to) => format!("{}>{} close", name_of(from), name_of(to)),
    }
}

pub fn kind_name(kind: MessageKind) -> &'static str {
    match kind {
        MessageKind::Request => "request",
        MessageKind::Response => "response",
    }
}

/// Parses a line. Returns `None` if it is malformed.
#[must_use]
pub fn parse(line: &str, names: &Names, cluster: &Cluster) -> Option<Chances> {
    let (prefix, list) = line.split_once(": ")?;
    let subject = parse_subject(prefix, names, cluster)?;
    let read = |text: &str| {
        let (number, words) = text.trim().split_once(' ')?;
        let chance = match subject {
            Subject::Message(..) => Chance::MessageFaults(MessageFaults::parse(words)?),
            Subject::Network
            | Subject::Core
            | Subject::Clock(_)
            | Subject::Send(_)
            | Subject::Disk(_)
            | Subject::Close(..) => {
                let numbers = words.split(' ').map(|word| word.parse().ok());
                Chance::Numbers(numbers.collect::<Option<Vec<u64>>>()?)
            }
        };
        Some((DecisionId { subject, number: number.parse().ok()? }, chance))
    };
    list.split(';').map(read).collect()
}

fn parse_subject(text: &str, names: &Names, cluster: &Cluster) -> Option<Subject> {
    let find = |word: &str| names.who(word)?.ok().map(|find| cluster.process(find));
    let words: Vec<&str> = text.split(' ').collect();
    let link = |word: &str| word.split_once('>').and_then(|(a, b)| Some((find(a)?, find(b)?)));
    match words[..] {
        ["network"] => Some(Subject::Network),
        ["core"] => Some(Subject::Core),
        [process, "clock"] => find(process).map(Subject::Clock),
        [process, "send"] => find(process).map(Subject::Send),
        [process, "disk"] => find(process).map(Subject::Disk),
        [ends, "close"] => link(ends).map(|(from, to)| Subject::Close(from, to)),
        [ends, api, kind] => {
            let (from, to) = link(ends)?;
            let api = Api::ALL.iter().copied().find(|known| known.name() == api)?;
            let kinds = [MessageKind::Request, MessageKind::Response];
            let kind = kinds.into_iter().find(|known| kind_name(*known) == kind)?;
            Some(Subject::Message(from, to, api, kind))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster() -> (Names, Cluster) {
        let cluster = Cluster {
            brokers: 3,
            controllers: 3,
            producers: 2,
            consumers: 1,
            stores: 1,
            feeds: 1,
            apps: 2,
        };
        (cluster.names(), cluster)
    }

    #[test]
    fn lines_round_trip() {
        let (names, cluster) = cluster();
        let written = [
            "network: 1 500 12 3",
            "core: 1 0 2 1",
            "c1 clock: 1 5000 1",
            "p2 send: 1 3 60; 2 0 12",
            "b3 disk: 2 1 17",
            "p1>b2 Produce request: 17 lost; 33 delay:3000000 copy:5",
            "b2>p1 Fetch response: 4 corrupt:0/20/1",
            "b1>b2 close: 1 2500000",
        ];
        let mut all = Chances::new();
        for line in written {
            all.extend(parse(line, &names, &cluster).unwrap_or_else(|| panic!("{line}")));
        }
        let mut lines = lines(&all, &cluster);
        lines.sort_unstable();
        let mut written = written.map(str::to_string);
        written.sort_unstable();
        assert_eq!(lines, written);
    }

    #[test]
    fn malformed_lines_are_rejected() {
        let (names, cluster) = cluster();
        for malformed in [
            "",
            "b9 disk: 1 2",
            "b1 disk: 1",
            "b1 disk: one 2",
            "b1>b9 Fetch request: 1 lost",
            "b1>b2 Fetched request: 1 lost",
            "b1>b2 Fetch request: 1 gone",
            "b1 desk: 1 2",
        ] {
            assert_eq!(parse(malformed, &names, &cluster), None, "{malformed}");
        }
    }
}
