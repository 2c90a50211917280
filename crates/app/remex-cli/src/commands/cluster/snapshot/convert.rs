//! `remex snapshot convert`: writes a snapshot as a database of etcd.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use remex::offline::{self, SnapshotError};
use remex_daemon::writable::check_writable;
use remex_input::lookup;
use remex_migrate::export::{Export, Exported, NOT_IN_ETCD};
use tokio::sync::oneshot;

use super::save::{directory_of, finish, is_special, not_written, temporary_file};
use super::verify;
use crate::commands::cluster::backup::source::in_thread;
use crate::commands::dry_run::{self, DryRun};
use crate::options::Globals;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

/// Write a snapshot or a backup as a database of etcd
#[derive(Debug, Args)]
#[command(after_help = "\
Writes the same file as `etcdctl snapshot save`, which both etcdutl and Remex can restore. etcd gets
the current keys with their revisions, the leases, the users and the roles. Warnings name what would
not work there. No server is needed.

OUT is replaced only when it is complete. Until then, its directory needs about twice its size.

Exit code 8 if the snapshot is damaged.
Output formats: value (default): the name of the new file; json.

Examples:
  remex snapshot convert backup.snapshot --to etcd etcd.db
  remex snapshot convert saved-by-etcdctl.db --to etcd etcd.db --etcd-only")]
pub(crate) struct Convert {
    /// The snapshot, or the file of a backup
    file: PathBuf,
    /// The format to write
    #[arg(long, value_name = "FORMAT")]
    to: Target,
    /// The new file
    out: PathBuf,
    /// Omit what only Remex restores, such as the history, which etcd would keep forever
    #[arg(long)]
    etcd_only: bool,
    #[command(flatten)]
    dry_run: DryRun,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Target {
    Etcd,
}

impl Convert {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let (Target::Etcd, out) = (self.to, self.out.display().to_string());
        verify::check_file(&self.file)?;
        self.check_out()?;
        if self.dry_run.is_on {
            let revision = verify::summary(&self.file)?.header.revision;
            check_writable(directory_of(&self.out))?;
            let verb = if lookup::exists(&self.out)? { "replace" } else { "create" };
            let action = format!("{verb} {out} with the data of revision {revision}");
            return dry_run::print(globals, &[action]);
        }
        let Exported { revision, keys, bytes, warnings, .. } = self.write(globals).await?;
        if format == Format::Json {
            return output::json(&serde_json::json!({
                "file": out, "bytes": bytes, "revision": revision.get(), "keys": keys, "warnings": warnings,
            }));
        }
        globals.note(&format!(
            "converted revision {revision}, {}; {NOT_IN_ETCD}",
            output::size(bytes)
        ));
        verify::warn(&warnings);
        globals.note(&format!(
            "To restore it: etcdutl snapshot restore {} --data-dir DIR",
            shell::quoted(&out)
        ));
        output::line(&out)
    }

    fn check_out(&self) -> Result<(), Failure> {
        let identity = |path: &PathBuf| path.metadata().ok().map(|it| (it.dev(), it.ino()));
        let problem =
            if self.out.as_os_str() == "-" || lookup::is_dir(&self.out)? || is_special(&self.out) {
                "is not a regular file"
            } else if identity(&self.out) == identity(&self.file) {
                "is the snapshot itself"
            } else {
                return directory_of(&self.out)
                    .metadata()
                    .map(drop)
                    .map_err(|it| not_written(&self.out, &it));
            };
        Err(Failure::usage(format!("{} {problem}", self.out.display()))
            .hint("name a new file, such as etcd.db"))
    }

    async fn write(&self, globals: &Globals) -> Result<Exported, Failure> {
        let (failed, directory) = (|error| not_written(&self.out, &error), directory_of(&self.out));
        let (file, temporary) = temporary_file(directory).map_err(failed)?;
        let (source, scratch_dir, has_rest) =
            (self.file.clone(), directory.to_owned(), !self.etcd_only);
        // Ctrl-C closes the channel.
        let (command, _running) = oneshot::channel::<()>();
        let work = move || {
            let check = &|| match command.is_closed() {
                true => Err(io::Error::other("the command was interrupted")),
                false => Ok(()),
            };
            let export = Export { scratch_dir: &scratch_dir, has_rest, quota_bytes: None, check };
            export
                .write(&file, |container| offline::unpack(&source, container))
                .map(|it| (it, file))
        };
        match in_thread(format!("converting {}", self.file.display()), globals, work).await {
            Ok((exported, file)) => {
                finish(&file, temporary, &self.out, directory).map(|()| exported).map_err(failed)
            }
            Err(SnapshotError::Io(error)) if error.raw_os_error().is_some() => Err(failed(error)),
            Err(error) => Err(verify::invalid(&self.file, &error)),
        }
    }
}
