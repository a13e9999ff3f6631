//! Effects as a recording stores them: five bytes each, enough to detect a difference on replay.

use seedlog::machine::Effect;
use seedlog::op::Outcome;
use seedlog::record::crc32c;

use crate::encoding::{Recordable, Result, Sink, Source};

/// The kind and checksum of an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordedEffect {
    kind: u8,
    /// The CRC-32C of the effect's fields.
    sum: u32,
}

impl RecordedEffect {
    /// Summarizes the effects of a step, with the checksums of the given recording format. Notes
    /// are skipped, because they do not affect behavior and can differ between releases.
    #[must_use]
    pub fn all(effects: &[Effect], format: u32) -> Vec<RecordedEffect> {
        let mut fields = Sink { bytes: Vec::new(), format };
        let recorded = effects.iter().filter_map(|effect| {
            fields.bytes.clear();
            let kind = write(effect, &mut fields)?;
            Some(RecordedEffect { kind, sum: crc32c(&fields.bytes) })
        });
        recorded.collect()
    }
}

impl Recordable for RecordedEffect {
    fn write(&self, to: &mut Sink) {
        to.bytes.push(self.kind);
        self.sum.to_be_bytes().write(to);
    }
    fn read(from: &mut Source) -> Result<Self> {
        let [kind, sum @ ..]: [u8; 5] = Recordable::read(from)?;
        Ok(RecordedEffect { kind, sum: u32::from_be_bytes(sum) })
    }
}

/// Assigns each kind of effect a number, which must never change.
macro_rules! kinds {
    ($($number:literal $kind:ident { $($field:ident),* })*) => {
        /// Writes the fields of an effect and returns its kind. Returns `None` for a note.
        fn write(effect: &Effect, to: &mut Sink) -> Option<u8> {
            match effect {
                $(Effect::$kind { $($field),* } => {
                    $($field.write(to);)*
                    Some($number)
                })*
                Effect::Return { call, outcome } => {
                    call.write(to);
                    // The only call that a server returns from is its shutdown.
                    (*outcome == Outcome::Done).write(to);
                    Some(RETURN)
                }
                Effect::Note(_) => None,
            }
        }

        impl RecordedEffect {
            /// Returns the name of the effect's kind.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self.kind {
                    $($number => stringify!($kind),)*
                    RETURN => "Return",
                    _ => "an unknown effect",
                }
            }
        }
    };
}

const RETURN: u8 = 17;

kinds! {
    0 Connect { conn, to }
    1 Close { conn }
    2 Send { conn, correlation, request }
    3 Respond { to, correlation, response }
    4 Served { to, correlation }
    5 Create { log, name }
    6 Append { log, base, batch }
    7 Flush { log, upto }
    8 Truncate { log, to }
    9 Trim { log, to }
    10 Rewrite { log, from, to, batches }
    11 Remove { log }
    12 Save { file, value }
    13 Delete { file }
    14 Load { log, from, max_bytes }
    15 Halt {}
    16 Roll { log }
}
