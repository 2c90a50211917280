//! [`Source`]: reads the keys of an export from the cluster.

use remex_client::{Export as ExportOptions, ExportStream, Moment};
use remex_ops::export::ExportedKey;
use remex_ops::import::Entry;
use remex_ops::side_effects::{SideEffects, ends_within_name, is_marker};

use super::arguments::Export;
use crate::commands::data::follow::layers::{Layer, Layers};
use crate::commands::data::follow::order::ReadOrder;
use crate::commands::transfer::{Progress, local_failure};
use crate::commands::{selection, warnings};
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};

#[derive(Debug)]
pub(super) struct Source<'a> {
    options: &'a Export,
    progress: Progress,
    layers: Layers,
}

/// What one read of all prefixes has found.
struct Reading {
    revision: u64,
    layers: Vec<Layer>,
}

impl<'a> Source<'a> {
    pub(super) fn new(options: &'a Export, progress: Progress) -> Self {
        Self { options, progress, layers: Layers::default() }
    }

    /// Passes the keys of all prefixes to `add`, each with the position of its prefix. Each attempt fills a new collection
    /// from `begin`. Returns the complete one, and the revision of its keys.
    pub(super) async fn read<C>(
        &mut self,
        requester: &Requester<'_>,
        begin: impl Fn() -> C,
        add: impl Fn(&mut C, usize, &ExportedKey) -> Result<(), Failure>,
    ) -> Result<(C, u64), Failure> {
        let mut order = ReadOrder::default();
        let (collection, reading) = loop {
            let mut collection = begin();
            let collect = |position, key: &ExportedKey| add(&mut collection, position, key);
            match self.read_prefixes(requester, &mut order, collect).await {
                Ok(reading) => break (collection, reading),
                Err(failure) => order.prepare_retry(failure)?,
            }
        };
        if self.options.is_delivery() {
            self.layers.accept(&self.options.prefixes(), reading.layers, requester.globals)?;
        }
        Ok((collection, reading.revision))
    }

    async fn read_prefixes(
        &self,
        requester: &Requester<'_>,
        order: &mut ReadOrder,
        mut add: impl FnMut(usize, &ExportedKey) -> Result<(), Failure>,
    ) -> Result<Reading, Failure> {
        let is_delivery = self.options.is_delivery();
        let prefixes = self.options.prefixes();
        let mut revision = None;
        let mut layers = vec![Layer::default(); prefixes.len()];
        for position in order.positions(prefixes.len()) {
            let prefix = &prefixes[position];
            let layer = &mut layers[position];
            let add_lines = |lines: &[u8]| {
                for line in lines.split_inclusive(|byte| *byte == b'\n') {
                    let exported = ExportedKey::parse(line).map_err(local_failure)?;
                    if is_delivery && is_marker(exported.key.as_bytes(), &exported.value.bytes) {
                        layer.has_marker = true;
                    } else {
                        layer.keys += usize::from(!exported.is_lock());
                        add(position, &exported)?;
                    }
                }
                Ok(())
            };
            let at = revision.map(Moment::Revision).or(self.options.at);
            revision = Some(self.receive(requester, prefix, at, add_lines).await?.revision);
        }
        Ok(Reading { revision: revision.expect("an export has at least one prefix"), layers })
    }

    /// Passes all lines of one prefix to `write`, and returns the ended stream.
    pub(super) async fn receive(
        &self,
        requester: &Requester<'_>,
        prefix: &str,
        at: Option<Moment>,
        mut write: impl FnMut(&[u8]) -> Result<(), Failure>,
    ) -> Result<ExportStream, Failure> {
        let globals = requester.globals;
        let mut options = ExportOptions::default();
        options.at = at;
        options.consistency = globals.consistency;
        requester.print_verbose(&options.call(prefix));
        let mut export = requester.client.export(prefix, &options).await?;
        self.progress.begin("Reading", None);
        let mut effects = SideEffects::default();
        loop {
            let lines = tokio::select! {
                biased;
                () = requester.timed_out() => {
                    return Err(Failure::new(Exit::Unavailable, "the export is incomplete, because --timeout has passed")
                        .hint("raise or omit --timeout"));
                }
                lines = export.next() => lines?,
            };
            let Some(lines) = lines else { break };
            write(&lines)?;
            // Parsing would slow down the export of a folder, which has no siblings.
            if ends_within_name(prefix.as_bytes()) {
                for line in lines.split_inclusive(|byte| *byte == b'\n') {
                    let key = Entry::parse_key(line).map_err(local_failure)?;
                    effects.check_sibling(prefix.as_bytes(), &key);
                }
            }
            self.progress.bar.set_position(export.count());
        }
        self.progress.clear();
        warnings::print(&effects.warnings());
        if export.count() == 0 {
            selection::note_wildcard(prefix, "export", globals);
        }
        Ok(export)
    }
}
