//! Reads what `remex import` and `remex serve --mirror` need to reach a running etcd.

use remex_client::Endpoint;
use remex_daemon::settings::SourceOptions;
use remex_migrate::import::{Credentials, Link};
use remex_tls::ClientTls;

use super::{credentials, without_prefix};
use crate::terminal::exit::Failure;

/// Reads the files and the password. Returns a link that has not connected yet, and the URLs for messages.
pub(crate) async fn open(access: &SourceOptions, urls: &str) -> Result<(Link, String), Failure> {
    let endpoints = Endpoint::parse_list(urls).map_err(|error| {
        Failure::usage(error)
            .hint("name a client URL of etcd, such as http://127.0.0.1:2379, or an existing file")
    })?;
    let endpoints = without_prefix(endpoints)?;
    let identity = access.source_cert.as_deref().zip(access.source_key.as_deref());
    let has_files = access.source_cacert.is_some() || identity.is_some();
    let tls = (has_files || endpoints.iter().any(|it| it.tls().is_some()))
        .then(|| ClientTls::load_foreign(access.source_cacert.as_deref(), identity))
        .transpose()
        .map_err(|error| {
            Failure::usage(error).hint("check --source-cacert, --source-cert and --source-key")
        })?;
    let credentials = match &access.source_user {
        None => Credentials::None,
        Some(name) => {
            let file = access.source_password_file.as_deref();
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
