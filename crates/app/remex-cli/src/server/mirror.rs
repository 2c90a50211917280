//! [`SourceOptions`]: how `remex import` and `remex serve --mirror` reach a running etcd.

use std::path::PathBuf;

use clap::Args;
use remex_client::Endpoint;
use remex_migrate::import::{Credentials, Link};
use remex_tls::ClientTls;

use crate::options::credentials;
use crate::terminal::exit::Failure;

// Clap would print a doc comment as the description of the command.
#[derive(Debug, Args)]
pub(crate) struct SourceOptions {
    /// File with the CAs of etcd
    #[arg(long, value_name = "FILE")]
    pub(crate) source_cacert: Option<PathBuf>,
    /// Client certificate for etcd
    #[arg(long, value_name = "FILE", requires = "source_key")]
    pub(crate) source_cert: Option<PathBuf>,
    /// Private key of the client certificate for etcd
    #[arg(long, value_name = "FILE", requires = "source_cert")]
    pub(crate) source_key: Option<PathBuf>,
    /// User of etcd, without a password after the name; it needs the role root, except for a mirror
    #[arg(long, value_name = "NAME")]
    pub(crate) source_user: Option<String>,
    /// File with the password of that user [default: ask for it]
    #[arg(long, value_name = "FILE", requires = "source_user")]
    pub(crate) source_password_file: Option<String>,
}

impl SourceOptions {
    /// Reads the files and the password. Returns a link that has not connected yet, and the URLs for messages.
    pub(crate) async fn open(&self, urls: &str) -> Result<(Link, String), Failure> {
        let endpoints = Endpoint::parse_list(urls).map_err(|error| {
            Failure::usage(error).hint(
                "name a client URL of etcd, such as http://127.0.0.1:2379, or an existing file",
            )
        })?;
        let endpoints = crate::options::without_prefix(endpoints)?;
        let identity = self.source_cert.as_deref().zip(self.source_key.as_deref());
        let has_files = self.source_cacert.is_some() || identity.is_some();
        let tls = (has_files || endpoints.iter().any(|it| it.tls().is_some()))
            .then(|| ClientTls::load_foreign(self.source_cacert.as_deref(), identity))
            .transpose()
            .map_err(|error| {
                Failure::usage(error).hint("check --source-cacert, --source-cert and --source-key")
            })?;
        let credentials = match &self.source_user {
            None => Credentials::None,
            Some(name) => {
                let file = self.source_password_file.as_deref();
                let password = credentials::password(file, "Password in etcd:").await?;
                Credentials::Password(name.clone(), password.text)
            }
        };
        let members = endpoints.iter().map(|endpoint| {
            let uses_tls = has_files || endpoint.tls().is_some();
            let tls = if uses_tls { tls.clone() } else { None };
            (endpoint.authority(), tls)
        });
        let urls: Vec<String> = endpoints.iter().map(ToString::to_string).collect();
        Ok((Link::unconnected(members.collect(), credentials), urls.join(",")))
    }
}

/// The etcd that a node follows.
#[derive(Debug)]
pub(crate) struct MirrorSettings {
    pub(crate) urls: String,
    pub(crate) access: SourceOptions,
}

impl MirrorSettings {
    /// Reads the files for etcd, without a connection.
    pub(super) async fn open(&self) -> Result<(Link, String), Failure> {
        self.access.open(&self.urls).await
    }
}
