//! The file `adopted-comparison`: what the swap from etcd has found when it compared the data of the members.
//!
//! Its lines are `minute MINUTE`, `confirmed INCARNATION`, `differs TEXT` and `unchecked TEXT`. Other lines are ignored.

use std::path::Path;

use remex_model::Incarnation;

use crate::disk::file_ops::read_file;

pub(crate) const COMPARISON: &str = "adopted-comparison";

/// The result of comparing each member of the other store with the creator of the cluster.
// Exhaustive: only `remex-migrate` uses it, through a hidden module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Comparison {
    /// Its time, in minutes since 1970.
    pub minute: u64,
    /// The nodes that may keep their own copy of the data, including the creator.
    pub confirmed: Vec<Incarnation>,
    /// One sentence for each member whose data was wrong.
    pub differences: Vec<String>,
    /// One sentence for each member that could not confirm all data.
    pub unchecked: Vec<String>,
}

impl Comparison {
    /// Returns `None` if the node has taken part in no comparison, or cannot read the file.
    pub(crate) fn read(folder: &Path) -> Option<Self> {
        read_file(&folder.join(COMPARISON)).ok().map(|bytes| Self::parse(&bytes))
    }

    pub(crate) fn parse(bytes: &[u8]) -> Self {
        let mut comparison = Self::default();
        for line in String::from_utf8_lossy(bytes).lines() {
            match line.split_once(' ') {
                Some(("minute", minute)) => comparison.minute = minute.parse().unwrap_or(0),
                Some(("confirmed", node)) => {
                    comparison.confirmed.extend(node.parse().map(Incarnation))
                }
                Some(("differs", text)) => comparison.differences.push(text.to_owned()),
                Some(("unchecked", text)) => comparison.unchecked.push(text.to_owned()),
                _ => {}
            }
        }
        comparison
    }

    pub(crate) fn to_text(&self) -> String {
        let mut lines = vec![format!("minute {}", self.minute)];
        lines.extend(self.confirmed.iter().map(|node| format!("confirmed {}", node.get())));
        lines.extend(self.differences.iter().map(|text| format!("differs {text}")));
        lines.extend(self.unchecked.iter().map(|text| format!("unchecked {text}")));
        lines.iter().map(|line| line.replace('\n', " ") + "\n").collect()
    }
}
