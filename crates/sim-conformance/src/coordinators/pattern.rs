//! The patterns that stray clients send: a name, quoted or not, or the beginning of one and `.*`.

pub fn is_valid(pattern: &str) -> bool {
    !pattern.contains('(')
}

pub fn matches(pattern: &str, name: &str) -> bool {
    let plain = pattern.replace(r"\Q", "").replace(r"\E", "");
    plain.strip_suffix(".*").map_or(name == plain, |first| name.starts_with(first))
}
