//! A local copy of the keys with a prefix, which is also available while the cluster is unreachable.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::sync::watch;
use tokio::task::{AbortHandle, spawn_blocking};

use crate::exact::Storage;
use crate::{Client, Error, ExactValue, Watch, WatchEvent, retry, typed};

/// Version of the format of the file.
const VERSION: u32 = 1;
/// Changes that arrive within this time are saved together.
const BATCH_TIME: Duration = Duration::from_millis(10);

/// A copy of the keys with a prefix, in memory and in a file. A background task follows the changes until this value is dropped.
#[derive(Debug)]
pub struct Cache {
    values: watch::Receiver<CachedValues>,
    task: AbortHandle,
}

/// The content of a [`Cache`] at one revision.
#[derive(Clone, Debug)]
pub struct CachedValues {
    content: Arc<Content>,
    is_fresh: bool,
    problem: Option<String>,
}

/// The content of the file, which is JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Content {
    version: u32,
    prefix: String,
    revision: Option<u64>,
    values: BTreeMap<String, Box<RawValue>>,
    /// How each of the values is stored. The files of earlier releases do not have this field.
    #[serde(default)]
    storage: BTreeMap<String, Storage>,
}

impl Client {
    /// Creates a cache of the keys with a prefix. Does not wait for the cluster: the cache begins with the values in `file`.
    /// If the file is missing or unusable, the cache begins empty.
    ///
    /// The cache rewrites the whole file after changes, so it is meant for small data such as a configuration.
    pub async fn cache(&self, prefix: &str, file: impl Into<PathBuf>) -> Cache {
        let (prefix, file) = (prefix.to_owned(), file.into());
        let empty = Content {
            version: VERSION,
            prefix: prefix.clone(),
            revision: None,
            values: BTreeMap::new(),
            storage: BTreeMap::new(),
        };
        let (content, problem) = match access(&file, move |file| load(file, &prefix)).await {
            Ok(content) => (content.unwrap_or(empty), None),
            Err(problem) => (empty, Some(problem)),
        };
        let first = CachedValues { content: Arc::new(content), is_fresh: false, problem };
        let (sender, values) = watch::channel(first);
        let task = tokio::spawn(Updater { client: self.clone(), file, sender }.run());
        Cache { values, task: task.abort_handle() }
    }
}

impl Cache {
    /// Returns the last known values without waiting.
    #[must_use]
    pub fn values(&self) -> CachedValues {
        self.values.borrow().clone()
    }

    /// Waits until the values or their freshness have changed since the last call. A slow caller skips intermediate states.
    ///
    /// # Panics
    /// Panics if the runtime that created the cache has stopped.
    pub async fn changed(&mut self) -> CachedValues {
        self.values.changed().await.expect("the task runs as long as the cache exists");
        self.values.borrow_and_update().clone()
    }

    /// Waits until the values are fresh, without a time limit.
    ///
    /// # Panics
    /// See [`Cache::changed`].
    pub async fn fresh(&self) -> CachedValues {
        let mut values = self.values.clone();
        let fresh = values.wait_for(CachedValues::is_fresh).await;
        fresh.expect("the task runs as long as the cache exists").clone()
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl CachedValues {
    /// Parses the value of a key. The key includes the prefix. Text is a JSON string.
    ///
    /// # Errors
    /// [`Code::INVALID_JSON`](crate::Code::INVALID_JSON) if the value does not match the type.
    pub fn get<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>, Error> {
        typed::parse(self.content.values.get(key).map(AsRef::as_ref))
    }

    /// Returns the value of a key as it is stored.
    #[must_use]
    pub fn exact_value(&self, key: &str) -> Option<ExactValue> {
        let Content { values, storage, .. } = &*self.content;
        Some(storage.get(key).unwrap_or(&Storage::default()).exact(values.get(key)?))
    }

    /// Returns the keys in order.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.content.values.keys().map(String::as_str)
    }

    /// Returns the revision of the values. `None` if neither the file nor the cluster has provided values yet.
    #[must_use]
    pub fn revision(&self) -> Option<u64> {
        self.content.revision
    }

    /// Returns whether the values came from the cluster, and the cache follows their changes. The cache notices a silent
    /// loss of the cluster within 6 seconds plus the timeout of the client.
    #[must_use]
    pub fn is_fresh(&self) -> bool {
        self.is_fresh
    }

    /// Returns why the cache cannot use the cluster or its file.
    #[must_use]
    pub fn problem(&self) -> Option<&str> {
        self.problem.as_deref()
    }
}

/// The background task of a cache.
struct Updater {
    client: Client,
    file: PathBuf,
    sender: watch::Sender<CachedValues>,
}

impl Updater {
    async fn run(self) {
        loop {
            let Err(error) = self.follow().await;
            self.sender.send_if_modified(|values| {
                values.problem = Some(error.to_string());
                std::mem::take(&mut values.is_fresh)
            });
            // The client has already retried with shorter pauses.
            tokio::time::sleep(retry::pause(u32::MAX, None, fastrand::f64())).await;
        }
    }

    /// Reads all keys, and applies their changes until the watch fails. Does not continue at the known revision, because
    /// that revision may be compacted, or belong to a cluster that was replaced.
    async fn follow(&self) -> Result<Infallible, Error> {
        let mut content = Arc::clone(&self.sender.borrow().content);
        let watch = Watch { initial: true, ..Watch::prefix(&content.prefix) };
        let mut stream = self.client.watch(watch).await?;
        loop {
            let first = stream.next().await?;
            let changed = Arc::make_mut(&mut content);
            changed.apply(first);
            let end = tokio::time::Instant::now() + BATCH_TIME;
            while let Ok(event) = tokio::time::timeout_at(end, stream.next()).await {
                changed.apply(event?);
            }
            let saved = Arc::clone(&content);
            let problem = access(&self.file, move |file| save(file, &saved)).await.err();
            let content = Arc::clone(&content);
            self.sender.send_replace(CachedValues { content, is_fresh: true, problem });
        }
    }
}

impl Content {
    fn apply(&mut self, event: WatchEvent) {
        if event.is_initial {
            self.values.clear();
            self.storage.clear();
        }
        self.revision = Some(event.revision);
        for change in event.changes {
            let (key, storage) = (change.key.to_string(), Storage::of(&change));
            if let Some(value) = change.value {
                self.storage.insert(key.clone(), storage);
                self.values.insert(key, value);
            } else {
                self.storage.remove(&key);
                self.values.remove(&key);
            }
        }
    }
}

/// Reads or writes the file on a thread that may block.
async fn access<T: Send + 'static>(
    file: &Path,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T, String> {
    let path = file.to_owned();
    let result =
        spawn_blocking(move || work(&path)).await.unwrap_or_else(|error| Err(error.into()));
    result.map_err(|error| format!("cannot use the cache file {}: {error}", file.display()))
}

fn load(file: &Path, prefix: &str) -> io::Result<Option<Content>> {
    let content: Content = match std::fs::read(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        bytes => serde_json::from_slice(&bytes?)?,
    };
    if content.version != VERSION || content.prefix != prefix {
        return Err(io::Error::other("the file has another format version or prefix"));
    }
    Ok(Some(content))
}

/// Replaces the file atomically. Only its owner can read the file, because a configuration may contain secrets.
fn save(file: &Path, content: &Content) -> io::Result<()> {
    let mut new = tempfile::NamedTempFile::new_in(file.parent().unwrap_or(file))?;
    new.write_all(&serde_json::to_vec(content)?)?;
    new.as_file().sync_all()?;
    new.persist(file)?;
    Ok(())
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::env;
    use std::process::Command;

    use remex_testkit::shim::{Plan, Shim, Trace};

    use super::*;

    /// The test runs itself again, in a process whose system calls are recorded.
    #[test]
    fn save_syncs_the_new_file() {
        if let Some(file) = env::var_os("CACHE_FILE") {
            let (prefix, values, storage) = (String::new(), BTreeMap::new(), BTreeMap::new());
            let content = Content { version: VERSION, prefix, revision: None, values, storage };
            return save(Path::new(&file), &content).unwrap();
        }
        let shim = Shim::build();
        let folder = tempfile::tempdir().unwrap();
        let trace = folder.path().join("trace");
        let output = Command::new(env::current_exe().unwrap())
            .arg("save_syncs_the_new_file")
            .env("CACHE_FILE", folder.path().join("cache.json"))
            .envs(shim.variables(folder.path(), &trace, Plan::COUNT))
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let trace = Trace::read(&trace);
        let calls = trace.syncs_and_renames();
        assert!(calls.first().is_some_and(|call| call.starts_with("fsync /.tmp")), "{calls:?}");
    }
}
