//! Opens the source of an import.

use std::fs::File;
use std::path::{Path, PathBuf};

use clap::Args;
use remex_client::Endpoint;
use remex_etcd::Code;
use remex_etcd::import::{Credentials, Error, EtcdSnapshot, Link};
use remex_input::lookup::{self, Need};
use remex_tls::ClientTls;

use crate::commands::cluster::snapshot::verify::read_start;
use crate::options::credentials;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::shell;

// Clap would print a doc comment as the description of the command.
#[derive(Debug, Args)]
pub(super) struct SourceOptions {
    /// File with the CAs of etcd
    #[arg(long, value_name = "FILE")]
    source_cacert: Option<PathBuf>,
    /// Client certificate for etcd
    #[arg(long, value_name = "FILE", requires = "source_key")]
    source_cert: Option<PathBuf>,
    /// Private key of the client certificate for etcd
    #[arg(long, value_name = "FILE", requires = "source_cert")]
    source_key: Option<PathBuf>,
    /// User of etcd with the role root, without a password after the name
    #[arg(long, value_name = "NAME")]
    source_user: Option<String>,
    /// File with the password of that user [default: ask for it]
    #[arg(long, value_name = "FILE", requires = "source_user")]
    source_password_file: Option<String>,
}

impl SourceOptions {
    pub(super) async fn connect(&self, urls: &[String]) -> Result<Link, Failure> {
        let endpoints = Endpoint::parse_list(&urls.join(",")).map_err(|error| {
            Failure::usage(error).hint(
                "name a client URL of etcd, such as http://127.0.0.1:2379, or an existing file",
            )
        })?;
        let endpoints = crate::options::without_prefix(endpoints)?;
        let identity = self.source_cert.as_deref().zip(self.source_key.as_deref());
        let tls = (self.source_cacert.is_some() || identity.is_some())
            .then(|| ClientTls::load(self.source_cacert.as_deref(), identity))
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
        let members = endpoints.iter().map(|it| (it.authority(), tls.clone().or(it.tls())));
        Link::connect(members.collect(), credentials).await.map_err(|status| {
            let exit =
                if status.code() == Code::Unavailable { Exit::Unavailable } else { Exit::Denied };
            Failure::new(exit, Error::Source(status)).hint(SOURCE_HINT)
        })
    }
}

pub(super) const SOURCE_HINT: &str = "check the URL of etcd and its port; TLS needs --source-cacert, and may need \
     --source-cert and --source-key; authentication needs --source-user root";

/// Reads a snapshot of etcd, or the database in a data directory of etcd.
pub(super) async fn read_file(arguments: &[String]) -> Result<EtcdSnapshot, Failure> {
    let [argument] = arguments else {
        return Err(Failure::usage("--from etcd-snapshot takes one file"));
    };
    let database = Path::new(argument).join("member/snap/db");
    lookup::check_access(&database, Need::Read)?;
    let path = if lookup::exists(&database)? { database } else { argument.into() };
    let name = path.display().to_string();
    let hint = "save a snapshot of etcd: etcdctl snapshot save FILE";
    if remex::offline::is_snapshot(&read_start(&path, hint)?) {
        let message = format!("{name} is a snapshot of Remex, not of etcd");
        return Err(Failure::new(Exit::CheckFailed, message).hint(format!(
            "to restore it: remex snapshot restore {} --data-dir DIR",
            shell::quoted(&name)
        )));
    }
    let reading = tokio::task::spawn_blocking(move || EtcdSnapshot::read(File::open(path)?));
    reading.await.expect("reading does not panic").map_err(|error| {
        Failure::new(Exit::CheckFailed, format!("{name} is not a valid snapshot of etcd: {error}"))
            .hint(hint)
    })
}
