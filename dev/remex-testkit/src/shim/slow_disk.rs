//! A disk that is slow, or that hangs.

use std::fs::{self, File};
use std::path::PathBuf;
use std::time::Duration;

use super::Shim;
use crate::cluster::Node;

/// The disk of one node. Its syncs have an additional duration, and a test can let the disk hang.
#[derive(Debug)]
pub struct SlowDisk {
    /// While this file exists, the disk hangs.
    hang: PathBuf,
}

impl SlowDisk {
    /// Changes the disk of a node from the next start on. Each sync takes `sync` longer.
    pub fn attach(shim: &Shim, node: &mut Node, sync: Duration) -> Self {
        Self::attach_to(shim, node, sync, "")
    }

    /// Like [`Self::attach`], but only for files whose path contains the text `only`.
    pub fn attach_to(shim: &Shim, node: &mut Node, sync: Duration, only: &str) -> Self {
        let hang = node.data_directory().with_extension("hang");
        let mut variables = shim.load(node.data_directory()).to_vec();
        variables.push(("RIG_SYNC_US".to_owned(), sync.as_micros().to_string()));
        variables.push(("RIG_ONLY".to_owned(), only.to_owned()));
        variables.push(("RIG_HANG".to_owned(), hang.display().to_string()));
        node.set_variables(variables);
        Self { hang }
    }

    /// Lets all calls that change files wait.
    ///
    /// # Panics
    /// Panics if the directory of the cluster is not writable.
    pub fn hang(&self) {
        File::create(&self.hang).expect("the directory of the cluster is writable");
    }

    /// Lets the waiting calls continue.
    ///
    /// # Panics
    /// Panics if the disk does not hang.
    pub fn resume(&self) {
        fs::remove_file(&self.hang).expect("the disk hangs");
    }
}
