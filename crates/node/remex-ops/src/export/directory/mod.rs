//! Writes the keys of an export as files.
//!
//! 1. A [`DirectoryExport`] collects the keys, and checks their names.
//! 2. A [`DirectoryPlan`] compares them with the directory, and a [`preview()`] shows the result.
//! 3. A [`Staging`] writes all new files before it replaces the first one.
//!
//! No write follows a symbolic link below the directory, and a name begins with a dot only if the user has allowed it. So a key
//! can reach neither another directory nor the files of Git.

mod attributes;
mod collect;
mod ledger;
mod paths;
mod plan;
mod preview;
mod rules;
mod scratch;
mod staging;

pub use self::collect::{DirectoryExport, ExportedKey};
pub use self::ledger::Ledger;
pub use self::plan::{DirectoryPlan, FileChange};
pub use self::preview::preview;
pub use self::rules::{FileRules, Pruning};
pub use self::scratch::Scratch;
pub use self::staging::Staging;
