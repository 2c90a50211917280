//! Checks documents against a JSON Schema (decision 031).
//!
//! The library `boon` decides what is valid. It has no limits, and nothing can interrupt it. So the other modules find out in
//! advance how much work it would have:
//!
//! - `shape` limits the text of a schema, which bounds its compilation.
//! - `graph` finds the subschemas that can apply to each part of a value, and `pattern` measures their regular expressions.
//! - `work` follows this graph through a value, and stops when a budget is spent.
//!
//! A schema refers only to its own parts, so no file is read and no host is contacted.

mod graph;
mod message;
mod pattern;
mod shape;
#[cfg(test)]
mod tests;
mod work;

use std::{fmt, io, panic, thread};

use boon::{CompileError, Compiler, Draft, SchemaIndex, Schemas, SchemeUrlLoader};
use serde_json::Value;

use self::graph::Graph;
use self::work::Budget;

/// The highest budget for one value. A unit is about one byte of memory, or a few nanoseconds.
pub const WORK_MAX: usize = 128 << 20;

/// The library is recursive. Without optimization, it needs more than 10 KiB of stack for each subschema that it enters. Up to this
/// depth, the stack of the caller is enough.
const SHALLOW_DEPTH_MAX: usize = 24;
const LARGE_STACK_BYTES: usize = 32 << 20;

/// The approximate memory of a compiled subschema.
const SUBSCHEMA_BYTES: usize = 1500;

/// The library needs a URL for each schema.
const URL: &str = "remex:///schema";

/// Why a value has not passed a schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The places in the value that do not match, with the reasons.
    Mismatch(String),
    /// The check would exceed its budget.
    TooMuchWork,
    /// The check would need too much of the stack.
    TooDeep,
}

/// A compiled JSON Schema.
pub struct Schema {
    compiled: Schemas,
    root: SchemaIndex,
    graph: Graph,
    describes_strings: bool,
}

impl Schema {
    /// Compiles a schema. Without `$schema`, it has the draft 2020-12.
    ///
    /// # Errors
    /// Returns the reason why the schema is invalid, or the limit that it exceeds.
    pub fn compile(document: Value) -> Result<Self, String> {
        let compiled = with_large_stack(|| Self::compile_here(document));
        compiled.map_err(|error| format!("the node cannot start a thread for it: {error}"))?
    }

    fn compile_here(document: Value) -> Result<Self, String> {
        let anchors = shape::check(&document)?;
        let graph = Graph::new(&document, &anchors)?;
        work::check_references(&graph)?;
        let accepts_all = document == true || document.as_object().is_some_and(|it| it.is_empty());
        let describes_strings = accepts_all || graph.describes_strings(Graph::ROOT);

        let mut compiler = Compiler::new();
        // The default loader reads files. This one knows no scheme.
        compiler.use_loader(Box::new(SchemeUrlLoader::new()));
        compiler.set_default_draft(Draft::V2020_12);
        // The new drafts make `format` a mere comment by default, but a user who writes it here expects a check.
        compiler.enable_format_assertions();
        compiler.add_resource(URL, document).map_err(explain)?;
        let mut compiled = Schemas::new();
        let root = compiler.compile(URL, &mut compiled).map_err(explain)?;
        Ok(Self { compiled, root, graph, describes_strings })
    }

    /// Returns whether the schema is meant for strings. A schema that has only `properties` also accepts every string, but its
    /// author does not expect one.
    pub fn describes_strings(&self) -> bool {
        self.describes_strings
    }

    /// Returns the words that the standard tells a validator to ignore. Most of them are typos.
    pub fn unknown_keywords(&self) -> impl Iterator<Item = &String> {
        self.graph.unknown_keywords.iter()
    }

    /// Returns the approximate memory of the compiled schema.
    pub fn bytes(&self) -> usize {
        self.graph.nodes.len() * SUBSCHEMA_BYTES + self.graph.pattern_bytes
    }

    /// Checks a value with a budget of at most [`WORK_MAX`].
    ///
    /// # Errors
    /// See [`Refusal`].
    pub fn check(&self, value: &Value, work_max: usize) -> Result<(), Refusal> {
        let mut budget = Budget::new(&self.graph, work_max);
        budget.visit(Graph::ROOT, value, 0)?;
        let validate = || {
            let result = self.compiled.validate(value, self.root);
            result.map_err(|error| Refusal::Mismatch(message::describe(&error)))
        };
        if budget.deepest <= SHALLOW_DEPTH_MAX {
            return validate();
        }
        with_large_stack(validate).unwrap_or(Err(Refusal::TooDeep))
    }
}

impl fmt::Debug for Schema {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Schema").finish_non_exhaustive()
    }
}

fn with_large_stack<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<T> {
    thread::scope(|scope| {
        let running =
            thread::Builder::new().stack_size(LARGE_STACK_BYTES).spawn_scoped(scope, work)?;
        Ok(running.join().unwrap_or_else(|cause| panic::resume_unwind(cause)))
    })
}

fn explain(error: CompileError) -> String {
    match error {
        CompileError::ValidationError { src, .. } => message::describe(&src),
        // `Graph::new` has refused all other references to the outside.
        CompileError::LoadUrlError { .. } => {
            "`$schema` must be the URL of draft 4, 6, 7, 2019-09 or 2020-12".to_owned()
        }
        other => message::shorten(&other.to_string()),
    }
}
