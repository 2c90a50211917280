//! [`SourceOptions`]: how `remex import` and `remex serve --mirror` reach a running etcd.

use std::path::PathBuf;

use clap::Args;

#[expect(missing_docs, reason = "clap would print a doc comment as the description of the command")]
#[derive(Debug, Args)]
pub struct SourceOptions {
    /// File with the CAs of etcd
    #[arg(long, value_name = "FILE")]
    pub source_cacert: Option<PathBuf>,
    /// Client certificate for etcd
    #[arg(long, value_name = "FILE", requires = "source_key")]
    pub source_cert: Option<PathBuf>,
    /// Private key of the client certificate for etcd
    #[arg(long, value_name = "FILE", requires = "source_cert")]
    pub source_key: Option<PathBuf>,
    /// User of etcd, without a password after the name; it needs the role root, except for a mirror
    #[arg(long, value_name = "NAME")]
    pub source_user: Option<String>,
    /// File with the password of that user [default: ask for it]
    #[arg(long, value_name = "FILE", requires = "source_user")]
    pub source_password_file: Option<String>,
}

/// The etcd that a node follows.
#[derive(Debug)]
pub struct MirrorSettings {
    /// Client URLs, separated by commas.
    pub urls: String,
    /// The certificates and the user for these URLs.
    pub access: SourceOptions,
}
