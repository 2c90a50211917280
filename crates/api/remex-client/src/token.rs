//! The token with which a client authenticates.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use remex_input::lookup;

use crate::Error;

/// A token of a user. `Debug` does not print the token.
///
/// A token can have a source, such as a file. If a node refuses the token, the client gets a new one from the source,
/// and repeats the request. Clones share this replacement, but comparisons use the first token.
#[derive(Clone)]
pub struct Token {
    first: Arc<str>,
    source: Option<Arc<Source>>,
}

struct Source {
    /// The header `Authorization` for the next request.
    current: Mutex<Arc<str>>,
    fetch: Mutex<Box<dyn FnMut() -> Option<Token> + Send>>,
}

impl Token {
    /// Creates a token from its text. Ignores a byte-order mark, and white space around the text.
    ///
    /// # Errors
    /// Fails unless the text is one word of ASCII characters.
    pub fn new(text: &str) -> Result<Self, Error> {
        let text = text.trim_start_matches(remex_input::text::BYTE_ORDER_MARK).trim();
        if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(Error::bad_request("a token must be one word of ASCII characters")
                .hint("use the output of: remex auth token create USER"));
        }
        Ok(Self { first: format!("Bearer {text}").into(), source: None })
    }

    /// Reads the token in the first line of a file, and makes the file its source.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or has no token.
    pub fn from_file(path: impl AsRef<Path>) -> Result<Self, Error> {
        Ok(Self::read(path.as_ref())?.with_file(path))
    }

    /// Makes a file the source of this token. Has no effect if the file can be read only once, like a pipe.
    #[must_use]
    pub fn with_file(self, path: impl AsRef<Path>) -> Self {
        // Symbolic links stay in the path, because Kubernetes replaces a secret by changing a link.
        match std::path::absolute(path) {
            Ok(path) if lookup::is_file(&path).unwrap_or(true) => {
                self.with_source(move || Self::read(&path).ok())
            }
            _ => self,
        }
    }

    /// Makes a function the source of this token. The client calls it after each refusal, on a thread that may block.
    /// If it returns `None`, the client keeps its token.
    ///
    /// All tokens must belong to one user, because leases, sessions and idempotency keys belong to their user.
    #[must_use]
    pub fn with_source(self, fetch: impl FnMut() -> Option<Self> + Send + 'static) -> Self {
        let source =
            Source { current: Mutex::new(self.current()), fetch: Mutex::new(Box::new(fetch)) };
        Self { source: Some(Arc::new(source)), ..self }
    }

    /// Returns the value of the header `Authorization` for the first token, which contains the secret.
    pub fn authorization(&self) -> &str {
        &self.first
    }

    /// Returns the value of the header `Authorization` for the next request.
    pub(crate) fn current(&self) -> Arc<str> {
        match &self.source {
            Some(source) => source.current.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            None => Arc::clone(&self.first),
        }
    }

    pub(crate) fn has_source(&self) -> bool {
        self.source.is_some()
    }

    /// Gets the token from the source. Blocks the thread.
    pub(crate) fn refresh(&self) {
        let Some(source) = &self.source else { return };
        let mut fetch = source.fetch.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(token) = fetch() {
            *source.current.lock().unwrap_or_else(PoisonError::into_inner) = token.first;
        }
    }

    fn read(path: &Path) -> Result<Self, Error> {
        let line = remex_input::text::read_first_line(path)
            .map_err(|error| Error::bad_request(error.to_string()).caused_by(error))?;
        Self::new(&line)
    }
}

impl PartialEq for Token {
    fn eq(&self, other: &Self) -> bool {
        self.first == other.first
    }
}

impl Eq for Token {}

impl Hash for Token {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.first.hash(state);
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Token(..)")
    }
}
