//! Writes JUnit XML reports.

use std::fmt::Write as _;

use crate::run::Verdict;

pub struct Suite {
    pub name: String,
    pub cases: Vec<Case>,
}

pub struct Case {
    pub name: String,
    pub verdict: Verdict,
    /// Why it did not hold.
    pub message: String,
    /// The body of the failure, or the output of a case that passed.
    pub detail: String,
}

/// Escapes text for XML or HTML, and removes control characters and others that XML forbids.
pub fn escape(text: &str) -> String {
    let text = text.replace(|c: char| c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}'), "");
    text.replace('&', "&amp;").replace('<', "&lt;").replace("]]>", "]]&gt;").replace('"', "&quot;")
}

pub fn escape_lines(text: &str) -> String {
    text.split('\n').map(escape).collect::<Vec<_>>().join("\n")
}

pub fn print(suites: &[Suite]) -> String {
    let counts = |cases: Vec<&Case>| {
        let failures = cases.iter().filter(|case| case.verdict != Verdict::Held).count();
        format!("tests=\"{}\" failures=\"{failures}\"", cases.len())
    };
    let mut text = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    let all = suites.iter().flat_map(|suite| &suite.cases);
    let _ = writeln!(text, "<testsuites {}>", counts(all.collect()));
    for Suite { name, cases } in suites {
        let suite = escape(name);
        let _ = writeln!(text, "  <testsuite name=\"{suite}\" {}>", counts(cases.iter().collect()));
        for Case { name, verdict, message, detail } in cases {
            let detail = escape_lines(detail);
            let _ = write!(text, "    <testcase classname=\"{suite}\" name=\"{}\"", escape(name));
            let failure =
                format!("<failure type=\"{}\" message=\"{}\"", verdict.name(), escape(message));
            let _ = match *verdict == Verdict::Held {
                true if detail.is_empty() => writeln!(text, "/>"),
                true => writeln!(text, "><system-out>{detail}</system-out></testcase>"),
                false if detail.is_empty() => writeln!(text, ">{failure}/></testcase>"),
                false => writeln!(text, ">{failure}>\n{detail}</failure></testcase>"),
            };
        }
        text.push_str("  </testsuite>\n");
    }
    text + "</testsuites>\n"
}
