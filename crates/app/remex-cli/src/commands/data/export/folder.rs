//! [`Folder`]: delivers keys to a directory, once or in each pass of `--follow`.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use remex_model::{Error, Key};
use remex_ops::export::{
    DirectoryExport, DirectoryPlan, ExportedKey, FileChange, FileRules, Ledger, Pruning, Staging,
    preview,
};

use super::arguments::{Export, Join};
use super::source::Source;
use super::template::Template;
use super::values::Values;
use super::{hook, summary};
use crate::commands::data::follow::{self, Receiver};
use crate::commands::transfer::{Progress, blocking, confirm_prune, counted, local_failure};
use crate::commands::warnings;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

#[derive(Debug)]
pub(super) struct Folder<'a> {
    options: &'a Export,
    globals: &'a Globals,
    root: &'a Path,
    ledger: Ledger,
    source: Source<'a>,
    templates: Vec<Template>,
    progress: Progress,
    format: Format,
    has_delivered: bool,
}

/// The keys of one read: as files, and as the input of documents and templates.
struct Collected {
    files: DirectoryExport,
    values: Values,
}

impl<'a> Folder<'a> {
    pub(super) fn new(
        options: &'a Export,
        root: &'a Path,
        globals: &'a Globals,
    ) -> Result<Self, Failure> {
        let format =
            output::choose(globals.output.or(Some(Format::Table)), &[Format::Table, Format::Json])?;
        let templates: Vec<_> = options
            .template
            .iter()
            .map(|path| Template::open(path, root))
            .collect::<Result<_, _>>()?;
        let mut taken: BTreeSet<&String> =
            templates.iter().flat_map(|template| &template.names_in_folder).collect();
        let document = options.join.iter().flat_map(|join| &join.file);
        for name in templates.iter().map(|template| &template.output).chain(document) {
            if !taken.insert(name) {
                let message = format!(
                    "the generated file {name} would replace a template or another generated file"
                );
                return Err(Failure::usage(message)
                    .hint("give each template its own name that ends with .j2"));
            }
        }
        let progress = if options.follow { Progress::hidden() } else { Progress::new(globals) };
        let source = Source::new(options, progress.clone());
        Ok(Self {
            options,
            globals,
            root,
            ledger: Ledger::new(root),
            source,
            templates,
            progress,
            format,
            has_delivered: false,
        })
    }

    /// Locks the directory for a follower, and finishes the work of a killed one without waiting for the cluster.
    pub(super) fn take_over(&mut self) -> Result<(), Failure> {
        self.keep_lock()?;
        // The first pass repairs what remains.
        if let Err(error) = self.ledger.recover() {
            follow::show(&local_failure(error), self.globals);
        }
        Ok(())
    }

    /// Makes sure that a follower has the lock, although its directory may have been deleted or replaced.
    fn keep_lock(&mut self) -> Result<(), Failure> {
        if self.options.follow {
            self.ledger.lock().map_err(local_failure)?;
        }
        Ok(())
    }

    /// Refuses a plan for a directory that was replaced during the read or the check. It would lack the unchanged files.
    fn refuse_replaced(&self) -> Result<(), Failure> {
        if self.options.follow && !self.ledger.is_locked().map_err(local_failure)? {
            let message =
                format!("{} was removed or replaced during the delivery", self.root.display());
            return Err(Failure::new(Exit::Failure, message));
        }
        Ok(())
    }

    fn rules(&self) -> Result<FileRules, Error> {
        let options = self.options;
        let templates = self.templates.iter().flat_map(|template| &template.names_in_folder);
        Ok(FileRules {
            hidden: options.hidden.iter().map(|name| name.as_str().into()).collect(),
            templates: templates.map(|name| name.as_str().into()).collect(),
            delivered: if options.follow { self.ledger.delivered()? } else { BTreeSet::new() },
            pruning: match (options.prune, options.is_delivery()) {
                (true, _) => Pruning::All,
                (false, true) => Pruning::Delivered,
                (false, false) => Pruning::None,
            },
        })
    }

    /// Returns all files, and their revision.
    async fn collect(
        &mut self,
        requester: &Requester<'_>,
    ) -> Result<(DirectoryExport, u64), Failure> {
        let options = self.options;
        let rules = self.rules().map_err(local_failure)?;
        let prefixes: Vec<Key> = options.prefixes().into_iter().map(Key::from).collect();
        let begin = || Collected {
            files: DirectoryExport::new(self.root, prefixes.clone(), rules.clone()),
            values: Values::new(options.prefixes()),
        };
        let add = |Collected { files, values }: &mut Collected, layer, key: &ExportedKey| {
            if options.generates() {
                values.add(layer, key)?;
            }
            if options.join.is_none() {
                files.add(layer, key).map_err(local_failure)?;
            }
            Ok(())
        };
        let (Collected { mut files, values }, revision) =
            self.source.read(requester, begin, add).await?;
        if let Some(Join { format, file: Some(name) }) = &options.join {
            files.add_generated(name, values.join(*format)?.into_bytes()).map_err(local_failure)?;
        }
        let values = Arc::new(values);
        for template in &self.templates {
            files
                .add_generated(&template.output, template.render(&values).await?)
                .map_err(local_failure)?;
        }
        Ok((files, revision))
    }

    async fn check(&self, plan: &DirectoryPlan) -> Result<(), Failure> {
        let Some(command) = &self.options.check else { return Ok(()) };
        // In the directory itself, the next export finds the preview of a killed process.
        let parent = if self.options.dry_run { &std::env::temp_dir() } else { self.root };
        let preview = preview(plan, parent).await.map_err(local_failure)?;
        hook::check(command, preview.path(), self.options.command_timeout).await
    }

    async fn replace(&self, plan: &DirectoryPlan, differs: bool) -> Result<(), Error> {
        let options = self.options;
        let names = if options.follow { Ledger::new_names(plan)? } else { None };
        if options.follow && !differs && names.is_none() {
            return Ok(());
        }

        self.progress.begin(
            "Writing",
            Some(plan.count(FileChange::Added) + plan.count(FileChange::Changed)),
        );
        let mut staging =
            Staging::new(plan, options.is_delivery(), || self.progress.bar.inc(1)).await?;
        if let Some(names) = &names {
            Ledger::record_names(&mut staging, names)?;
        }
        if differs && options.exec.is_some() {
            Ledger::require_reload(&mut staging)?;
        }
        self.progress.clear();
        staging.replace()
    }
}

impl Receiver for Folder<'_> {
    async fn deliver(&mut self, requester: &Requester<'_>) -> Result<u64, Failure> {
        let options = self.options;
        self.keep_lock()?;
        let (files, revision) = self.collect(requester).await?;
        // These warnings are about a later import.
        if !options.is_delivery() {
            warnings::print(&files.warnings());
        }
        let plan = blocking(move || files.plan()).await?;
        let differs = plan.differs() || self.ledger.is_mixed().map_err(local_failure)?;
        if differs || options.dry_run {
            self.check(&plan).await?;
        }
        if !options.dry_run {
            if options.prune {
                let what =
                    format!("{} in {}", counted(plan.removed(), "file"), self.root.display());
                confirm_prune(&what, plan.removed(), &summary::first_stale(&plan)?, self.globals)
                    .await?;
            }
            self.refuse_replaced()?;
            self.replace(&plan, differs).await.map_err(local_failure)?;
        }
        if differs || !self.has_delivered {
            let printed = summary::print(&plan, revision, options.dry_run, self.format);
            // The files of a follower have arrived, even if its log has no reader.
            if !options.follow {
                printed?;
            }
        }
        self.has_delivered = true;
        if plan.removed() == 0 {
            summary::note_kept_files(&plan)?;
        }
        Ok(revision)
    }

    async fn complete(&mut self) -> Result<(), Failure> {
        let Some(command) = &self.options.exec else { return Ok(()) };
        if self.options.dry_run || !self.ledger.needs_reload().map_err(local_failure)? {
            return Ok(());
        }
        // The pending reload could be that of another follower.
        self.keep_lock()?;
        hook::reload(command, self.options.command_timeout).await?;
        self.ledger.confirm_reload().map_err(local_failure)
    }
}
