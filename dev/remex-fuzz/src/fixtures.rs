//! Reads the files of other tests, from which the targets make their seeds.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

const RELEASES: &str = "app/remex-cli/tests/releases";

/// The commit of release 0.5, whose fixtures also have the files of a real etcd.
const RELEASE: &str = "3974b372";

/// Logs are allocated in advance, and those of the fixtures have only zeros after this offset.
const USED_BYTES_MAX: usize = 1 << 20;

/// Returns a path in the folder `crates`.
pub(crate) fn in_crates(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../crates").join(path)
}

/// Reads a file of each release that has it.
pub(crate) fn read_of_all_releases(name: &str) -> Result<Vec<Vec<u8>>> {
    let mut files = Vec::new();
    for release in fs::read_dir(in_crates(RELEASES))? {
        let path = release?.path().join(name);
        if path.exists() {
            files.push(fs::read(path)?);
        }
    }
    Ok(files)
}

/// Reads a file from a directory that `cargo xtask freeze` has dumped.
pub(crate) fn read_dumped(dump: &str, path: &str) -> Result<Vec<u8>> {
    let text = fs::read_to_string(in_crates(RELEASES).join(RELEASE).join(dump))?;
    let (_, rest) = text.split_once(&format!("file {path} ")).context("the dump lacks the file")?;
    let mut lines = rest.lines();
    let length: usize = lines.next().context("the file has no length")?.parse()?;
    let mut file = vec![0; length.min(USED_BYTES_MAX)];
    for (offset, hex) in lines.map_while(|line| line.strip_prefix("at ")?.split_once(' ')) {
        let offset: usize = offset.parse()?;
        for at in 0..hex.len() / 2 {
            file[offset + at] = u8::from_str_radix(&hex[2 * at..][..2], 16)?;
        }
    }
    Ok(file)
}
