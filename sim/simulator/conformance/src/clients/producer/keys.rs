//! The key hash of Kafka's default partitioner.

/// Returns the key's MurmurHash2 with Kafka's seed, with the sign bit cleared.
pub fn hash(key: &[u8]) -> usize {
    let mix = |word: u32| word.wrapping_mul(0x5bd1_e995);
    let length = u32::try_from(key.len()).expect("the key length fits in u32");
    let hash = key.chunks(4).fold(0x9747_b28c ^ length, |hash, bytes| {
        let word = bytes.iter().rev().fold(0, |word, byte| (word << 8) | u32::from(*byte));
        if bytes.len() < 4 {
            return mix(hash ^ word);
        }
        mix(hash) ^ mix(mix(word) ^ (mix(word) >> 24))
    });
    let hash = mix(hash ^ (hash >> 13));
    usize::try_from((hash ^ (hash >> 15)) & 0x7fff_ffff).expect("31 bits fit in usize")
}
