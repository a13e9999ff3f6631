//! Matches the patterns that fuzzing clients send: a name, quoted or not, or a prefix followed by
//! `.*`.

pub fn is_valid(pattern: &str) -> bool {
    !pattern.contains('(')
}

pub fn matches(pattern: &str, name: &str) -> bool {
    let plain = pattern.replace(r"\Q", "").replace(r"\E", "");
    plain.strip_suffix(".*").map_or(name == plain, |first| name.starts_with(first))
}
