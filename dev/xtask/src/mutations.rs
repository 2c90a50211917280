//! Measures how well the simulator tests the replica: deletes random statements, one at a time, and
//! runs the simulator until it reports a violation.
//!
//! One build serves all deletions. It puts a condition around each statement, and an environment
//! variable disables one statement. The sources are changed in a worktree below `target`, not in
//! the working tree.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};

use crate::tidy::Tree;

/// Source code in which statements are deleted, to test whether the simulator notices.
const SOURCES: [&str; 2] = ["crates/core/remex-consensus/src", "crates/core/remex-replica/src"];

/// Statements with one of these texts are not deleted, because they do not affect the behavior of a
/// node.
const WITHOUT_EFFECT: [&str; 5] = ["tracing::", "debug_assert", "shrink_to", "reserve(", "assert"];

/// A statement that can be deleted without other code on its lines.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Statement {
    path: String,
    /// Number of the line on which the statement begins, counted from 1.
    line: usize,
    lines: usize,
    text: String,
}

/// Source code that is added to each crate in [`SOURCES`]. Its function returns false for the
/// statement that is deleted in this run.
const GUARD: &str = "
pub(crate) fn runs(number: usize) -> bool {
    static DELETED: std::sync::OnceLock<Option<usize>> = std::sync::OnceLock::new();
    let read = || std::env::var(\"REMEX_DELETED\").ok().and_then(|number| number.parse().ok());
    *DELETED.get_or_init(read) != Some(number)
}
";

/// Memory limit of the simulator in KiB. A deleted statement can cause endless allocation.
const MEMORY_KIB: u32 = 6 << 20;

/// Time limit for one run of the simulator. A normal run of 2,000 seeds takes about a minute.
const RUN_SECONDS_MAX: u32 = 600;

/// Deletes `count` random statements in the worktree `copy`, one at a time, and runs `seeds` seeds
/// for each.
///
/// # Errors
/// Fails if the source files in `copy` cannot be changed, or if the simulator fails before any
/// statement is deleted.
pub fn run(copy: &Path, target: &Path, count: usize, seeds: usize) -> anyhow::Result<()> {
    let tree = Tree::read(copy)?;
    let is_source = |path: &str| {
        SOURCES.iter().any(|folder| path.starts_with(folder)) && !path.contains("/tests")
    };
    let sources = tree.files_ending(".rs").filter(|(path, _)| is_source(path));
    let mut statements: Vec<_> =
        sources.flat_map(|(path, source)| statements_in(path, source)).collect();
    // The fixed seed makes every run delete the same random statements of the source code.
    fastrand::Rng::with_seed(1).shuffle(&mut statements);
    let skipped = build(copy, target, &statements)?;
    let program = target.join("debug/remex-sim");
    ensure!(!finds_violation(&program, usize::MAX, 50)?, "the unchanged simulator fails");
    let deletable = (0..statements.len()).filter(|number| !skipped.contains(number));
    let (mut found, mut missed) = (0, Vec::new());
    for number in deletable.take(count) {
        let is_found = finds_violation(&program, number, seeds)?;
        let Statement { path, line, text, .. } = &statements[number];
        let statement = format!("{path}:{line}: {text}");
        let result = if is_found { "Found" } else { "Missed" };
        println(&format!("{:>3} {result} {statement}", found + missed.len() + 1));
        if is_found {
            found += 1;
        } else {
            missed.push(statement);
        }
    }
    println(&format!("\n{found} of {} were found; missed:", found + missed.len()));
    missed.iter().for_each(|missed| println(missed));
    Ok(())
}

#[expect(clippy::print_stdout, reason = "the report of this verb")]
fn println(line: &str) {
    println!("{line}");
}

/// Builds the simulator with a condition around each statement. Returns the numbers of the
/// statements that do not compile with a condition, so that they cannot be deleted.
fn build(copy: &Path, target: &Path, statements: &[Statement]) -> anyhow::Result<BTreeSet<usize>> {
    let mut skipped = BTreeSet::new();
    loop {
        guard(copy, statements, &skipped)?;
        let mut cargo = Command::new("cargo");
        cargo.args(["build", "--locked", "--package", "remex-sim", "--message-format", "short"]);
        cargo.current_dir(copy).env("CARGO_TARGET_DIR", target);
        let output = cargo.output().context("cannot run cargo")?;
        if output.status.success() {
            return Ok(skipped);
        }
        let errors = String::from_utf8_lossy(&output.stderr);
        let before = skipped.len();
        skipped.extend(
            (0..statements.len())
                .filter(|&number| errors.lines().any(|error| statements[number].contains(error))),
        );
        ensure!(skipped.len() > before, "the simulator does not build:\n{errors}");
    }
}

/// Puts a condition around each statement, so that it can be turned off. Leaves out the statements
/// in `skipped`.
fn guard(copy: &Path, statements: &[Statement], skipped: &BTreeSet<usize>) -> anyhow::Result<()> {
    let mut git = Command::new("git");
    git.args(["checkout", "--quiet", "--"]).args(SOURCES).current_dir(copy);
    ensure!(git.status().context("cannot run git")?.success(), "git cannot restore the sources");
    for (number, statement) in statements.iter().enumerate() {
        if !skipped.contains(&number) {
            let path = copy.join(&statement.path);
            fs::write(&path, guarded(&fs::read_to_string(&path)?, number, statement))?;
        }
    }
    for folder in SOURCES {
        let root = copy.join(folder).join("lib.rs");
        fs::write(&root, fs::read_to_string(&root)? + GUARD)?;
    }
    Ok(())
}

/// Runs the simulator without one statement. Returns whether a seed reports a violation, or the run
/// does not end.
fn finds_violation(program: &Path, number: usize, seeds: usize) -> anyhow::Result<bool> {
    let limited =
        format!("ulimit -v {MEMORY_KIB}; exec timeout {RUN_SECONDS_MAX} \"$0\" --seeds {seeds}");
    let mut simulator = Command::new("sh");
    simulator.arg("-c").arg(limited).arg(program).env("REMEX_DELETED", number.to_string());
    simulator.stdout(Stdio::null()).stderr(Stdio::null());
    Ok(!simulator.status().context("cannot run the simulator")?.success())
}

/// Returns the statements of a source file that can be deleted. These cannot: declarations,
/// `return`, `break`, `continue`, and code after `has_bug`, which only simulates a bug.
fn statements_in(path: &str, source: &str) -> Vec<Statement> {
    let source = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or(source);
    let lines: Vec<&str> = source.lines().collect();
    let mut statements = Vec::new();
    let mut at = 0;
    while at < lines.len() {
        let (text, indent) = (lines[at].trim_start(), indent(lines[at]));
        let declares =
            ["let ", "use ", "pub ", "const ", "static ", "type ", "mod ", "return", "break"];
        let begins = indent >= 8
            && text.starts_with(|sign: char| sign.is_alphabetic() || sign == '*')
            && !declares.iter().any(|word| text.starts_with(word))
            && !text.starts_with("continue")
            && (at == 0 || !lines[at - 1].contains("has_bug("));
        // A statement ends on its first line, or on the line that closes its last bracket.
        let closes = |line: &str| line.trim_start().starts_with(['}', ')', ']', '.']);
        let own = (at..lines.len()).take_while(|&line| {
            line == at || self::indent(lines[line]) > indent || closes(lines[line])
        });
        let end = own.into_iter().find(|&end| {
            lines[end].ends_with(';')
                && (end == at || closes(lines[end]) && self::indent(lines[end]) <= indent + 4)
        });
        let whole = end.map(|end| lines[at..=end].join("\n"));
        match whole.filter(|whole| begins && is_statement(whole)) {
            Some(whole) => {
                let count = whole.lines().count();
                let text = whole.split_whitespace().collect::<Vec<_>>().join(" ");
                let (path, line) = (path.to_owned(), at + 1);
                statements.push(Statement { path, line, lines: count, text });
                at += count;
            }
            None => at += 1,
        }
    }
    statements
}

fn indent(line: &str) -> usize {
    match line.trim_start() {
        "" => usize::MAX,
        text => line.len() - text.len(),
    }
}

/// Whether the text is one complete statement that can affect the behavior of a node.
fn is_statement(text: &str) -> bool {
    let count = |sign: char| text.matches(sign).count();
    let is_balanced =
        [('(', ')'), ('{', '}'), ('[', ']')].iter().all(|&(a, b)| count(a) == count(b));
    is_balanced && !WITHOUT_EFFECT.iter().any(|word| text.contains(word))
}

impl Statement {
    /// Whether a compiler message in the short form `path:line:column: …` refers to this statement.
    fn contains(&self, message: &str) -> bool {
        let line = message.strip_prefix(&self.path).and_then(|rest| rest.split(':').nth(1));
        let line = line.and_then(|line| line.parse::<usize>().ok());
        line.is_some_and(|line| (self.line..self.line + self.lines).contains(&line))
    }
}

/// Puts a condition around a statement, so that it can be turned off. All lines keep their numbers.
fn guarded(source: &str, number: usize, statement: &Statement) -> String {
    let mut lines: Vec<String> = source.lines().map(str::to_owned).collect();
    let first = &mut lines[statement.line - 1];
    *first = format!("if crate::runs({number}) {{ {first}");
    lines[statement.line + statement.lines - 2].push_str(" }");
    lines.join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str = "\
fn f(&mut self) {
    for one in all {
        let kept = 1;
        self.count += 1;
        self.send(
            one,
        );
        if done {
            self.last = 5;
            return;
        }
        self.notes.clear();
        tracing::info!(\"nothing\");
        if host.has_bug(Bug::Planted) {
            self.notes.push(1);
        }
    }
}
#[cfg(test)]
mod tests {
        self.test = 1;
}
";

    #[test]
    fn whole_statements_are_deleted() {
        let statements = statements_in("a.rs", SOURCE);
        let texts: Vec<&str> = statements.iter().map(|it| it.text.as_str()).collect();
        assert_eq!(
            texts,
            ["self.count += 1;", "self.send( one, );", "self.last = 5;", "self.notes.clear();"]
        );
        let changed = guarded(SOURCE, 7, &statements[1]);
        let kept = |line: usize| changed.lines().nth(line - 1) == SOURCE.lines().nth(line - 1);
        assert!(changed.contains("if crate::runs(7) {         self.send(\n"), "{changed}");
        assert!(changed.contains("        ); }\n        if done {"), "{changed}");
        assert!((1..=21).all(|line| kept(line) || [5, 7].contains(&line)), "{changed}");
        assert!(statements[1].contains("a.rs:6:13: error[E0282]: type annotations needed"));
        assert!(!statements[1].contains("a.rs:8:13: error[E0282]: type annotations needed"));
    }
}
