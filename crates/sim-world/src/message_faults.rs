//! What the network does to one message beyond the usual delay.

use std::fmt;

use super::corrupt::Flip;

/// The faults that hit one message; none by default. Times are in nanoseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageFaults {
    pub is_lost: bool,
    pub resets: bool,
    /// It is lost, and so is all that follows on its connection. After this time both ends learn
    /// that the connection is gone.
    pub breaks: Option<u64>,
    pub(super) flip: Option<Flip>,
    /// It takes `late` longer, and what follows waits for it.
    pub is_delayed: bool,
    /// It takes `late` longer, and later ones overtake it.
    pub is_loose: bool,
    pub late: u64,
    /// How long after it a copy arrives.
    pub copy_after: Option<u64>,
}

impl MessageFaults {
    /// Whether nothing happens.
    #[must_use]
    pub fn is_none(&self) -> bool {
        *self == MessageFaults::default()
    }

    /// The same, without faults that change nothing, as the message is lost anyway.
    pub(super) fn essence(self) -> Self {
        let MessageFaults { is_lost, resets, breaks, .. } = self;
        match (is_lost, resets, breaks) {
            (true, _, _) => MessageFaults { is_lost, ..MessageFaults::default() },
            (false, true, _) => MessageFaults { resets, ..MessageFaults::default() },
            (false, false, Some(_)) => MessageFaults { breaks, ..MessageFaults::default() },
            (false, false, None) => self,
        }
    }

    /// Reads what `Display` writes; None if it is malformed.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut trouble = MessageFaults::default();
        for word in text.split_whitespace() {
            let (name, numbers) = word.split_once(':').unwrap_or((word, ""));
            let time = || numbers.parse::<u64>().ok();
            match name {
                "lost" => trouble.is_lost = true,
                "reset" => trouble.resets = true,
                "break" => trouble.breaks = Some(time()?),
                "corrupt" => trouble.flip = Some(Flip::parse(numbers)?),
                "delay" => (trouble.is_delayed, trouble.late) = (true, time()?),
                "reorder" => (trouble.is_loose, trouble.late) = (true, time()?),
                "copy" => trouble.copy_after = Some(time()?),
                _ => return None,
            }
        }
        Some(trouble)
    }
}

impl fmt::Display for MessageFaults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = [
            self.is_lost.then(|| "lost".to_string()),
            self.resets.then(|| "reset".to_string()),
            self.breaks.map(|after| format!("break:{after}")),
            self.flip.map(|flip| format!("corrupt:{flip}")),
            self.is_delayed.then(|| format!("delay:{}", self.late)),
            self.is_loose.then(|| format!("reorder:{}", self.late)),
            self.copy_after.map(|after| format!("copy:{after}")),
        ];
        let words: Vec<String> = words.into_iter().flatten().collect();
        f.write_str(&words.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_reads_the_same() {
        let flip = Some(Flip { chunk: 1, byte: 20, bit: 7 });
        let table = [
            (MessageFaults::default(), ""),
            (MessageFaults { is_lost: true, ..MessageFaults::default() }, "lost"),
            (MessageFaults { resets: true, ..MessageFaults::default() }, "reset"),
            (MessageFaults { breaks: Some(7), ..MessageFaults::default() }, "break:7"),
            (
                MessageFaults { flip, copy_after: Some(9), ..MessageFaults::default() },
                "corrupt:1/20/7 copy:9",
            ),
            (
                MessageFaults {
                    is_delayed: true,
                    is_loose: true,
                    late: 5,
                    ..MessageFaults::default()
                },
                "delay:5 reorder:5",
            ),
        ];
        for (trouble, text) in table {
            assert_eq!(trouble.to_string(), text);
            assert_eq!(MessageFaults::parse(text), Some(trouble));
        }
        for wrong in ["gone", "delay", "delay:x", "corrupt:1/2", "copy:-1"] {
            assert_eq!(MessageFaults::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_message_that_is_gone_has_no_other_trouble() {
        let copied =
            MessageFaults { is_lost: true, copy_after: Some(1), ..MessageFaults::default() };
        assert_eq!(copied.essence().to_string(), "lost");
        let late = MessageFaults {
            breaks: Some(7),
            is_delayed: true,
            late: 5,
            ..MessageFaults::default()
        };
        assert_eq!(late.essence().to_string(), "break:7");
    }
}
