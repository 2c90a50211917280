//! [`Remote`]: a cluster as the target of an import, through its HTTP API.

use remex_client::{Export, Import, Imported};
use remex_model::{Error, Key, Revision};
use remex_ops::import::{BatchLimits, BatchReport, Entry, ImportCounts, Phase, Target};

use crate::commands::transfer::{Progress, local_failure};
use crate::requester::{Requester, request_timeout};
use crate::terminal::diff::Printer;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;

/// A batch has time for several attempts, so that the import survives an election.
const ATTEMPTS_MIN: u32 = 4;

/// A cluster that receives an import.
#[derive(Debug)]
pub(super) struct Remote<'a> {
    pub(super) requester: Requester<'a>,
    pub(super) progress: Progress,
    /// Prints the differences of each batch.
    pub(super) printer: Option<Printer>,
}

/// A failure, with the error code of the node if it has one.
#[derive(Debug)]
pub(super) struct Refusal {
    code: String,
    pub(super) failure: Failure,
}

impl From<Failure> for Refusal {
    fn from(failure: Failure) -> Self {
        Self { code: String::new(), failure }
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        local_failure(error).into()
    }
}

impl From<remex_client::Error> for Refusal {
    fn from(error: remex_client::Error) -> Self {
        // A proxy can have a lower limit than the node.
        let code =
            if error.status == Some(413) { "request_too_large" } else { error.code.as_str() };
        let (code, status) = (code.to_owned(), error.status);
        let failure = match (Failure::from(error), status) {
            (failure, Some(400)) => Failure { exit: Exit::Usage, ..failure },
            (failure, _) if code == "not_found" => {
                failure.hint("upgrade the cluster, which cannot import yet")
            }
            (failure, _) => failure,
        };
        Self { code, failure }
    }
}

impl Remote<'_> {
    async fn request<'e>(
        &self,
        entries: impl IntoIterator<Item = &'e Entry>,
        phase: Phase,
    ) -> Result<Imported, Refusal> {
        let (mut lines, mut import) = (String::new(), Import::default());
        entries.into_iter().for_each(|entry| entry.encode(&mut lines));
        (import.dry_run, import.diff) = (phase == Phase::Compare, self.printer.is_some());
        let call = import.call(lines);
        let requester = &self.requester;
        requester.print_verbose(&call);
        let timeout = requester.time_left(ATTEMPTS_MIN * request_timeout());
        Ok(requester.client.send_within(&call, timeout).await?.json()?)
    }

    /// Prints the differences of a batch. Requests those that did not fit into the response.
    async fn print(&mut self, entries: &[Entry], mut imported: Imported) -> Result<(), Refusal> {
        let mut entries = Vec::from_iter(entries);
        while let Some(printer) = self.printer.as_mut().filter(|_| !imported.changes.is_empty()) {
            self.progress
                .bar
                .suspend(|| imported.changes.iter().try_for_each(|it| printer.print(it)))?;
            let rest = imported.lines.iter().skip(imported.changes.len());
            entries = rest.filter_map(|line| entries.get(line.checked_sub(1)?).copied()).collect();
            if entries.is_empty() {
                break;
            }
            imported = self.request(entries.iter().copied(), Phase::Compare).await?;
        }
        Ok(())
    }
}

impl Target for Remote<'_> {
    type Error = Refusal;

    async fn visit_keys(
        &mut self,
        prefix: &Key,
        visit: &mut (dyn FnMut(Key) -> Result<(), Error> + Send),
    ) -> Result<(), Refusal> {
        let (prefix, mut options) = (String::from_utf8_lossy(prefix.as_bytes()), Export::default());
        options.keys_only = true;
        self.requester.print_verbose(&options.call(&prefix));
        self.progress.begin("Listing", None);
        let mut export = self.requester.client.export(&prefix, &options).await?;
        while let Some(lines) = export.next().await? {
            for line in lines.split_inclusive(|byte| *byte == b'\n') {
                visit(Entry::parse_key(line)?)?;
            }
            self.progress.bar.set_position(export.count());
        }
        Ok(())
    }

    async fn send(&mut self, entries: &[Entry], phase: Phase) -> Result<BatchReport, Refusal> {
        let imported = self.request(entries, phase).await?;
        let mut counts = ImportCounts::default();
        (counts.added, counts.changed) = (imported.added, imported.changed);
        (counts.removed, counts.unchanged) = (imported.removed, imported.unchanged);
        let report = BatchReport {
            revision: Revision(imported.revision),
            is_applied: imported.applied,
            counts,
            differing: imported.lines.iter().filter_map(|line| line.checked_sub(1)).collect(),
            limits: BatchLimits { keys: imported.max_keys, bytes: imported.max_bytes },
            warnings: imported.warnings.clone(),
        };
        self.print(entries, imported).await?;
        Ok(report)
    }

    fn code(error: &Refusal) -> &str {
        &error.code
    }

    fn locate(mut error: Refusal, place: &str) -> Refusal {
        let place = output::on_a_line(place, usize::MAX);
        error.failure.message = format!("{place}: {}", error.failure.message);
        error
    }

    fn mark_partial(mut error: Refusal) -> Refusal {
        if error.failure.exit == Exit::Unavailable {
            error.failure.exit = Exit::Unknown;
        }
        error
    }

    fn progress(&mut self, phase: Phase, done: u64, total: u64) {
        if done == 0 {
            let step = if phase == Phase::Compare { "Checking" } else { "Writing" };
            self.progress.begin(step, Some(total));
        }
        self.progress.bar.set_position(done);
    }
}
