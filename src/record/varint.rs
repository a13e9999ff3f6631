//! Zigzag varints, as Kafka (and protocol buffers) write them.

use alloc::vec::Vec;

/// Appends a zigzag varint: at most 10 bytes. A 32-bit value takes the same bytes as Kafka's
/// `writeVarint`.
pub fn write(out: &mut Vec<u8>, value: i64) {
    let mut rest = zigzag(value);
    while rest >= 0x80 {
        out.push(low_byte(rest) | 0x80);
        rest >>= 7;
    }
    out.push(low_byte(rest));
}

/// Returns the number of bytes that [`write()`] produces.
#[must_use]
pub fn size(value: i64) -> usize {
    let bits = 64 - (zigzag(value) | 1).leading_zeros();
    usize::try_from(bits.div_ceil(7)).expect("at most 10")
}

/// Reads a zigzag varint at `*at` and advances past it. Returns `None` if it is truncated or too
/// long.
#[must_use]
#[inline]
pub fn read(bytes: &[u8], at: &mut usize) -> Option<i64> {
    // Fast path: most varints are one byte.
    let value = match *bytes.get(*at)? {
        byte @ ..0x80 => {
            *at += 1;
            u64::from(byte)
        }
        _ => read_groups(bytes, at)?,
    };
    Some((value >> 1).cast_signed() ^ -((value & 1).cast_signed()))
}

/// Reads groups of seven bits, the lowest first.
#[inline(never)]
fn read_groups(bytes: &[u8], at: &mut usize) -> Option<u64> {
    let mut value = 0_u64;
    for index in 0..10_u32 {
        let byte = *bytes.get(*at)?;
        *at += 1;
        if index == 9 && byte > 1 {
            return None;
        }
        value |= u64::from(byte & 0x7f) << (7 * index);
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)).cast_unsigned()
}

fn low_byte(value: u64) -> u8 {
    u8::try_from(value & 0x7f).expect("seven bits")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn small_numbers_take_one_byte() {
        for (value, bytes) in
            [(0, &[0_u8][..]), (-1, &[1]), (1, &[2]), (63, &[126]), (64, &[128, 1])]
        {
            let mut out = Vec::new();
            write(&mut out, value);
            assert_eq!(out, bytes);
        }
    }

    proptest! {
        #[test]
        fn a_number_round_trips(value: i64) {
            let mut out = Vec::new();
            write(&mut out, value);
            prop_assert_eq!(out.len(), size(value));
            let mut at = 0;
            prop_assert_eq!(read(&out, &mut at), Some(value));
            prop_assert_eq!(at, out.len());
            prop_assert_eq!(read(&out[..out.len() - 1], &mut 0), None);
        }
    }
}
