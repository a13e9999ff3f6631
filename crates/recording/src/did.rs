//! What a step has done, in a few bytes an effect: enough to tell whether it is the same again.

use seedlog::machine::Effect;
use seedlog::op::Outcome;
use seedlog::record::crc32c;

use crate::form::{Form, Result, Sink, Source};

/// An effect, as a recording keeps it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Did {
    kind: u8,
    /// A sum over all that it says.
    sum: u32,
}

impl Did {
    /// The effects of a step, but for its notes: they change nothing, and another release may make
    /// others. The sums are those of a recording in that format.
    #[must_use]
    pub fn all(effects: &[Effect], format: u32) -> Vec<Did> {
        let mut said = Sink { bytes: Vec::new(), format };
        let did = effects.iter().filter_map(|effect| {
            said.bytes.clear();
            let kind = write(effect, &mut said)?;
            Some(Did { kind, sum: crc32c(&said.bytes) })
        });
        did.collect()
    }
}

impl Form for Did {
    fn write(&self, to: &mut Sink) {
        to.bytes.push(self.kind);
        self.sum.to_be_bytes().write(to);
    }
    fn read(from: &mut Source) -> Result<Self> {
        let [kind, sum @ ..]: [u8; 5] = Form::read(from)?;
        Ok(Did { kind, sum: u32::from_be_bytes(sum) })
    }
}

/// The kinds of effects, each with its number for good.
macro_rules! kinds {
    ($($number:literal $kind:ident { $($field:ident),* })*) => {
        /// Writes all that an effect says, and gives its kind; none if it is a note.
        fn write(effect: &Effect, to: &mut Sink) -> Option<u8> {
            match effect {
                $(Effect::$kind { $($field),* } => {
                    $($field.write(to);)*
                    Some($number)
                })*
                Effect::Return { call, outcome } => {
                    call.write(to);
                    // A server returns from its shutdown only.
                    (*outcome == Outcome::Done).write(to);
                    Some(RETURN)
                }
                Effect::Note(_) => None,
            }
        }

        impl Did {
            /// What kind of effect it was.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self.kind {
                    $($number => stringify!($kind),)*
                    RETURN => "Return",
                    _ => "an effect that is not known here",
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
