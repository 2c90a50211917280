//! Measures regular expressions. A short one such as `(a{999}){999}` can compile to a huge automaton.

use regex_automata::nfa::thompson::NFA;
use regex_automata::util::syntax;

use super::message::shorten;

/// Maximum size of the automata of one schema.
const BYTES_MAX: usize = 4 << 20;
/// Each pattern counts with at least this size, because it also gets caches.
const BYTES_MIN: usize = 16 << 10;
/// The compiler of patterns is recursive.
const NESTING_MAX: u32 = 40;

/// The patterns of one schema.
#[derive(Default)]
pub(super) struct Patterns {
    pub(super) bytes: usize,
}

impl Patterns {
    /// Adds a pattern, and returns its number of states. At worst, a search visits all of them for each byte.
    pub(super) fn add(&mut self, pattern: &str) -> Result<usize, String> {
        let mut compiler = NFA::compiler();
        compiler.syntax(syntax::Config::new().nest_limit(NESTING_MAX));
        compiler
            .configure(NFA::config().nfa_size_limit(Some(BYTES_MAX.saturating_sub(self.bytes))));
        let automaton = compiler.build(&with_ascii_classes(pattern)).map_err(|error| {
            let reason = match error.size_limit() {
                Some(_) => "needs too much memory; use fewer patterns, and `maxLength` instead of high counts",
                None => "is invalid, or has a look-around or a backreference, which are not supported",
            };
            format!("the pattern `{}` {reason}", shorten(pattern))
        })?;
        self.bytes += automaton.memory_usage().max(BYTES_MIN);
        Ok(automaton.states().len())
    }
}

/// In a schema, `\d` and `\w` match only ASCII. With all of Unicode, they would seem a hundred times as large.
fn with_ascii_classes(pattern: &str) -> String {
    let replace = |part: &str| {
        let digits = part.replace(r"\d", "[0-9]").replace(r"\D", "[^0-9]");
        digits.replace(r"\w", "[[:word:]]").replace(r"\W", "[[:^word:]]")
    };
    // The letter after an escaped backslash is no class.
    pattern.split(r"\\").map(replace).collect::<Vec<_>>().join(r"\\")
}
