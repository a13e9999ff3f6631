//! The faults of a single message.

use std::fmt;

use super::corrupt::Flip;

/// The faults that hit one message. The default is none. Times are in nanoseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageFaults {
    pub is_lost: bool,
    pub resets: bool,
    /// The message and all later ones on its connection are lost. After this time, both ends see
    /// the connection close.
    pub breaks: Option<u64>,
    pub(super) flip: Option<Flip>,
    /// The message takes `late` longer, and later ones wait for it.
    pub is_delayed: bool,
    /// The message takes `late` longer, and later ones overtake it.
    pub is_loose: bool,
    pub late: u64,
    /// A duplicate arrives this long after the message.
    pub copy_after: Option<u64>,
}

impl MessageFaults {
    /// Returns whether the message has no fault.
    #[must_use]
    pub fn is_none(&self) -> bool {
        *self == MessageFaults::default()
    }

    /// Removes the faults that have no effect because the message is lost.
    pub(super) fn normalized(self) -> Self {
        let MessageFaults { is_lost, resets, breaks, .. } = self;
        match (is_lost, resets, breaks) {
            (true, _, _) => MessageFaults { is_lost, ..MessageFaults::default() },
            (false, true, _) => MessageFaults { resets, ..MessageFaults::default() },
            (false, false, Some(_)) => MessageFaults { breaks, ..MessageFaults::default() },
            (false, false, None) => self,
        }
    }

    /// Parses the `Display` format. Returns `None` if `text` is malformed.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut message_faults = MessageFaults::default();
        for word in text.split_whitespace() {
            let (name, numbers) = word.split_once(':').unwrap_or((word, ""));
            let time = || numbers.parse::<u64>().ok();
            match name {
                "lost" => message_faults.is_lost = true,
                "reset" => message_faults.resets = true,
                "break" => message_faults.breaks = Some(time()?),
                "corrupt" => message_faults.flip = Some(Flip::parse(numbers)?),
                "delay" => {
                    message_faults.late = time()?;
                    message_faults.is_delayed = true;
                }
                "reorder" => {
                    message_faults.late = time()?;
                    message_faults.is_loose = true;
                }
                "copy" => message_faults.copy_after = Some(time()?),
                _ => return None,
            }
        }
        Some(message_faults)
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
    fn display_and_parse_round_trip() {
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
        for (message_faults, text) in table {
            assert_eq!(message_faults.to_string(), text);
            assert_eq!(MessageFaults::parse(text), Some(message_faults));
        }
        for invalid in ["gone", "delay", "delay:x", "corrupt:1/2", "copy:-1"] {
            assert_eq!(MessageFaults::parse(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn a_lost_message_has_no_other_faults() {
        let copied =
            MessageFaults { is_lost: true, copy_after: Some(1), ..MessageFaults::default() };
        assert_eq!(copied.normalized().to_string(), "lost");
        let late = MessageFaults {
            breaks: Some(7),
            is_delayed: true,
            late: 5,
            ..MessageFaults::default()
        };
        assert_eq!(late.normalized().to_string(), "break:7");
    }
}
