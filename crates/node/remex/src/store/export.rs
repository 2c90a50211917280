//! Export and import of keys, as lines of JSON or as files.

use std::io::Read;
use std::path::{Path, PathBuf};

use remex_model::{Error, ErrorCode, Key, KeyRange, Moment, ReadOptions, Revision};
use remex_ops::export::{
    DirectoryExport, Export, ExportedKey, FileRules, Pruning, Staging, check_prefix,
};
use remex_ops::import::{ImportOptions, ImportSummary, Plan, Source};

use super::Store;

impl Store {
    /// Exports all keys with a prefix at one revision, as one line of JSON for each key. With `at`, it exports an earlier
    /// state.
    ///
    /// # Errors
    /// Returns the same errors as [`Store::get_at`].
    pub async fn export(
        &self,
        prefix: impl Into<Key>,
        at: Option<Moment>,
    ) -> Result<Export, Error> {
        let (call, range) = (self.call(), KeyRange::prefix(prefix.into().bytes().clone()));
        let mut options = ReadOptions::default();
        if let Some(moment) = at {
            options.at = Some(self.resolve(&range, moment).await?);
        }
        Export::open(&call, range, options, false, self.consistency).await
    }

    /// Writes each key with a prefix as a file, and returns their revision. With `prune`, it deletes the other files of the
    /// directory, except those whose names begin with a dot.
    ///
    /// # Errors
    /// Fails before it changes the directory if a key cannot be a file. Also returns the errors of [`Store::export`].
    pub async fn export_directory(
        &self,
        prefix: impl Into<Key>,
        at: Option<Moment>,
        directory: impl AsRef<Path>,
        prune: bool,
    ) -> Result<Revision, Error> {
        let prefix = prefix.into();
        check_prefix(&prefix)?;
        let pruning = if prune { Pruning::All } else { Pruning::None };
        let rules = FileRules { pruning, ..FileRules::default() };
        let mut files = DirectoryExport::new(directory.as_ref(), vec![prefix.clone()], rules);
        let mut export = self.export(prefix, at).await?;
        while let Some(lines) = export.next().await? {
            files = blocking(move || {
                for line in lines.split_inclusive(|byte| *byte == b'\n') {
                    files.add(0, &ExportedKey::parse(line)?)?;
                }
                Ok(files)
            })
            .await?;
        }
        let runtime = tokio::runtime::Handle::current();
        blocking(move || runtime.block_on(Staging::new(&files.plan()?, false, || ()))?.replace())
            .await?;
        Ok(export.revision())
    }

    /// Imports an export of Remex, Consul or etcd. Checks the whole input before it writes, and skips the keys that have
    /// their values already. The changes are one revision if they fit into one batch.
    ///
    /// # Errors
    /// The message names the invalid line. After an error of a write, some keys may be written: repeat the import.
    pub async fn import(
        &self,
        input: impl Read + Send + 'static,
        options: &ImportOptions,
    ) -> Result<ImportSummary, Error> {
        let (dry_run, options) = (options.dry_run, options.clone());
        let source = blocking(move || Source::read("the input", input, &options, |_| ())).await?;
        self.import_source(source, dry_run).await
    }

    /// Imports each file below a directory as a key, like [`Store::import`].
    ///
    /// # Errors
    /// Returns the same errors as [`Store::import`].
    pub async fn import_directory(
        &self,
        directory: impl Into<PathBuf>,
        options: &ImportOptions,
    ) -> Result<ImportSummary, Error> {
        let (dry_run, options, directory) = (options.dry_run, options.clone(), directory.into());
        let source = blocking(move || Source::directory(&directory, &options, |_| ())).await?;
        self.import_source(source, dry_run).await
    }

    async fn import_source(&self, source: Source, dry_run: bool) -> Result<ImportSummary, Error> {
        let mut call = self.call();
        let plan = Plan::new(source, &mut call).await?;
        if dry_run { Ok(plan.summary) } else { plan.write(&mut call).await }
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let stopped =
        |error| Error::new(ErrorCode::Internal, format!("the work on files has stopped: {error}"));
    tokio::task::spawn_blocking(work).await.map_err(stopped)?
}
