//! Reads DER, the encoding of certificates and keys.

/// One DER value: its tag, its content, and its complete encoding.
pub struct Item<'a> {
    pub tag: u8,
    pub content: &'a [u8],
    pub whole: &'a [u8],
}

/// Iterates over the values of a DER sequence, and stops at invalid input.
pub struct Items<'a>(pub &'a [u8]);

impl<'a> Iterator for Items<'a> {
    type Item = Item<'a>;

    fn next(&mut self) -> Option<Item<'a>> {
        let &tag = self.0.first()?;
        let &first = self.0.get(1)?;
        // In the long form, the first byte is the number of length bytes.
        let more = usize::from(first.saturating_sub(0x80));
        let digits = self.0.get(2..2 + more).filter(|_| more <= 4)?;
        let long = digits.iter().fold(0, |length, digit| length << 8 | usize::from(*digit));
        let length = if first < 0x80 { usize::from(first) } else { long };
        let (whole, rest) = self.0.split_at_checked(2 + more + length)?;
        self.0 = rest;
        Some(Item { tag, content: &whole[2 + more..], whole })
    }
}

/// Formats an object ID in dotted notation.
pub fn dotted(id: &[u8]) -> String {
    let mut numbers = Vec::new();
    let mut number = 0_u64;
    for byte in id {
        number = number << 7 | u64::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            numbers.push(std::mem::take(&mut number));
        }
    }
    // The first number encodes two components.
    let first = numbers.first().copied().unwrap_or_default();
    let top = (first / 40).min(2);
    let rest = numbers.iter().skip(1).map(|number| format!(".{number}"));
    format!("{top}.{}{}", first - top * 40, rest.collect::<String>())
}
