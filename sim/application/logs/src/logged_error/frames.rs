//! Reads the files and line numbers in stack traces and log messages.

use super::json::{self, Traces};

pub const TRACEBACK: &str = "Traceback (most recent call last)";
pub const MAX_TRACE_LINES: usize = 200;
/// A shortened stack trace keeps this many frames at each end of a run in one directory.
const RUN_END: usize = 3;
const ASPECT_PACKAGE: &str = "org.springframework.aop.";
const EXTENSIONS: [&str; 10] = ["py", "go", "js", "mjs", "cjs", "ts", "rb", "cs", "rs", "php"];

#[derive(Debug, PartialEq, Eq, Hash)]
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

/// Returns the lines of a text, in which JSON may have a stack trace as a string or as objects.
pub fn unescaped(text: &str) -> String {
    let mut lines = Vec::new();
    for line in text.lines() {
        if line.contains('\\') {
            lines.push(line.replace("\\n", "\n").replace("\\t", " ").replace("\\\"", "\""));
        } else {
            lines.push(line.into());
        }
        // Any further frame would look like the innermost one of a traceback.
        if let Some(object) = json::parse(line).filter(|_| !text.contains(TRACEBACK)) {
            lines.extend(Traces::of(&object).frames);
        }
    }
    lines.join("\n")
}

/// Returns whether a line is needed to find the place of an error.
pub fn is_in_trace(line: &str) -> bool {
    line.contains(TRACEBACK) || line.contains(ASPECT_PACKAGE) || !in_text(line).is_empty()
}

fn directory_of(line: &str) -> Option<String> {
    let frame = in_text(line).pop().filter(|_| !line.contains(ASPECT_PACKAGE))?;
    Some(frame.path.rsplit_once('/').map_or("", |(directory, _)| directory).into())
}

/// Removes the middle of each run of frames in one directory, and then that of a trace that is
/// still too long. The innermost frame of a project is at an end of its run.
pub fn shorten_trace<T>(lines: &mut Vec<T>, text_of: impl Fn(&T) -> &str) {
    if lines.len() <= 2 * RUN_END {
        return;
    }
    let directories = Vec::from_iter(lines.iter().map(|line| directory_of(text_of(line))));
    let runs = directories.chunk_by(|one, next| one.is_some() && one == next);
    let mut is_at_end = runs.flat_map(|run| {
        (0..run.len()).map(move |index| index < RUN_END || index + RUN_END >= run.len())
    });
    lines.retain(|_| is_at_end.next() == Some(true));
    if lines.len() > MAX_TRACE_LINES {
        lines.drain(MAX_TRACE_LINES * 3 / 4..lines.len() - MAX_TRACE_LINES / 4);
    }
}

pub fn in_text(text: &str) -> Vec<Frame> {
    let mut frames = Vec::new();
    let mut is_in_aspect = false;
    for line in unescaped(text).lines() {
        if line.contains(ASPECT_PACKAGE) {
            // An aspect wraps many calls, so its frames do not say which has failed.
            is_in_aspect = line.contains("JoinPoint.proceed(");
        }
        if is_in_aspect || !(line.contains(':') || line.contains("File ")) {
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
