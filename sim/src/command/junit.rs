//! Writes JUnit XML reports.

use std::fmt::Write as _;

/// One test case.
pub struct Case {
    pub name: String,
    /// The type and the message of its failure.
    pub failure: Option<(&'static str, String)>,
    /// The body of the failure, or the output of a case that passed.
    pub detail: String,
}

/// Escapes text for XML or HTML, and removes control characters and others that XML forbids.
pub fn escape(text: &str) -> String {
    let text = text.replace(|c: char| c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}'), "");
    text.replace('&', "&amp;").replace('<', "&lt;").replace("]]>", "]]&gt;").replace('"', "&quot;")
}

/// Formats named test suites.
pub fn print(suites: &[(String, Vec<Case>)]) -> String {
    let counts = |cases: Vec<&Case>| {
        let failures = cases.iter().filter(|case| case.failure.is_some()).count();
        format!("tests=\"{}\" failures=\"{failures}\"", cases.len())
    };
    let mut text = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
    let _ = writeln!(text, "<testsuites {}>", counts(suites.iter().flat_map(|it| &it.1).collect()));
    for (suite, cases) in suites {
        let suite = escape(suite);
        let _ = writeln!(text, "  <testsuite name=\"{suite}\" {}>", counts(cases.iter().collect()));
        for Case { name, failure, detail } in cases {
            let detail = detail.split('\n').map(escape).collect::<Vec<_>>().join("\n");
            let _ = write!(text, "    <testcase classname=\"{suite}\" name=\"{}\"", escape(name));
            let _ = match failure {
                None if detail.is_empty() => writeln!(text, "/>"),
                None => writeln!(text, "><system-out>{detail}</system-out></testcase>"),
                Some((kind, message)) => {
                    let start = format!("<failure type=\"{kind}\" message=\"{}\"", escape(message));
                    match detail.is_empty() {
                        true => writeln!(text, ">{start}/></testcase>"),
                        false => writeln!(text, ">{start}>\n{detail}</failure></testcase>"),
                    }
                }
            };
        }
        text.push_str("  </testsuite>\n");
    }
    text + "</testsuites>\n"
}
