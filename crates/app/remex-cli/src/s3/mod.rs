//! Backups in S3, which need the cargo feature `s3`. Only this module uses `object_store`.
//!
//! The server and the credentials come from the `AWS_*` variables of this process. No error and no log line contains them.

#[cfg(feature = "s3")]
mod bucket;
#[cfg(feature = "s3")]
mod environment;
#[cfg(feature = "s3")]
mod resolver;

#[cfg(feature = "s3")]
pub(crate) use self::bucket::open;

/// Refuses the destination, because this program has no support for S3.
#[cfg(not(feature = "s3"))]
pub(crate) fn open(_: &str, _: &str) -> std::io::Result<Box<dyn remex::backup::Storage>> {
    Err(std::io::Error::new(
        std::io::ErrorKind::Unsupported,
        "this program was built without S3; install a package of Remex, or run in its \
         repository: cargo install --locked --path crates/app/remex-cli --features s3",
    ))
}
