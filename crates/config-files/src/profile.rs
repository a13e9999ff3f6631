//! Determines Spring's active profiles, and evaluates conditions on them.

pub const MAX_PROFILES: usize = 64;
pub const MAX_EXPRESSION: usize = 1000;

/// Returns the profiles, each followed by the members of its group. Later profiles take precedence.
/// It stops after more than [`MAX_PROFILES`]. Source: Spring Boot 3.5.0, `Profiles`.
pub fn expand(mut pending: Vec<String>, mut group: impl FnMut(&str) -> Vec<String>) -> Vec<String> {
    let mut active = Vec::new();
    pending.reverse();
    while let Some(profile) = pending.pop().filter(|_| active.len() <= MAX_PROFILES) {
        if !active.contains(&profile) {
            pending.extend(group(&profile).into_iter().rev());
            active.push(profile);
        }
    }
    active
}

/// Evaluates an expression such as `prod & !(eu | us)`.
pub fn evaluate(expression: &str, active: &[String]) -> bool {
    let expression = expression.trim();
    for operator in ['|', '&'] {
        let mut depth = 0;
        let at = expression.find(|c| {
            depth += i32::from(c == '(') - i32::from(c == ')');
            depth == 0 && c == operator
        });
        if let Some(at) = at {
            let left = evaluate(&expression[..at], active);
            let right = evaluate(&expression[at + 1..], active);
            return if operator == '|' { left || right } else { left && right };
        }
    }
    if let Some(negated) = expression.strip_prefix('!') {
        return !evaluate(negated, active);
    }
    match expression.strip_prefix('(').and_then(|it| it.strip_suffix(')')) {
        Some(inner) => evaluate(inner, active),
        None => active.iter().any(|it| it == expression),
    }
}
