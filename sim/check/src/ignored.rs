//! The patterns of `--ignore-key`.

use seedlog_cluster::scenario::catalog::Section;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_cluster::scenario::deployment::Unread;

/// The most keys that a suggestion lists before it uses patterns.
const MAX_KEYS: usize = 2;

/// Returns whether the user has accepted a key. A decisive key needs its exact name.
pub fn is_ignored(patterns: &[String], unread: &Unread) -> bool {
    patterns.iter().any(|pattern| {
        let mut keys = [&unread.key, &unread.warning.key].into_iter().filter(|key| !key.is_empty());
        keys.any(|key| key == pattern || matches(pattern, key) && is_ordinary(unread))
    })
}

/// Returns whether a key names one setting, which is not decisive.
pub fn is_ordinary(unread: &Unread) -> bool {
    // A short name, such as `command` or `init.sh`, may stand for text that has any setting.
    let is_syntax = unread.affects(ClaimKind::Lost)
        && words(&unread.key).count() < 3
        && !unread.key.starts_with("kafka.")
        && Section::ALL.iter().all(|section| section.class(None, &unread.key).is_none());
    !unread.is_decisive() && !is_syntax && unread.key != unread.warning.place
}

/// Returns whether a pattern matches a key or one of its parents. `*` stands for any text.
fn matches(pattern: &str, key: &str) -> bool {
    let parents = key.match_indices(['.', ':']).map(|(end, _)| &key[..end]);
    parents.chain([key]).any(|name| matches_whole(pattern, name))
}

fn matches_whole(pattern: &str, name: &str) -> bool {
    let Some((start, last)) = pattern.rsplit_once('*') else { return pattern == name };
    let mut parts = start.split('*');
    let rest = name.strip_prefix(parts.next().unwrap_or_default());
    let rest =
        rest.and_then(|rest| parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)));
    rest.is_some_and(|rest| rest.ends_with(last))
}

/// Returns a value of `--ignore-key` that covers some sorted keys.
pub fn covering(keys: &[&str]) -> String {
    let groups = keys.chunk_by(|one, other| words(one).next() == words(other).next());
    groups.map(common_pattern).collect::<Vec<_>>().join(",")
}

fn words(key: &str) -> impl Iterator<Item = &str> {
    key.split_inclusive(['.', ':', '_'])
}

fn common_pattern(keys: &[&str]) -> String {
    if keys.len() <= MAX_KEYS {
        return keys.join(",");
    }
    let pairs = words(keys[0]).zip(words(keys[keys.len() - 1]));
    pairs.map_while(|(one, other)| (one == other).then_some(one)).chain(["*"]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_has_wildcards_or_names_a_parent() {
        for pattern in ["*", "shop.*", "shop.kafka", "*.poll", "s*kafka*l", "shop.*.mail"] {
            assert!(matches(pattern, "shop.kafka.mail.poll"), "{pattern}");
        }
        for pattern in ["", "sho", "kafka.*", "*.pol", "shop.kafka.mail.poll*l"] {
            assert!(!matches(pattern, "shop.kafka.mail.poll"), "{pattern}");
        }
    }

    #[test]
    fn one_suggestion_covers_all_keys() {
        assert_eq!(covering(&["a.b.c", "a.b.d", "a.b.e.f", "x.y", "x.z"]), "a.b.*,x.y,x.z");
    }
}
