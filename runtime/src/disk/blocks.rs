//! The format of append-only files: four magic bytes, of which the last is the format version, and
//! then blocks. Each block has the payload length, the payload's CRC-32C, and the payload. Reading
//! stops at the first truncated or corrupt block.

use seedlog::record::crc32c;

pub type Magic = [u8; 4];

const BLOCK_HEADER_LEN: usize = 8;

/// Converts a length to a file position.
pub fn to_u64(length: usize) -> u64 {
    u64::try_from(length).expect("a length should fit in u64")
}

pub fn encode(payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).expect("a block should be smaller than 4 GiB");
    [&length.to_be_bytes()[..], &crc32c(payload).to_be_bytes(), payload].concat()
}

/// Returns the payload of the valid blocks and the position after them. The position is 0 if the
/// magic number is missing.
pub fn decode(magic: Magic, bytes: &[u8]) -> (Vec<u8>, u64) {
    let mut payload = Vec::new();
    let Some(mut rest) = bytes.strip_prefix(&magic) else { return (payload, 0) };
    while let Some((head, behind)) = rest.split_at_checked(BLOCK_HEADER_LEN) {
        let number =
            |at: usize| u32::from_be_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
        let length = usize::try_from(number(0)).expect("u32 should fit in usize");
        let Some((block, behind)) = behind.split_at_checked(length) else { break };
        if crc32c(block) != number(4) {
            break;
        }
        payload.extend_from_slice(block);
        rest = behind;
    }
    (payload, to_u64(bytes.len() - rest.len()))
}
