//! Derives bad records from the user's inputs.

use seedlog::record::HEADER_BYTES;

use super::error::InputError;
use super::tokens::is_text_field;
use super::{Captures, Defect, Input, Inputs, RecordKind};

/// The most bytes that the first record of a batch takes besides its key, value and headers.
const RECORD_OVERHEAD: usize = 16;
const MONTH_MILLIS: i64 = 30 * 86_400_000;
const FUTURE_MILLIS: i64 = 240_000;
/// This is neither UTF-8 nor Protobuf, and lacks the magic byte of a schema registry.
const UNDECODABLE: &[u8] = b"\xff\xfe\xfd\xff";

impl Inputs {
    /// Returns a record like the input `good`, with a defect and with a token that no input has.
    pub fn bad_record(&self, good: &Input, defect: Defect) -> Result<Input, InputError> {
        let number = good.number.unwrap_or(0);
        let stream = self.stream(number);
        let mut values = self.values_without_token(number);
        if defect == Defect::OldTime {
            values.now = (values.now - MONTH_MILLIS).max(0);
            values.time = values.now;
        }
        let mut record = Input {
            kind: RecordKind::Bad(number),
            partition: good.partition.clone(),
            timestamp: good.timestamp,
            format: good.format,
            ..self.render(stream, &values, &Captures::new())?
        };
        match defect {
            Defect::Truncated => {
                record.value.iter_mut().for_each(|value| value.truncate(value.len() / 2));
            }
            Defect::Undecodable => record.value = Some(UNDECODABLE.into()),
            Defect::NoFields => record.value = Some(b"{}".into()),
            Defect::Empty => record.value = Some(Vec::new()),
            Defect::NullValue => record.value = None,
            Defect::NullKey => record.key = record.key.filter(|_| self.limits.needs_keys),
            Defect::NullHeader => record.add_header("null", None),
            Defect::OldTime => record.timestamp = Some(values.time),
            Defect::FutureTime => record.timestamp = Some(values.now + FUTURE_MILLIS),
            Defect::Large => {
                let overhead = HEADER_BYTES + RECORD_OVERHEAD;
                enlarge(&mut record, self.limits.max_batch_bytes.saturating_sub(overhead));
            }
        }
        Ok(record)
    }
}

/// Adds a field to a JSON object, letters to other text, and a header to a binary value.
fn enlarge(record: &mut Input, bytes: usize) {
    const FIELD_START: &[u8] = br#"{"padding":""#;
    const FIELD_END: &[u8] = br#"","#;
    let missing = bytes.saturating_sub(record.size());
    let Some(value) = record.value.as_mut().filter(|value| is_text_field(value)) else {
        return record.pad(bytes);
    };
    *value = match value.strip_prefix(b"{") {
        Some(fields) => {
            let length = missing.saturating_sub(FIELD_START.len() + FIELD_END.len());
            [FIELD_START, &vec![b'x'; length], FIELD_END, fields].concat()
        }
        None => [&value[..], &vec![b'x'; missing]].concat(),
    };
}
