//! [`Layers`]: keeps a deleted or mistyped prefix from reaching the application.
//!
//! Each prefix needs a key. Otherwise `--prefix defaults/ --prefix prdo/` would run production with the defaults. A prefix that
//! may be empty has a *marker*: a key without a value whose name ends with a slash, as Consul has for folders.

use crate::commands::warnings;
use crate::options::Globals;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::shell;

/// What a read has found under one prefix.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Layer {
    /// Number of keys, without markers.
    pub(crate) keys: usize,
    pub(crate) has_marker: bool,
}

impl Layer {
    fn is_missing(self) -> bool {
        self.keys == 0 && !self.has_marker
    }
}

/// Refuses the prefix `''`, which usually comes from a shell variable that is not set.
pub(crate) fn refuse_blank(prefixes: &[String]) -> Result<(), Failure> {
    if prefixes.iter().any(String::is_empty) {
        let message = "the prefix is empty, so it would select the keys of all applications";
        return Err(Failure::usage(message).hint("name a prefix, such as --prefix prod/"));
    }
    Ok(())
}

/// The layers of the last accepted read.
#[derive(Debug, Default)]
pub(crate) struct Layers(Vec<Layer>);

impl Layers {
    /// Checks what a read has found under these prefixes.
    pub(crate) fn accept(
        &mut self,
        prefixes: &[String],
        found: Vec<Layer>,
        globals: &Globals,
    ) -> Result<(), Failure> {
        if found.iter().all(|layer| layer.keys == 0) {
            let hint = format!("check the prefix: {}", globals.suggest("tree -L 2"));
            return Err(no_key(&prefixes.join("` or `")).hint(hint));
        }
        for (position, (prefix, layer)) in prefixes.iter().zip(&found).enumerate() {
            if !layer.is_missing() {
                continue;
            }
            let marker = if prefix.ends_with('/') { prefix.clone() } else { format!("{prefix}/") };
            let mark = globals.suggest(&format!("put {} ''", shell::quoted(&marker)));
            // Deleting the last override is an ordinary change, unlike deleting a whole prefix.
            let before = self.0.get(position).filter(|before| position > 0 && before.keys <= 1);
            match before {
                Some(before) if before.is_missing() => {}
                Some(_) => warnings::print(&[format!(
                    "`{prefix}` has lost its last key; so that the next start accepts this: {mark}"
                )]),
                None => {
                    return Err(no_key(prefix)
                        .hint(format!("check the prefix; if it is meant to be empty: {mark}")));
                }
            }
        }
        self.0 = found;
        Ok(())
    }
}

fn no_key(prefix: &str) -> Failure {
    Failure::new(Exit::NotFound, format!("no key starts with `{prefix}`"))
}
