//! `remex export`: writes keys as lines of JSON, as one document, or as files.

mod arguments;
mod folder;
mod hook;
mod source;
mod summary;
mod template;
mod values;

use std::path::Path;

use remex_ops::export::check_prefix;
use rustix::process::Signal;

pub(crate) use self::arguments::Export;
use self::arguments::Join;
use self::folder::Folder;
use self::source::Source;
use self::values::Values;
use super::follow::{Follower, Receiver, layers};
use super::lock::signals::Signals;
use crate::commands::transfer::{Progress, counted, local_failure};
use crate::options::Globals;
use crate::requester::Requester;
use crate::runtime::{block_on, interruptible};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

impl Export {
    pub(crate) fn run(self, globals: &Globals) -> Result<(), Failure> {
        self.check_options(globals)?;
        match (&self.dir, &self.join) {
            (Some(directory), _) if self.follow => block_on(self.follow_folder(directory, globals)),
            (Some(directory), _) => block_on(self.write_folder(directory, globals)),
            (None, Some(join)) => interruptible(self.print_document(join, globals)),
            (None, None) => interruptible(self.print_lines(globals)),
        }
    }

    fn check_options(&self, globals: &Globals) -> Result<(), Failure> {
        let prefixes = self.given_prefixes();
        if self.dir.is_some() || self.join.is_some() {
            for prefix in prefixes {
                check_prefix(&prefix.as_str().into()).map_err(local_failure)?;
            }
        } else if prefixes.len() > 1 {
            let message = "lines of JSON have whole keys, so one prefix cannot override another";
            return Err(Failure::usage(message)
                .hint("add --join FORMAT or --dir DIR, or export each prefix by itself"));
        }
        if self.is_delivery() {
            layers::refuse_blank(prefixes)?;
        }
        if self.check.as_ref().is_some_and(|check| !check.contains("REMEX_NEW_DIR")) {
            globals.note("--check does not mention $REMEX_NEW_DIR, so it sees the old files unless its program reads that variable");
        }
        if self.follow && self.prune && !globals.yes {
            let message =
                "with --follow, --prune deletes every file without a key, and cannot ask each time";
            let hint = "add --yes, or omit --prune to delete only the files of deleted keys";
            return Err(Failure::new(Exit::Protected, message).hint(hint));
        }
        match (&self.join, &self.dir) {
            (Some(Join { file: None, .. }), Some(_)) => {
                Err(Failure::usage("with --dir, --join needs the name of the file")
                    .hint("write a name such as --join app.yaml or --join .env"))
            }
            (Some(Join { file: Some(_), .. }), None) => {
                Err(Failure::usage("--join with the name of a file needs --dir")
                    .hint("add --dir DIR, or print the document with a format such as --join yaml"))
            }
            _ => Ok(()),
        }
    }

    async fn print_lines(&self, globals: &Globals) -> Result<(), Failure> {
        output::choose(globals.output, &[Format::Ndjson])?;
        let progress =
            if output::is_terminal() { Progress::hidden() } else { Progress::new(globals) };
        let requester = Requester::open(globals)?;
        let prefix = self.given_prefixes().first().map_or("", String::as_str);
        let export =
            Source::new(self, progress).receive(&requester, prefix, self.at, output::write).await?;
        globals.note(&format!(
            "exported {} at revision {}",
            counted(export.count(), "key"),
            export.revision
        ));
        Ok(())
    }

    async fn print_document(&self, join: &Join, globals: &Globals) -> Result<(), Failure> {
        let requester = Requester::open(globals)?;
        let mut source = Source::new(self, Progress::new(globals));
        let begin = || Values::new(self.prefixes());
        let (values, _revision) = source.read(&requester, begin, Values::add).await?;
        output::write(values.join(join.format)?.as_bytes())
    }

    async fn write_folder(&self, directory: &Path, globals: &Globals) -> Result<(), Failure> {
        let mut folder = Folder::new(self, directory, globals)?;
        let requester = Requester::open(globals)?;
        let mut signals = Signals::listen_also(&[Signal::ALARM])?;
        let work = async {
            folder.deliver(&requester).await?;
            folder.complete().await
        };
        // Dropping the work ends the command of `--check` or `--exec`.
        tokio::select! {
            signal = signals.next() => Err(Failure::silent(Exit::of_signal(signal))),
            result = Box::pin(work) => result,
        }
    }

    async fn follow_folder(&self, directory: &Path, globals: &Globals) -> Result<(), Failure> {
        let mut signals = Signals::listen_also(&[Signal::ALARM])?;
        let mut folder = Folder::new(self, directory, globals)?;
        let limit = Requester::open(globals)?;
        let target = std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
        let mut follower = Follower::new(
            &self.prefixes(),
            self.report.as_deref(),
            target.display().to_string(),
            globals,
        )?;
        folder.take_over()?;
        // Dropping the loop deletes its temporary files, and ends its command.
        let signal = tokio::select! {
            signal = signals.next() => Some(signal),
            () = limit.timed_out() => None,
            never = Box::pin(follower.run(&mut folder, None)) => match never {},
        };
        let is_current = follower.stop().await;
        match signal {
            None if !is_current => Err(Failure::new(
                Exit::Failure,
                "the files are not current at the end of --timeout",
            )),
            // A service manager takes any other exit code for a failure.
            None | Some(Signal::TERM) => Ok(()),
            Some(signal) => Err(Failure::silent(Exit::of_signal(signal))),
        }
    }
}
