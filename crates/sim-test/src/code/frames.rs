//! Reads the files and line numbers in stack traces and log messages.

const EXTENSIONS: [&str; 10] = ["py", "go", "js", "mjs", "cjs", "ts", "rb", "cs", "rs", "php"];

#[derive(Debug, PartialEq, Eq)]
pub struct Frame {
    /// The whole path, or its end.
    pub path: String,
    pub line: u32,
}

fn leading_number(text: &str) -> Option<u32> {
    text.split(|character: char| !character.is_ascii_digit()).next()?.parse().ok()
}

/// Reads `File "app.py", line 12`.
fn of_python(line: &str) -> Option<Frame> {
    let (path, rest) = line.split_once("File \"")?.1.split_once("\", line ")?;
    path.ends_with(".py").then_some(Frame { path: path.into(), line: leading_number(rest)? })
}

/// Reads `at shop.Billing.run(Billing.java:12)`, whose package gives the directories.
fn of_jvm(line: &str) -> Option<Frame> {
    let (method, rest) = line.trim_start().strip_prefix("at ")?.split_once('(')?;
    let (file, number) = rest.split_once(':')?;
    [".java", ".kt", ".scala"].iter().find(|extension| file.ends_with(*extension))?;
    let mut parts = Vec::from_iter(method.rsplit('/').next()?.split('.'));
    parts.truncate(parts.len().checked_sub(2)?);
    parts.push(file);
    Some(Frame { path: parts.join("/"), line: leading_number(number)? })
}

/// Reads `/srv/shop/main.go:12`. A name without a directory may also be that of a library's file.
fn of_word(word: &str) -> Option<Frame> {
    let word = word.rsplit_once("file://").map_or(word, |(_, path)| path);
    let (path, number) = word.split_once(':')?;
    let is_source = EXTENSIONS.contains(&path.rsplit_once('.')?.1) && path.contains('/');
    is_source.then_some(Frame { path: path.into(), line: leading_number(number)? })
}

/// Returns the lines of a text, in which JSON may have escaped a stack trace.
pub fn unescaped(text: &str) -> String {
    text.replace("\\n", "\n").replace("\\t", " ").replace("\\\"", "\"")
}

pub fn in_text(text: &str) -> Vec<Frame> {
    let mut frames = Vec::new();
    let mut is_in_aspect = false;
    for line in unescaped(text).lines() {
        if line.contains("org.springframework.aop.") {
            // An aspect wraps many calls, so its frames do not say which has failed.
            is_in_aspect = line.contains("JoinPoint.proceed(");
        }
        if is_in_aspect {
            continue;
        } else if let Some(frame) = of_python(line).or_else(|| of_jvm(line)) {
            frames.push(frame);
        } else {
            let line = line.replace(".cs:line ", ".cs:");
            let words = line.split([' ', '"', '\'', '(', ')', '[', ']', '=', ',']);
            frames.extend(words.filter_map(of_word));
        }
    }
    frames
}
