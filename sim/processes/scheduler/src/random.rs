//! Random numbers that are functions of a key, so that one draw never changes another.

/// Derives a new key. It is the finalizer of SplitMix64.
pub const fn derive(key: u64, label: u64) -> u64 {
    let mut value = key.wrapping_add(label.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    value = (value ^ value >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ value >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ value >> 31
}

/// The numbers for one purpose.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stream {
    key: u64,
    drawn: u64,
}

impl Stream {
    pub const fn new(key: u64) -> Stream {
        Stream { key, drawn: 0 }
    }

    pub const fn draw(&mut self) -> u64 {
        self.drawn += 1;
        derive(self.key, self.drawn)
    }

    /// Returns a number from 0 to `bound - 1`.
    pub const fn below(&mut self, bound: i64) -> i64 {
        (self.draw() % bound.cast_unsigned()).cast_signed()
    }

    pub fn bytes(&mut self, count: usize) -> Vec<u8> {
        std::iter::repeat_with(|| self.draw().to_le_bytes()).flatten().take(count).collect()
    }
}
