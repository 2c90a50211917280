//! The bounds on the work for one document.

use crate::{Error, Format};

/// No format accepts a larger document.
pub const DOCUMENT_BYTES_MAX: usize = 16 << 20;

/// The libraries for YAML and TOML can hold all tokens of a document in memory, before we see its first value.
const TOKENIZED_BYTES_MAX: usize = 2 << 20;

/// Bounds every recursion in this crate.
pub(crate) const DEPTH_MAX: usize = 64;

const VALUES_MAX: usize = 200_000;

/// Counts the values of a document, including its lists and tables.
#[derive(Default)]
pub(crate) struct Budget {
    values: usize,
}

impl Budget {
    /// Admits a value that is inside of `depth` lists and tables.
    pub(crate) fn admit(&mut self, depth: usize) -> Result<(), Error> {
        check_depth(depth)?;
        self.add(1)
    }

    pub(crate) fn add(&mut self, values: usize) -> Result<(), Error> {
        self.values += values;
        if self.values > VALUES_MAX {
            return Err(too_large(&format!("{VALUES_MAX} values")));
        }
        Ok(())
    }
}

pub(crate) fn check_depth(depth: usize) -> Result<(), Error> {
    if depth > DEPTH_MAX {
        return Err(Error::new(format!("the nesting is deeper than {DEPTH_MAX} levels"))
            .or_hint("use fewer levels"));
    }
    Ok(())
}

pub(crate) fn check_size(format: Format, document: &[u8]) -> Result<(), Error> {
    let bytes_max = match format {
        Format::Yaml | Format::Toml => TOKENIZED_BYTES_MAX,
        Format::Env | Format::Json | Format::Properties => DOCUMENT_BYTES_MAX,
    };
    if document.len() > bytes_max {
        return Err(too_large(&format!("{} MiB", bytes_max >> 20)));
    }
    Ok(())
}

pub(crate) fn too_large(limit: &str) -> Error {
    Error::new(format!("the document has more than {limit}")).or_hint("divide it into smaller ones")
}
