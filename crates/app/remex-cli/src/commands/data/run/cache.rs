//! `--cache`: a private file with the last variables, from which a command starts while the cluster is unavailable.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use remex_input::{lookup, private_file, text};
use remex_ops::export::Scratch;
use rustix::process::{getegid, geteuid, getgroups};
use serde::{Deserialize, Serialize};

use super::arguments::Run;
use super::variables::{Variable, Variables, refuse_protected};
use crate::commands::warnings;
use crate::terminal::exit::{Exit, Failure};

const START: &[u8] = br#"{"remex_cache":"#;
const VERSION: u32 = 1;
const BYTES_MAX: u64 = 64 << 20;
/// If a command fails within this time after it got new variables, they are the likely cause.
const TRIAL: Duration = Duration::from_secs(60);

/// The content of the file.
#[derive(Serialize, Deserialize)]
struct Saved {
    #[serde(rename = "remex_cache")]
    version: u32,
    /// The Unix time of the read, in seconds.
    time: i64,
    revision: u64,
    prefixes: Vec<String>,
    name_prefix: Option<String>,
    variables: Vec<SavedVariable>,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct SavedVariable {
    name: String,
    key: String,
    base64: String,
}

impl Saved {
    fn new(options: &Run, variables: &Variables) -> Self {
        let encode = |(name, variable): (&String, &Variable)| SavedVariable {
            name: name.clone(),
            key: variable.key.clone(),
            base64: STANDARD.encode(&variable.value),
        };
        Self {
            version: VERSION,
            time: Timestamp::now().as_second(),
            revision: variables.revision,
            prefixes: options.prefix.clone(),
            name_prefix: options.name_prefix.clone(),
            variables: variables.by_name.iter().map(encode).collect(),
        }
    }
}

/// Writes the file of `--cache`, if that option is given.
///
/// New variables are saved at once and taken back after a failure. If they were saved only after their trial, a restart of
/// the machine could bring back a password that has just been replaced.
pub(super) struct Cache<'a> {
    options: &'a Run,
    trial: Option<Trial>,
}

/// The first time of a command with new variables.
struct Trial {
    previous: Saved,
    ends_at: Instant,
}

impl<'a> Cache<'a> {
    pub(super) fn new(options: &'a Run) -> Self {
        Self { options, trial: None }
    }

    pub(super) fn save(&mut self, variables: &Variables, now: Instant) -> Result<(), Failure> {
        let Some(path) = &self.options.cache else { return Ok(()) };
        let saved = Saved::new(self.options, variables);
        if let Ok(replaced) = read(path, self.options)
            && replaced.variables != saved.variables
        {
            // Variables that have not passed their own trial may be just as bad.
            let previous = self.end_trial(now).unwrap_or(replaced);
            self.trial = Some(Trial { previous, ends_at: now + TRIAL });
        }
        write(path, &saved).map_err(|error| {
            let message = format!("cannot write the cache {}, so a start during an outage would not have these values: {error}", path.display());
            Failure::new(Exit::Failure, message)
        })
    }

    /// Restores the previous variables if the command has failed during the trial of new ones.
    pub(super) fn roll_back(&mut self, now: Instant) {
        let Some(path) = &self.options.cache else { return };
        let Some(previous) = self.end_trial(now) else { return };
        let name = path.display();
        let result = match write(path, &previous) {
            Ok(()) => {
                format!("so the cache {name} has those of revision {} again", previous.revision)
            }
            Err(error) => format!("which cannot be removed from the cache {name}: {error}"),
        };
        warnings::print(&[format!(
            "the command has failed soon after it got new variables, {result}"
        )]);
    }

    /// Returns the previous content of the file, unless the current one has passed its trial.
    fn end_trial(&mut self, now: Instant) -> Option<Saved> {
        let trial = self.trial.take()?;
        (now < trial.ends_at).then_some(trial.previous)
    }
}

fn write(path: &Path, saved: &Saved) -> io::Result<()> {
    if !may_replace(path)? {
        return Err(io::Error::other("it is not a cache; delete it, or name another file"));
    }
    let path = std::path::absolute(path)?;
    let folder = path.parent().ok_or(io::ErrorKind::IsADirectory)?;
    let scratch = Scratch::new(folder).map_err(|error| io::Error::other(error.detail))?;
    let new_path = scratch.path().join("cache");
    let mut new = private_file::create(&new_path)?;
    new.write_all(&serde_json::to_vec(saved)?)?;
    new.sync_all()?;
    fs::rename(new_path, path)
}

/// Returns false for a path that the user has named by mistake, such as `app.yaml` or `/dev/null`.
fn may_replace(path: &Path) -> io::Result<bool> {
    let found = match path.symlink_metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(true),
        found => found?,
    };
    if !found.is_file() {
        return Ok(false);
    }
    let mut start = Vec::new();
    File::open(path)?.take(START.len() as u64).read_to_end(&mut start)?;
    Ok(START.starts_with(&start))
}

/// Returns the saved variables in place of a read that has failed, and tells the user. Only an outage allows that.
pub(super) fn replace_read(options: &Run, failure: Failure) -> Result<Variables, Failure> {
    let (Some(path), Exit::Unavailable) = (&options.cache, failure.exit) else {
        return Err(failure);
    };
    let unusable = |cause| {
        failure.clone().remedy(format!("the cache {} cannot be used: {cause}", path.display()))
    };
    let saved = read(path, options).map_err(unusable)?;
    let mut variables = Variables { revision: saved.revision, ..Variables::default() };
    for SavedVariable { name, key, base64 } in saved.variables {
        refuse_protected(&name, &key, &options.allow)?;
        let value =
            STANDARD.decode(base64).map_err(|error| unusable(format!("it is damaged: {error}")))?;
        variables.by_name.insert(name, Variable { key, value });
    }
    let age = match u64::try_from(Timestamp::now().as_second().saturating_sub(saved.time)) {
        Ok(seconds) => {
            format!("{} ago", remex_input::time::format(Duration::from_secs(seconds.max(1))))
        }
        Err(_) => "before the clock was set back".to_owned(),
    };
    warnings::print(&[format!(
        "starting from the cache {} with revision {}, saved {age}, because the cluster is unavailable: {}",
        path.display(),
        saved.revision,
        failure.message
    )]);
    Ok(variables)
}

fn read(path: &Path, options: &Run) -> Result<Saved, String> {
    if !lookup::is_file(path).map_err(|error| error.to_string())? {
        return Err("no earlier start has saved it".to_owned());
    }
    let file = File::open(path).map_err(|error| error.to_string())?;
    let found = file.metadata().map_err(|error| error.to_string())?;
    let has_trusted_owner = [0, geteuid().as_raw()].contains(&found.uid());
    // Kubernetes makes the files of a volume writable for a group of the Pod.
    let mut groups = getgroups().into_iter().flatten().chain([getegid()]);
    let foreign_writers =
        if groups.any(|group| group.as_raw() == found.gid()) { 0o002 } else { 0o022 };
    if !has_trusted_owner || found.mode() & foreign_writers != 0 {
        return Err("another user can write it".to_owned());
    }
    let json = text::take_text(file, BYTES_MAX).map_err(|cause| cause.of("it").message())?;
    // The text of the error could contain a value.
    let saved: Saved = serde_json::from_str(&json).ok().ok_or("it is damaged, or not a cache")?;
    if saved.version != VERSION {
        return Err("a later release has written it".to_owned());
    }
    if saved.prefixes != options.prefix || saved.name_prefix != options.name_prefix {
        return Err("it was saved with another --prefix or --name-prefix".to_owned());
    }
    Ok(saved)
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command, FromArgMatches};

    use super::*;

    #[test]
    fn failure_restores_the_last_variables_that_have_passed_their_trial() {
        // The numbers are seconds. Each save has its time as its revision and value.
        for (saves, failure, expected) in [
            (&[0][..], 1, 0),
            (&[0, 100], 101, 0),
            (&[0, 100], 160, 100),
            (&[0, 100, 150], 170, 0),
            (&[0, 100, 200], 201, 100),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("cache");
            let words = ["run", "--prefix=a/", "--cache", path.to_str().unwrap(), "--", "true"];
            let matches = Run::augment_args(Command::new("run")).get_matches_from(words);
            let options = Run::from_arg_matches(&matches).unwrap();
            let mut cache = Cache::new(&options);
            let start = Instant::now();
            for &revision in saves {
                let variable = Variable { key: "a/b".into(), value: format!("{revision}").into() };
                let variables = Variables { revision, by_name: [("B".into(), variable)].into() };
                cache.save(&variables, start + Duration::from_secs(revision)).unwrap();
            }
            cache.roll_back(start + Duration::from_secs(failure));
            assert_eq!(read(&path, &options).unwrap().revision, expected, "{saves:?}");
        }
    }

    #[test]
    fn failed_lookup_is_not_an_absent_cache() {
        let directory = tempfile::tempdir().unwrap();
        assert!(may_replace(&directory.path().join("absent")).unwrap());
        may_replace(&directory.path().join("x".repeat(300))).unwrap_err();
    }
}
