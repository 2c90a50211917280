//! The [`Storage`] for a prefix of a bucket.
//!
//! A large file is uploaded in parts, one at a time. The server shows it only after the last part. Meanwhile, a small object with
//! the [`partial_name`] has the id of the upload, so that a later job can delete the parts after a crash.

use std::io::{self, Cursor, Read};
use std::time::Duration;

use object_store::aws::AmazonS3;
use object_store::multipart::MultipartStore;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutPayload};
use remex::backup::{Storage, partial_name};
use tokio::runtime::{Builder, Runtime};
use tracing::subscriber::{NoSubscriber, with_default};

use super::environment::Environment;
use super::resolver::Resolver;

/// The size of one request, which is in memory. Files above 80 GB need larger parts.
const PART_BYTES: u64 = 8 << 20;
/// The limit of S3.
const PARTS_MAX: u64 = 10_000;
/// Time limit of a request with a part, and of all other requests.
const PART_TIMEOUT: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum length of the id of an upload.
const ID_BYTES_MAX: u64 = 4096;

struct Bucket {
    client: AmazonS3,
    prefix: Path,
    environment: Environment,
    resolver: Resolver,
    /// The requests run in the calling thread, so they take no time from the requests of clients.
    runtime: Runtime,
}

/// Opens a prefix of a bucket. Sends no request.
pub(crate) fn open(bucket: &str, prefix: &str) -> io::Result<Box<dyn Storage>> {
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let environment = Environment::new(variables);
    remex_tls::install_default_provider();
    let resolver = Resolver::default();
    let client =
        environment.builder(PART_TIMEOUT, resolver.clone())?.with_bucket_name(bucket).build();
    let client = client.map_err(|error| environment.describe(&error))?;
    let prefix = Path::parse(prefix).map_err(io::Error::other)?;
    let runtime = Builder::new_current_thread().enable_all().build()?;
    Ok(Box::new(Bucket { client, prefix, environment, resolver, runtime }))
}

impl Bucket {
    fn path(&self, name: &str) -> Path {
        self.prefix.clone().join(name)
    }

    /// Sends a request. If a lookup has used up its time, waits for that lookup, and sends the request again.
    fn send<T>(
        &self,
        limit: Duration,
        request: impl AsyncFn() -> object_store::Result<T>,
    ) -> io::Result<T> {
        let result = self.send_once(limit, request());
        let (Err(_), Some(address)) = (&result, self.resolver.take_unfinished()) else {
            return result;
        };
        let found = self.runtime.block_on(remex_tls::dns::resolve(&address));
        found.map_err(|error| io::Error::other(format!("cannot connect to S3: {error}")))?;
        self.send_once(limit, request())
    }

    fn send_once<T>(
        &self,
        limit: Duration,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> io::Result<T> {
        let limited = async { tokio::time::timeout(limit, request).await };
        // The libraries log the responses of the server, which can repeat credentials.
        match with_default(NoSubscriber::new(), || self.runtime.block_on(limited)) {
            Ok(result) => result.map_err(|error| self.environment.describe(&error)),
            Err(_elapsed) => Err(io::Error::other(format!("S3 did not respond within {limit:?}"))),
        }
    }

    fn put(&self, name: &str, content: Vec<u8>) -> io::Result<()> {
        let limit = if content.len() as u64 > ID_BYTES_MAX { PART_TIMEOUT } else { TIMEOUT };
        let content = PutPayload::from(content);
        self.send(limit, async || self.client.put(&self.path(name), content.clone()).await)
            .map(drop)
    }

    fn delete(&self, name: &str) -> io::Result<()> {
        unless_missing(self.send(TIMEOUT, async || self.client.delete(&self.path(name)).await))
    }

    fn put_parts(
        &self,
        path: &Path,
        id: &String,
        content: &mut dyn Read,
        bytes: u64,
    ) -> io::Result<()> {
        let (part_bytes, mut parts) = (PART_BYTES.max(bytes.div_ceil(PARTS_MAX)), Vec::new());
        while let left @ 1.. = bytes.saturating_sub(parts.len() as u64 * part_bytes) {
            let part = PutPayload::from(read_exactly(content, left.min(part_bytes))?);
            parts.push(self.send(PART_TIMEOUT, async || {
                self.client.put_part(path, id, parts.len(), part.clone()).await
            })?);
        }
        self.send(PART_TIMEOUT, async || {
            self.client.complete_multipart(path, id, parts.clone()).await
        })
        .map(drop)
    }

    /// Deletes the parts of the upload of a file.
    fn abort(&self, name: &str) -> io::Result<()> {
        let mut id = String::new();
        self.read(&partial_name(name))?.take(ID_BYTES_MAX).read_to_string(&mut id)?;
        self.send(TIMEOUT, async || self.client.abort_multipart(&self.path(name), &id).await)
    }
}

impl Storage for Bucket {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        let listed =
            self.send(TIMEOUT, async || self.client.list_with_delimiter(Some(&self.prefix)).await)?;
        let files = listed.objects.iter();
        Ok(files.filter_map(|it| Some((it.location.filename()?.to_owned(), it.size))).collect())
    }

    fn write(&self, name: &str, content: &mut dyn Read, bytes: u64) -> io::Result<()> {
        if bytes <= PART_BYTES {
            return self.put(name, read_exactly(content, bytes)?);
        }
        let (path, partial) = (self.path(name), partial_name(name));
        let id = self.send(TIMEOUT, async || self.client.create_multipart(&path).await)?;
        self.put(&partial, id.clone().into_bytes())?;
        let stored = self.put_parts(&path, &id, content, bytes);
        // If this fails, the next backup deletes the rest.
        drop(if stored.is_ok() { self.delete(&partial) } else { self.remove(&partial) });
        stored
    }

    fn read(&self, name: &str) -> io::Result<Box<dyn Read + '_>> {
        let path = self.path(name);
        let bytes = self.send(TIMEOUT, async || self.client.head(&path).await)?.size;
        Ok(Box::new(Download { bucket: self, path, unread: 0..bytes, part: Cursor::default() }))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        if let Some(file) = name.strip_prefix('.').and_then(|it| it.strip_suffix(".part")) {
            unless_missing(self.abort(file))?;
        }
        self.delete(name)
    }
}

/// Reads an object in parts.
struct Download<'a> {
    bucket: &'a Bucket,
    path: Path,
    unread: std::ops::Range<u64>,
    part: Cursor<Vec<u8>>,
}

impl Read for Download<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.part.position() == self.part.get_ref().len() as u64 && !self.unread.is_empty() {
            let end = self.unread.end.min(self.unread.start.saturating_add(PART_BYTES));
            let request =
                async || self.bucket.client.get_range(&self.path, self.unread.start..end).await;
            self.part = Cursor::new(self.bucket.send(PART_TIMEOUT, request)?.into());
            self.unread.start = end;
        }
        self.part.read(buffer)
    }
}

fn read_exactly(content: &mut dyn Read, bytes: u64) -> io::Result<Vec<u8>> {
    let mut part = vec![0; usize::try_from(bytes).map_err(io::Error::other)?];
    content.read_exact(&mut part).map(|()| part)
}

fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    result
        .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
