//! `--template`: renders a local Jinja template with the values of keys.
//!
//! Only the local file is a template. Values are data, and the template can read neither other files nor variables.

mod filters;
mod json;
mod lookup;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use minijinja::syntax::SyntaxConfig;
use minijinja::value::Rest;
use minijinja::{AutoEscape, Environment, Error, ErrorKind, UndefinedBehavior, Value};
use remex_input::text;
use remex_ops::export::FileRules;

use self::lookup::Lookup;
use super::values::Values;
use crate::commands::transfer::blocking;
use crate::terminal::exit::Failure;
use crate::terminal::output;

const ENDINGS: [&str; 5] = [".j2", ".jinja", ".jinja2", ".tmpl", ".tpl"];
const SOURCE_BYTES_MAX: u64 = 1 << 20;
const OUTPUT_BYTES_MAX: usize = 16 << 20;
/// The number of steps of one template, which bounds its time.
const FUEL: u64 = 10_000_000;

#[derive(Debug)]
pub(super) struct Template {
    path: PathBuf,
    /// The name of the generated file.
    pub(super) output: String,
    /// The names of the template itself, and of a link to it, as far as they are in the exported directory.
    pub(super) names_in_folder: Vec<String>,
}

impl Template {
    /// Checks the syntax of a template for the directory `root`.
    pub(super) fn open(path: &Path, root: &Path) -> Result<Self, Failure> {
        let source = text::read(path, SOURCE_BYTES_MAX)?;
        environment().template_from_str(&source).map_err(|error| failure(path, &error))?;
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let output = ENDINGS.iter().find_map(|ending| name.strip_suffix(ending)).unwrap_or(&name);
        FileRules::check_chosen(output.as_bytes()).map_err(|reason| {
            Failure::usage(format!("`{output}` cannot be the name of a generated file: {reason}"))
                .hint("rename the template")
        })?;
        let names_in_folder = names_below(root, path).unwrap_or_default();
        Ok(Self { path: path.to_owned(), output: output.to_owned(), names_in_folder })
    }

    /// Reads the template again, so that a follower notices a correction, and renders it.
    pub(super) async fn render(&self, values: &Arc<Values>) -> Result<Vec<u8>, Failure> {
        let source = text::read(&self.path, SOURCE_BYTES_MAX)?;
        let values = Arc::clone(values);
        let rendered = blocking(move || Ok(render(&source, &values))).await?;
        rendered.map_err(|error| failure(&self.path, &error))
    }
}

fn names_below(root: &Path, path: &Path) -> Option<Vec<String>> {
    let root = root.canonicalize().ok()?;
    let link =
        std::path::absolute(path).ok()?.parent()?.canonicalize().ok()?.join(path.file_name()?);
    let name = |path: &PathBuf| Some(path.strip_prefix(&root).ok()?.to_str()?.to_owned());
    Some([link, path.canonicalize().ok()?].iter().filter_map(name).collect())
}

fn failure(path: &Path, error: &Error) -> Failure {
    let line = error.line().map(|line| format!(", line {line}")).unwrap_or_default();
    let cause = match (error.kind(), error.detail()) {
        (ErrorKind::OutOfFuel, _) => format!("the template needs more than {FUEL} steps"),
        (ErrorKind::WriteFailure, _) => {
            format!("the result exceeds {}", output::size(OUTPUT_BYTES_MAX as u64))
        }
        (ErrorKind::InvalidOperation, Some(detail)) => detail.to_owned(),
        (kind, Some(detail)) => format!("{kind}: {detail}"),
        (kind, None) => kind.to_string(),
    };
    let failure =
        Failure::usage(format!("{}{line}: {}", path.display(), output::on_a_line(&cause, 500)));
    match error.kind() {
        ErrorKind::UndefinedError | ErrorKind::UnknownFunction | ErrorKind::SyntaxError => failure
            .hint(
                "a template uses Jinja, and reads a key without its prefix: {{ key('db/host') }}",
            ),
        _ => failure,
    }
}

fn environment<'source>() -> Environment<'source> {
    let mut environment = Environment::new();
    // A line with only a statement leaves no trace in the result.
    let syntax = SyntaxConfig::builder()
        .trim_blocks(true)
        .lstrip_blocks(true)
        .keep_trailing_newline(true)
        .build();
    environment.set_syntax(syntax.expect("the delimiters are the defaults"));
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_auto_escape_callback(|_name| AutoEscape::None);
    // Errors then name the undefined variable, also in an optimized build.
    environment.set_debug(true);
    environment.set_fuel(Some(FUEL));
    let printed_bytes = AtomicUsize::new(0);
    environment.set_formatter(move |output, _state, value| {
        // Strict mode has refused all undefined values here, except for that of `a if b` without `else`.
        if value.is_undefined() {
            return Ok(());
        }
        let text = json::to_text(value)?;
        // A macro collects its output in memory, where the limit of the result does not see it.
        if printed_bytes.fetch_add(text.len(), Ordering::Relaxed) > 4 * OUTPUT_BYTES_MAX {
            return Err(ErrorKind::WriteFailure.into());
        }
        Ok(output.write_str(&text)?)
    });
    filters::add_to(&mut environment);
    environment
}

fn render(source: &str, values: &Arc<Values>) -> Result<Vec<u8>, Error> {
    let mut environment = environment();
    let lookup = Arc::new(Lookup::new(Arc::clone(values)));
    let shared = Arc::clone(&lookup);
    environment
        .add_function("key", move |name: &str, default: Rest<Value>| shared.key(name, &default));
    environment
        .add_function("keys", move |folder: Option<&str>| lookup.keys(folder.unwrap_or_default()));
    let mut output = BoundedOutput(Vec::new());
    environment.template_from_str(source)?.render_captured_to((), &mut output)?;
    Ok(output.0)
}

struct BoundedOutput(Vec<u8>);

impl Write for BoundedOutput {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > OUTPUT_BYTES_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rendered(source: &str) -> Result<String, String> {
        let mut values = Values::new(vec!["web/".to_owned()]);
        for (name, text, json) in [
            ("debug", "false", true),
            ("motto", "{{ 7 * 7 }} it's \"$HOME\"\n", false),
            ("up/a", r#"{"port":81,"weight":1.10}"#, true),
            ("up/b", r#"{"port":82,"weight":123456789012345678901234567890}"#, true),
            ("upper", r#"{"port":83}"#, false),
        ] {
            values.by_name.insert(name.to_owned(), remex_model::Value { bytes: text.into(), json });
        }
        let output = render(source, &Arc::new(values))
            .map_err(|error| failure("t.j2".as_ref(), &error).message)?;
        Ok(String::from_utf8(output).unwrap())
    }

    #[test]
    fn values_stay_data_and_keep_their_form() {
        for (source, expected) in [
            ("{{ 'Off' | bool }} {{ key('debug') | bool }} {{ 1 | bool }}", "false false true"),
            ("{{ key('limit/*.a', 5) }} {{ keys('web/') }}", "5 {}"),
            ("{{ key('motto') }}", "{{ 7 * 7 }} it's \"$HOME\"\n"),
            ("{{ key('motto') | tojson }}", r#""{{ 7 * 7 }} it's \"$HOME\"\n""#),
            ("{{ key('motto') | shell }}", "'{{ 7 * 7 }} it'\\''s \"$HOME\"\n'"),
            ("{{ key('debug') }}{{ '!' if key('debug') }}\n", "false\n"),
            ("{{ key('up/a') }} {{ key('up/a').port + 1 }}", r#"{"port":81,"weight":1.10} 82"#),
            (
                "{{ (key('upper') | fromjson).port }} {{ key('none', 5) }} {{ key('none', none) }}",
                "83 5 null",
            ),
            (
                "{% for name, it in keys('up').items() %}\n{{ name }}={{ it.weight }}\n{% endfor %}\n",
                "a=1.10\nb=123456789012345678901234567890\n",
            ),
        ] {
            assert_eq!(rendered(source).as_deref(), Ok(expected), "{source}");
        }
    }

    #[test]
    fn missing_value_and_too_much_output_are_errors() {
        for (source, expected) in [
            ("\n{{ key('host') }}", "t.j2, line 2: the key `web/host` does not exist"),
            ("{{ key('/debug', 1) }}", "without its prefix"),
            ("{{ keys('web/up/') }}", "without its prefix"),
            ("{{ key('motto') | bool }}", "neither"),
            ("{{ keys('up/*') }}", "without its prefix"),
            ("{{ host }}", "undefined"),
            ("{{ key('up/a').host }}", "undefined"),
            ("{{ [key('up/a').host] | tojson }}", "undefined"),
            ("{{ key('up/a').host | shell }}", "undefined"),
            ("{{ keys('up').values() | map(attribute='host') | join(',') }}", "undefined"),
            (
                "{% set line = 'x' * 100000 %}{% for _ in range(200) %}{{ line }}{% endfor %}",
                "exceeds 16",
            ),
        ] {
            let error = rendered(source).expect_err(source);
            assert!(error.contains(expected), "{source}: {error}");
        }
    }
}
