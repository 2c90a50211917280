//! `cargo xtask freeze`: records what a release promises, for the tests in [`RELEASES`].
//!
//! - `api`: a use of every public item
//! - `programs`: the examples, and the programs in documents
//! - `data`: a data directory, an adopted one and each kind of snapshot, and the responses that they must give
//!
//! The tests compile the code of all releases, so `api` and `programs` omit what an earlier release has recorded.

mod api;
mod data;
mod exports;
mod programs;
mod syntax;

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};

use crate::commands::{self, root};
use crate::tidy::{RELEASES, Tree};

/// Freezes one part of a release. The input is the working tree, unless `from` names a folder with
/// rustdoc's JSON (`api`), a checkout (`programs`) or a program (`data`).
///
/// # Errors
/// Fails if the part is unknown or already frozen, or its input cannot be built or read.
pub fn run(part: &str, release: &str, from: Option<&str>) -> anyhow::Result<()> {
    let from = from.map(PathBuf::from);
    let folder = root().join(RELEASES).join(release);
    match part {
        "api" => {
            let all = api::uses(&from.map_or_else(document, Ok)?)?;
            write(&folder, "api.rs", api::omit_frozen(&all, &read_frozen("/api.rs")?))
        }
        "programs" => {
            let tree = Tree::read(&from.unwrap_or_else(root))?;
            write(&folder, "programs.rs", programs::collect(&tree, &read_frozen("/programs.rs")?))
        }
        "data" => {
            let files = data::record(&from.map_or_else(commands::build, Ok)?)?;
            files.into_iter().try_for_each(|(name, content)| write(&folder, &name, content))
        }
        _ => bail!("the part is `{part}`; it must be `api`, `programs` or `data`"),
    }
}

/// Returns one file of all frozen releases as one text.
fn read_frozen(ending: &str) -> anyhow::Result<String> {
    let tree = Tree::read(&root())?;
    let frozen = tree.files_ending(ending).filter(|(path, _)| path.starts_with(RELEASES));
    Ok(frozen.map(|(_, text)| text).collect())
}

/// Runs rustdoc, and returns the folder with its JSON.
fn document() -> anyhow::Result<PathBuf> {
    let target = root().join("target").join("freeze");
    let folder = target.display().to_string();
    // The public crates re-export items of internal crates, so rustdoc must describe all of them.
    let arguments =
        ["doc", "--locked", "--workspace", "--lib", "--no-deps", "--target-dir", &folder];
    let variables =
        [("RUSTC_BOOTSTRAP", "1"), ("RUSTDOCFLAGS", "-Zunstable-options --output-format json")];
    commands::cargo("public items", &arguments, &variables)?;
    Ok(target.join("doc"))
}

fn write(folder: &Path, name: &str, content: impl AsRef<[u8]>) -> anyhow::Result<()> {
    let path = folder.join(name);
    fs::create_dir_all(folder)
        .and_then(|()| File::create_new(&path)?.write_all(content.as_ref()))
        .with_context(|| format!("creating {}, which is never replaced", path.display()))
}
