//! `--cache`: a private file with the last variables, from which a command starts while the cluster is unavailable.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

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

#[derive(Serialize, Deserialize)]
struct SavedVariable {
    name: String,
    key: String,
    base64: String,
}

/// Replaces the file of `--cache`, if that option is given.
pub(super) fn save(options: &Run, variables: &Variables) -> Result<(), Failure> {
    let Some(path) = &options.cache else { return Ok(()) };
    let encode = |(name, variable): (&String, &Variable)| SavedVariable {
        name: name.clone(),
        key: variable.key.clone(),
        base64: STANDARD.encode(&variable.value),
    };
    let saved = Saved {
        version: VERSION,
        time: Timestamp::now().as_second(),
        revision: variables.revision,
        prefixes: options.prefix.clone(),
        name_prefix: options.name_prefix.clone(),
        variables: variables.by_name.iter().map(encode).collect(),
    };
    write(path, &saved).map_err(|error| {
        let message = format!("cannot write the cache {}, so a start during an outage would not have these values: {error}", path.display());
        Failure::new(Exit::Failure, message)
    })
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
