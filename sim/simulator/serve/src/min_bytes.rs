//! Keeps a large `fetch.min.bytes` from delaying the few, small records of a test.

use bytes::{Buf as _, Bytes};

const FETCH: i16 = 1;
const FIRST_FLEXIBLE_VERSION: i16 = 12;
const LAST_VERSION_WITH_REPLICA_ID: i16 = 14;
/// A shorter wait costs little, and stays as it is.
const MAX_WAIT_MS: i32 = 1_000;

/// Returns a Fetch request for any number of bytes, if a frame has one that would wait long for
/// more. The broker then responds as it would if the records were larger.
pub fn lowered(frame: &[u8]) -> Option<Bytes> {
    let mut rest = frame;
    rest.try_get_i16().ok().filter(|key| *key == FETCH)?;
    let version = rest.try_get_i16().ok()?;
    let _correlation_id = rest.try_get_i32().ok()?;
    let client_id_length = usize::try_from(rest.try_get_i16().ok()?).unwrap_or(0);
    rest = rest.get(client_id_length..)?;
    if version >= FIRST_FLEXIBLE_VERSION {
        rest.try_get_u8().ok().filter(|tagged_fields| *tagged_fields == 0)?;
    }
    if version <= LAST_VERSION_WITH_REPLICA_ID {
        rest.try_get_i32().ok()?;
    }
    rest.try_get_i32().ok().filter(|max_wait| *max_wait > MAX_WAIT_MS)?;
    let before = &frame[..frame.len() - rest.len()];
    rest.try_get_i32().ok().filter(|min_bytes| *min_bytes > 1)?;
    Some([before, &1_i32.to_be_bytes(), rest].concat().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fetch(start: &[u8], max_wait: i32, min_bytes: i32) -> Vec<u8> {
        [start, &max_wait.to_be_bytes(), &min_bytes.to_be_bytes(), b"rest"].concat()
    }

    #[test]
    fn only_a_long_wait_for_several_bytes_is_changed() {
        let starts: [&[u8]; 3] = [
            b"\0\x01\0\x0a\0\0\0\x07\0\x02go\xff\xff\xff\xff",
            b"\0\x01\0\x0c\0\0\0\x07\xff\xff\0\xff\xff\xff\xff",
            b"\0\x01\0\x0f\0\0\0\x07\0\x02go\0",
        ];
        for start in starts {
            assert_eq!(lowered(&fetch(start, 9_000, 10_000)).unwrap(), fetch(start, 9_000, 1));
            assert_eq!(lowered(&fetch(start, 500, 10_000)), None);
            assert_eq!(lowered(&fetch(start, 9_000, 0)), None);
            assert_eq!(lowered(start), None);
        }
    }
}
