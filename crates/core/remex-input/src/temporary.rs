//! The list of the temporary files that a signal must not leave behind.
//!
//! A signal ends a process without running destructors. So code that puts values into a temporary file with a name also
//! lists the file here. A library must not take over signals, so only the program `remex` calls [`remove_all`].

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::{fs, io};

/// A removal fails if another thread adds a file at the same time.
const ATTEMPTS_MAX: usize = 20;

type Remove = fn(&Path) -> io::Result<()>;

static LISTED: Mutex<BTreeMap<PathBuf, Remove>> = Mutex::new(BTreeMap::new());
static PREPARE: OnceLock<fn()> = OnceLock::new();

/// Sets a function that runs before each file is listed, so that a program handles signals only if it has to.
pub fn prepare_with(prepare: fn()) {
    PREPARE.get_or_init(|| prepare);
}

/// Removes all listed files. Until `then` returns, no thread can list a file or take one off the list.
pub fn remove_all(then: impl FnOnce()) {
    let mut listed = lock();
    for (path, remove) in std::mem::take(&mut *listed) {
        for _ in 0..ATTEMPTS_MAX {
            if remove(&path).is_ok() {
                break;
            }
        }
    }
    then();
}

/// Makes [`remove_all`] wait for `work`, which must not list a file or take one off the list.
pub fn postpone_removal<R>(work: impl FnOnce() -> R) -> R {
    let _listed = lock();
    work()
}

fn lock() -> MutexGuard<'static, BTreeMap<PathBuf, Remove>> {
    LISTED.lock().unwrap_or_else(PoisonError::into_inner)
}

fn prepare() {
    if let Some(prepare) = PREPARE.get() {
        prepare();
    }
}

fn remove_any(path: &Path) -> io::Result<()> {
    fs::remove_file(path).or_else(|_| fs::remove_dir_all(path))
}

/// Keeps a path on the list. Dropping it removes no file.
#[derive(Debug)]
#[must_use]
pub struct Listed(PathBuf);

impl Listed {
    /// Lists a file or a directory, which need not exist yet.
    pub fn new(path: &Path) -> Self {
        Self::with(path, remove_any)
    }

    /// Lists a path with the function that removes it.
    pub fn with(path: &Path, remove: Remove) -> Self {
        prepare();
        lock().insert(path.to_owned(), remove);
        Self(path.to_owned())
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        lock().remove(&self.0);
    }
}

/// A listed file or directory that removes itself when it is dropped, such as a `TempDir`.
#[derive(Debug)]
pub struct Temporary<T> {
    // The order of the fields keeps the path on the list until it is removed.
    inner: T,
    _listed: Listed,
}

impl<T: AsRef<Path>> Temporary<T> {
    /// Creates a file and lists it. No signal can end the process in between.
    ///
    /// # Errors
    /// Returns the error of `create`.
    pub fn create(create: impl FnOnce() -> io::Result<T>) -> io::Result<Self> {
        prepare();
        let mut listed = lock();
        let inner = create()?;
        let path = inner.as_ref().to_owned();
        listed.insert(path.clone(), remove_any);
        Ok(Self { inner, _listed: Listed(path) })
    }

    /// Renames or removes the file with `finish`, and then takes it off the list.
    pub fn finish<R>(self, finish: impl FnOnce(T) -> R) -> R {
        finish(self.inner)
    }
}

impl<T> Deref for Temporary<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.inner
    }
}

impl<T> DerefMut for Temporary<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.inner
    }
}
