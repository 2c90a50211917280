//! The code of the product without its tests, and the string literals in it.

use std::fs;
use std::path::Path;

pub(super) struct SourceFile {
    /// The path below the folder `crates`.
    pub(super) path: String,
    /// The code without comments and white space. Each string literal is an empty one.
    pub(super) code: String,
    pub(super) literals: Vec<Literal>,
}

pub(super) struct Literal {
    pub(super) text: String,
    /// The end of the code before the literal.
    before: String,
}

impl Literal {
    /// Returns whether the literal is the first argument of this call, perhaps inside of `format!`.
    pub(super) fn follows(&self, call: &str) -> bool {
        let before = self.before.strip_suffix("format!(").unwrap_or(&self.before);
        before.trim_end_matches('&').ends_with(call)
    }
}

impl SourceFile {
    pub(super) fn all() -> Vec<Self> {
        let mut files = Vec::new();
        collect(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."), "", &mut files);
        files
    }

    pub(super) fn is_in(&self, paths: &[&str]) -> bool {
        paths.iter().any(|path| self.path.starts_with(path))
    }

    fn parse(path: String, source: &str) -> Self {
        let mut file = Self { path, code: String::new(), literals: Vec::new() };
        let mut rest = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
        while let Some(first) = rest.chars().next() {
            if rest.starts_with("//") {
                rest = rest.split_once('\n').map_or("", |(_, after)| after);
            } else if let Some(after) = rest.strip_prefix("'\"'").or(rest.strip_prefix("'\\\"'")) {
                rest = after;
            } else if let Some((text, after)) = split_literal(rest) {
                let start = file.code.floor_char_boundary(file.code.len().saturating_sub(30));
                file.literals.push(Literal { text, before: file.code[start..].to_owned() });
                file.code.push_str("\"\"");
                rest = after;
            } else {
                if !first.is_whitespace() {
                    file.code.push(first);
                }
                rest = &rest[first.len_utf8()..];
            }
        }
        file
    }
}

fn collect(root: &Path, folder: &str, files: &mut Vec<SourceFile>) {
    const SKIPPED: [&str; 5] = ["tests", "tests.rs", "hint_checks", "examples", "node_modules"];
    for entry in root.join(folder).read_dir().unwrap().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        if SKIPPED.contains(&name.as_str()) {
            continue;
        }
        if entry.file_type().unwrap().is_dir() {
            collect(root, &format!("{folder}{name}/"), files);
        } else if entry.path().extension().is_some_and(|extension| extension == "rs") {
            let source = fs::read_to_string(entry.path()).unwrap();
            files.push(SourceFile::parse(format!("{folder}{name}"), &source));
        }
    }
}

/// Returns the text of the string literal at the start of `code`, and the code after it.
fn split_literal(code: &str) -> Option<(String, &str)> {
    for (start, end) in [("r##\"", "\"##"), ("r#\"", "\"#"), ("r\"", "\"")] {
        if let Some(raw) = code.strip_prefix(start) {
            let (text, after) = raw.split_once(end)?;
            return Some((text.to_owned(), after));
        }
    }
    let mut characters = code.strip_prefix('"')?.chars();
    let mut text = String::new();
    loop {
        match characters.next()? {
            '"' => return Some((text, characters.as_str())),
            '\\' => match characters.next()? {
                '\n' => characters = characters.as_str().trim_start().chars(),
                'n' => text.push('\n'),
                other => text.push(other),
            },
            other => text.push(other),
        }
    }
}
