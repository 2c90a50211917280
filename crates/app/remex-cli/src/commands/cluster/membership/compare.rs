//! `remex cluster compare`: finds the survivor to recover after a permanent loss of the quorum.
//!
//! The comparison is that of Raft elections (paper §5.4.1): the higher term of the last log entry, then
//! the higher index. The winner has every committed entry that any survivor has. The index alone is not
//! enough: a leader that lost its followers may have a long log of entries that were never committed.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use remex::OpenError;
use remex::offline::{self, Survivor};
use remex_input::lookup;
use remex_input::text::{self, Cause};
use serde::{Deserialize, Serialize};

use crate::options::Globals;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

/// Maximum size of a file with reports.
const REPORTS_BYTES_MAX: u64 = 16 << 20;

/// Find the stopped node with the newest data
#[derive(Debug, Args)]
#[command(after_help = "\
Use this command before `remex cluster recover`, which keeps the data of one node only. It shows
which node to recover. The recovery of any other node loses acknowledged writes.

The nodes must be stopped. Their directories are only read. Separate directories (--log-dir and
others) are found automatically. A directory that cannot be read is listed with the reason.

If the directories are on different machines, run this on each machine with `-o json`. Then compare
the resulting files, or pass their contents on standard input (`-`).

Exit code 8 if no directory can be read, or if the directories belong to different clusters.
Output formats: table (default), json, value (only the directory to recover).

Examples:
  remex cluster compare /var/lib/remex /mnt/n2/remex /mnt/n3/remex
  remex cluster compare /var/lib/remex -o json > n1.json
  remex cluster compare n1.json n2.json n3.json")]
pub(crate) struct Compare {
    /// Data directories, or files with the JSON output of this command
    #[arg(value_name = "DIR", required = true)]
    sources: Vec<PathBuf>,
}

/// The JSON output of `remex cluster compare`. The command can also read files with this output.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Report {
    /// Name of the node to recover.
    recover: Option<String>,
    directories: Vec<Candidate>,
    unreadable: Vec<Unreadable>,
}

/// A data directory that could be recovered.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Candidate {
    directory: String,
    cluster_id: String,
    node: String,
    node_id: String,
    last_term: u64,
    last_index: u64,
    commit_index: u64,
    revision: u64,
    /// Ids of the voters. Empty if a change of the voters is in progress.
    voters: Vec<String>,
    /// Damage that makes the end of the log unreadable, if there is any.
    damage: Option<String>,
    /// Path of the JSON file that describes this data directory. `None` if the command has read the directory itself.
    #[serde(skip)]
    file: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Unreadable {
    directory: String,
    reason: String,
}

impl Compare {
    pub(crate) fn run(self, globals: &Globals) -> Result<(), Failure> {
        // Other commands print JSON if the output is a pipe. This command prints its table in that case, too.
        let option = globals.output.or(Some(Format::Table));
        let format = output::choose(option, &[Format::Table, Format::Json, Format::Value])?;
        let mut report = Report::default();
        for source in &self.sources {
            report.add(source)?;
        }
        let newest = report.newest().cloned();
        report.recover = newest.as_ref().map(|newest| newest.node.clone());
        match format {
            Format::Json => output::json(&report)?,
            Format::Value => {
                newest.iter().try_for_each(|newest| output::line(&newest.directory))?;
            }
            Format::Table | Format::Ndjson | Format::Yaml | Format::Name => {
                output::write(report.table().as_bytes())?
            }
        }
        for warning in report.warnings() {
            output::note_line(&format!("warning: {warning}"));
        }
        let Some(newest) = newest else { return Err(report.undecided()) };
        report.advice(&newest).iter().for_each(|line| globals.note(line));
        Ok(())
    }
}

impl Report {
    /// Adds a data directory, or all directories in a file with the JSON output of `remex cluster compare`.
    fn add(&mut self, source: &Path) -> Result<(), Failure> {
        let is_stdin = source == Path::new("-");
        // Any other path is read as a directory, which puts its error into the report.
        let is_file = matches!(lookup::find(source), Ok(Some(found)) if !found.is_dir());
        if !is_file && !is_stdin {
            let directory = std::path::absolute(source).unwrap_or_else(|_| source.to_owned());
            let directory = directory.display().to_string();
            match read(source) {
                Ok(survivor) => self.directories.push(Candidate::new(&survivor, directory)),
                Err(reason) => self.unreadable.push(Unreadable { directory, reason }),
            }
            return Ok(());
        }
        let name = source.display().to_string();
        let invalid = |error: &dyn std::fmt::Display| {
            Failure::usage(format!(
                "{name} is neither a data directory nor a report of remex cluster compare: {error}"
            ))
            .hint("to create a report: remex cluster compare DIR -o json > FILE")
        };
        let input = match is_stdin {
            true => text::take_text(io::stdin().lock(), REPORTS_BYTES_MAX)
                .map_err(|cause| cause.of("standard input")),
            false => text::read(source, REPORTS_BYTES_MAX),
        };
        let input = match input {
            Err(error) if matches!(error.cause(), Cause::Empty) => return Ok(()),
            input => input.map_err(|error| invalid(&error.message()))?,
        };
        // Standard input can contain the JSON output of several runs of `remex cluster compare`.
        let reports = serde_json::Deserializer::from_str(&input);
        for report in reports.into_iter::<Self>() {
            let report = report.map_err(|error| invalid(&error))?;
            let file = Some(name.clone());
            let found = report.directories.into_iter();
            self.directories.extend(found.map(|found| Candidate { file: file.clone(), ..found }));
            self.unreadable.extend(report.unreadable);
        }
        Ok(())
    }

    /// Returns the directory to recover, or `None` if the directories belong to different clusters.
    fn newest(&self) -> Option<&Candidate> {
        let newest = self.directories.iter().rev().max_by_key(|found| found.rank())?;
        let is_same = |found: &Candidate| found.cluster_id == newest.cluster_id;
        self.directories.iter().all(is_same).then_some(newest)
    }

    fn table(&self) -> String {
        let heading =
            ["NODE", "LAST TERM", "LAST ENTRY", "COMMITTED", "REVISION", "CLUSTER", "DIRECTORY"];
        let mut rows: Vec<_> = self.directories.iter().map(Candidate::row).collect();
        rows.extend(self.unreadable.iter().map(|found| {
            let mut row = vec!["-".to_owned(); heading.len() - 1];
            row.push(format!("{} (unreadable)", found.directory));
            row
        }));
        let mut text = output::table(&heading, rows);
        if let Some(newest) = self.newest() {
            let line = format!("recover {}: {}", newest.node, newest.place());
            text.push_str(&output::on_a_line(&line, usize::MAX));
            text.push('\n');
        }
        text
    }

    /// Returns the reasons why `remex cluster compare` may recommend the wrong data directory for a recovery.
    fn warnings(&self) -> Vec<String> {
        let unreadable = self.unreadable.iter();
        let mut warnings: Vec<String> = unreadable
            .map(|Unreadable { directory, reason }| {
                format!("{directory} is not compared: {reason}")
            })
            .collect();
        let mut nodes: BTreeMap<&str, Vec<&Candidate>> = BTreeMap::new();
        for found in &self.directories {
            if let Some(damage) = &found.damage {
                warnings.push(format!(
                    "{} is compared without its newest writes, which may still be readable: \
                     {damage}. Before you recover another node, run: remex cluster recover \
                     --salvage --dry-run --data-dir {}",
                    found.place(),
                    shell::quoted(&found.directory)
                ));
            }
            nodes.entry(&found.node_id).or_default().push(found);
        }
        for copies in nodes.values().filter(|copies| copies.len() > 1) {
            let places: Vec<String> = copies.iter().map(|copy| copy.place()).collect();
            let (places, node) = (places.join(" and "), &copies[0].node);
            warnings.push(format!(
                "{places} belong to the same node, {node}: only one is the original"
            ));
        }
        warnings
    }

    /// Returns the reason why `remex cluster compare` recommends no data directory.
    fn undecided(&self) -> Failure {
        if self.directories.is_empty() {
            return Failure::new(Exit::CheckFailed, "none of the directories can be read").hint(
                "add the data directories of stopped nodes; for examples, run: remex cluster \
                 compare --help",
            );
        }
        let mut clusters: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for found in &self.directories {
            clusters.entry(&found.cluster_id).or_default().push(found.place());
        }
        let clusters: Vec<String> =
            clusters.iter().map(|(id, places)| format!("{id} ({})", places.join(", "))).collect();
        let message =
            format!("the directories belong to different clusters: {}", clusters.join(", "));
        Failure::new(Exit::CheckFailed, message).hint("compare only directories of one cluster")
    }

    /// Returns instructions for the user: how to recover the cluster from the directory `newest`.
    fn advice(&self, newest: &Candidate) -> Vec<String> {
        let mut lines = Vec::new();
        let voters = newest.voters.len();
        if self.directories.len() == 1 && voters > 1 {
            lines.push(
                "Only one directory was compared. If other nodes have survived, compare them too."
                    .to_owned(),
            );
        }
        // A node with a damaged log cannot vote before the others have a quorum.
        let is_present = |voter: &&String| {
            self.directories.iter().any(|found| found.node_id == **voter && found.damage.is_none())
        };
        let present = newest.voters.iter().filter(is_present).count();
        if 2 * present > voters {
            lines.push(format!(
                "These directories belong to {present} of {voters} voters, which is a quorum. If their \
                 nodes can start, start them: no recovery is needed."
            ));
        }
        let is_equal =
            |found: &&Candidate| found.node_id != newest.node_id && found.rank() == newest.rank();
        let equal: Vec<&str> =
            self.directories.iter().filter(is_equal).map(|found| found.node.as_str()).collect();
        if !equal.is_empty() {
            lines.push(format!(
                "Nodes with the same data as {}: {}",
                newest.node,
                equal.join(", ")
            ));
        }
        let machine = if newest.file.is_some() { ", run this on its machine" } else { "" };
        let directory = shell::quoted(&newest.directory);
        let salvage = if newest.damage.is_some() { " --salvage" } else { "" };
        lines.push(format!(
            "If the quorum is lost permanently{machine}: remex cluster recover{salvage} --data-dir {directory}"
        ));
        lines
    }
}

/// Reads a data directory. The error is a text for people.
fn read(directory: &Path) -> Result<Survivor, String> {
    match offline::inspect(directory) {
        Ok(Some(survivor)) => Ok(survivor),
        Ok(None) => {
            Err("the recovery of this node was interrupted; run remex cluster recover again"
                .to_owned())
        }
        Err(error @ OpenError::Recovery(_)) => {
            Err(format!("{error}; this node may have newer writes than the others"))
        }
        Err(error) => Err(error.to_string()),
    }
}

impl Candidate {
    fn new(survivor: &Survivor, directory: String) -> Self {
        let membership = &survivor.membership;
        let voters = membership.voters().filter(|_| !membership.is_joint());
        Self {
            directory,
            cluster_id: survivor.cluster.to_string(),
            node: survivor.name.clone(),
            node_id: survivor.node.to_string(),
            last_term: survivor.last_term.get(),
            last_index: survivor.last.get(),
            commit_index: survivor.commit.get(),
            revision: survivor.revision.get(),
            voters: voters.map(|voter| voter.to_string()).collect(),
            damage: survivor.damage.clone(),
            file: None,
        }
    }

    /// Returns the sort key of the comparison. The directory with the highest key has every committed log entry that
    /// any of the directories has.
    fn rank(&self) -> (u64, u64, bool) {
        (self.last_term, self.last_index, self.damage.is_none())
    }

    fn place(&self) -> String {
        match &self.file {
            Some(file) => format!("{} ({file})", self.directory),
            None => self.directory.clone(),
        }
    }

    fn row(&self) -> Vec<String> {
        vec![
            self.node.clone(),
            self.last_term.to_string(),
            self.last_index.to_string(),
            self.commit_index.to_string(),
            self.revision.to_string(),
            self.cluster_id.clone(),
            self.place(),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn candidate(node: u64, cluster: &str, last: (u64, u64)) -> Candidate {
        Candidate {
            directory: format!("/d{node}"),
            cluster_id: cluster.to_owned(),
            node: format!("n{node}"),
            node_id: node.to_string(),
            last_term: last.0,
            last_index: last.1,
            commit_index: 3,
            revision: 4,
            voters: (1..=5).map(|voter: u64| voter.to_string()).collect(),
            damage: None,
            file: None,
        }
    }

    fn report(directories: Vec<Candidate>) -> Report {
        Report { directories, ..Report::default() }
    }

    #[test]
    fn newest_compares_last_term_before_last_index() {
        let newest = |lasts: &[(u64, u64)]| {
            let found = (1..).zip(lasts).map(|(node, last)| candidate(node, "c", *last)).collect();
            report(found).newest().unwrap().node.clone()
        };
        assert_eq!(newest(&[(1, 900), (2, 5)]), "n2");
        assert_eq!(newest(&[(2, 5), (2, 6), (1, 900)]), "n2");
        assert_eq!(newest(&[(2, 6), (2, 6)]), "n1", "the first of equal candidates wins");
    }

    #[test]
    fn report_names_different_clusters_and_copies() {
        let other = report(vec![candidate(1, "c", (1, 1)), candidate(2, "d", (2, 2))]);
        assert!(other.newest().is_none());
        let failure = other.undecided();
        assert_eq!(failure.exit, Exit::CheckFailed);
        assert!(failure.message.contains("c (/d1), d (/d2)"), "{}", failure.message);

        let mut copy = candidate(1, "c", (1, 1));
        copy.directory = "/copy".to_owned();
        let twice = report(vec![candidate(1, "c", (1, 2)), copy, candidate(2, "c", (1, 1))]);
        assert_eq!(twice.newest().unwrap().directory, "/d1");
        let warnings = twice.warnings();
        assert!(warnings.len() == 1 && warnings[0].contains("/d1 and /copy"), "{warnings:?}");
    }

    #[test]
    fn advice_quotes_directory_for_shell() {
        let mut found = candidate(1, "c", (1, 1));
        found.directory = "/mnt/old disk".to_owned();
        let report = report(vec![found]);
        let advice = report.advice(report.newest().unwrap()).join("\n");
        assert!(advice.ends_with("--data-dir '/mnt/old disk'"), "{advice}");
    }

    #[test]
    fn damaged_log_needs_a_salvage_and_does_not_count_for_the_quorum() {
        let damaged = Candidate { damage: Some("log".to_owned()), ..candidate(1, "c", (1, 2)) };
        let report = report(vec![damaged, candidate(2, "c", (1, 1)), candidate(3, "c", (1, 1))]);
        let advice = report.advice(report.newest().unwrap()).join("\n");
        assert!(advice.ends_with("--salvage --data-dir /d1"), "{advice}");
        assert!(!advice.contains("is a quorum"), "{advice}");
        assert!(report.warnings()[0].contains("--salvage --dry-run"));
    }

    #[test]
    fn advice_mentions_existing_quorum() {
        let advice = |nodes: &[u64]| {
            let report = report(nodes.iter().map(|node| candidate(*node, "c", (1, 1))).collect());
            report.advice(report.newest().unwrap()).join("\n")
        };
        assert!(advice(&[1, 2, 3]).contains("3 of 5 voters, which is a quorum"));
        assert!(!advice(&[1, 2]).contains("is a quorum"));
        assert!(!advice(&[1, 1, 1]).contains("is a quorum"));
    }
}
