//! Gives a starting node its certificates and its peer secret, and warns if the node has neither.

use std::path::Path;
use std::time::Duration;

use remex::{Config, ErrorCode, Security, SecurityOptions, offline};
use remex_client::Endpoint;
use remex_http::TlsClients;
use remex_input::hint::Hint::CompleteJoinToken;
use remex_input::hint::NodeOption::{Name, RequireClientCert, SecurityTransition};
use remex_input::lookup::{self, Need};
use remex_input::shell;
use remex_input::variable::variable;
use remex_tls::{
    Authority, Certificate, Files, JoinToken, NewKey, NodeTls, PeerSecret, Subject, VALIDITY,
};

use super::join;
use super::settings::{Certificates, JOIN_TOKEN_VARIABLE, Server, TokenSource};
use super::subject::with_host_name;
use super::writable::check_writable;
use crate::failure::{Failure, FailureKind};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::commands::secure";

/// Pause between two requests for a certificate.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Reads the certificates and the peer secret. Gets a missing certificate with the join token or the key of the CA.
pub(super) async fn prepare(server: &Server) -> Result<Security, Failure> {
    let files = match locate(server) {
        Some(Certificates::Files(files)) => Some(files),
        Some(Certificates::Directory(directory)) => Some(complete(&directory, server).await?),
        None => None,
    };
    load(files, server)
}

/// Like [`prepare`], but creates no file and contacts no node. Returns `None` if the start would first get a certificate.
pub(super) fn inspect(server: &Server) -> Result<Option<Security>, Failure> {
    let directory = match locate(server) {
        Some(Certificates::Directory(directory)) => directory,
        Some(Certificates::Files(files)) => return load(Some(files), server).map(Some),
        None => return load(None, server).map(Some),
    };
    let name = node_name(server);
    let files = Files::of_node(&directory, &name);
    if lookup::exists(&files.cert)? {
        return load(Some(files), server).map(Some);
    }
    match &server.security.join_token {
        Some(source) if read_token(source, &name)?.has_expired() => {
            return Err(expired(source, &name));
        }
        Some(_) if server.node.join.is_empty() && server.join_urls.is_empty() => {
            return Err(no_member());
        }
        Some(_) => {}
        None => {
            let subject = with_host_name(&name, Subject::node(&name, hosts(server)).hosts);
            // Signing checks that the CA is valid now. The certificate stays in memory.
            let signed = Authority::open(&directory)
                .and_then(|ca| ca.sign(&subject, &NewKey::generate()?.public_key(), VALIDITY));
            signed.map_err(|error| not_created(&directory, &subject, &error))?;
        }
    }
    check_writable(&directory)?;
    peer_secret(server).map(|_| None)
}

/// Returns where the certificates are, and warns about variables that name none.
fn locate(server: &Server) -> Option<Certificates> {
    let settings = &server.security;
    for variable in &settings.empty_variables {
        tracing::warn!(target: LOG_TARGET, %variable, "variable is empty, so it turns no protection on");
    }
    let from_token = server.node.data_dir.join("tls");
    // A node that has joined with a token keeps TLS when it starts without the token.
    let has_token = settings.join_token.is_some() || Authority::exists(&from_token);
    settings.certificates.clone().or(has_token.then_some(Certificates::Directory(from_token)))
}

fn peer_secret(server: &Server) -> Result<Option<PeerSecret>, Failure> {
    let Some(file) = &server.security.peer_secret_file else { return Ok(None) };
    // The usual remedy, a new secret, would lock this node out. Only a visible path is printed, because the user may
    // have typed the secret in its place.
    if let Err(error) = lookup::check_access(file, Need::Read)
        && error.path().symlink_metadata().is_ok()
    {
        return Err(Failure::usage(error));
    }
    PeerSecret::read(file).map(Some).map_err(|error| {
        Failure::usage(error)
            .remedy("create a secret: head -c 32 /dev/urandom | base64 > peer-secret")
    })
}

fn load(files: Option<Files>, server: &Server) -> Result<Security, Failure> {
    let settings = &server.security;
    let read = |files| match settings.shares_certificate {
        true => NodeTls::load_shared(files, &peer_host(&server.node)),
        false => NodeTls::load(files),
    };
    let tls = files.map(read).transpose().map_err(|error| {
        Failure::new(kind_of(&error), error)
            .remedy("to create or renew certificates, see: remex cert --help")
    })?;
    if let Some(tls) = tls.as_ref().filter(|tls| tls.subject().hosts.is_empty()) {
        tracing::warn!(
            target: LOG_TARGET,
            file = %tls.files().cert.display(),
            "certificate has no subject alternative names, so most clients refuse it; issue it again with \
             the hosts of this node in subjectAltName"
        );
    }
    let peer_secret = peer_secret(server)?;
    let needs_tls = |option| {
        Err(Failure::usage(format!("{option} has no effect without TLS")).remedy("add --tls DIR"))
    };
    match (&tls, &peer_secret) {
        (None, _) if settings.clients == TlsClients::WithCertificate => {
            needs_tls(RequireClientCert)
        }
        (None, None) if settings.transition => needs_tls(SecurityTransition),
        _ => Ok(Security { tls, peer_secret, transition: settings.transition }),
    }
}

/// Returns the host under which the other nodes reach this node.
fn peer_host(config: &Config) -> String {
    let Some(address) = &config.peer_advertise else { return config.peer_listen.ip().to_string() };
    let host = address.rsplit_once(':').map_or(address.as_str(), |(host, _)| host);
    host.trim_matches(['[', ']']).to_owned()
}

/// A service manager does not restart a node after a usage error, but a wrong clock can become right.
fn kind_of(error: &remex_tls::Error) -> FailureKind {
    if error.depends_on_clock() { FailureKind::Other } else { FailureKind::Usage }
}

/// Returns the files of this node in a directory. Creates its certificate if the certificate is missing, or lacks an
/// address of the node.
async fn complete(directory: &Path, server: &Server) -> Result<Files, Failure> {
    let name = node_name(server);
    let (files, wanted) = (Files::of_node(directory, &name), Subject::node(&name, hosts(server)));
    let mut hosts = wanted.hosts.clone();
    let exists = lookup::exists(&files.cert)?;
    if exists {
        let known = Certificate::read(&files.cert).map_err(Failure::usage)?.swap_remove(0).subject;
        if known.name != name || hosts.iter().all(|host| known.hosts.contains(host)) {
            return Ok(files);
        }
        hosts.extend(known.hosts);
    } else if let Some(source) = &server.security.join_token {
        return enroll(source, server, &with_host_name(&name, hosts), &files).await.map(|()| files);
    }
    let subject = with_host_name(&name, hosts);
    let (file, hosts) = (files.cert.display(), subject.hosts.join(","));
    let command = issue_command(directory, &subject);
    match Authority::open(directory).and_then(|ca| ca.issue(directory, &subject, VALIDITY)) {
        Ok(_) => tracing::info!(
            target: LOG_TARGET,
            %file, %hosts, "issued a certificate for this node"
        ),
        Err(reason) if exists => tracing::warn!(
            target: LOG_TARGET,
            %file, %reason,
            "certificate lacks an address of this node, so clients may refuse it; on the machine with ca.key, run: {command}"
        ),
        Err(error) => return Err(not_created(directory, &subject, &error)),
    }
    Ok(files)
}

fn node_name(server: &Server) -> String {
    offline::node_name(&server.node.data_dir).unwrap_or_else(|| server.node.node_name())
}

fn issue_command(directory: &Path, subject: &Subject) -> String {
    let quoted = shell::quoted(&directory.display().to_string());
    format!("remex cert issue {quoted} --node {}={}", subject.name, subject.hosts.join(","))
}

/// Returns the failure for a missing certificate that the CA in the directory cannot issue.
fn not_created(directory: &Path, subject: &Subject, error: &remex_tls::Error) -> Failure {
    let remedy = match Authority::exists(directory) {
        true => format!(
            "check {Name}, or run on the machine with ca.key: {}",
            issue_command(directory, subject)
        ),
        false => {
            format!("run: remex cert init {}", shell::quoted(&directory.display().to_string()))
        }
    };
    let file = Files::of_node(directory, &subject.name).cert;
    let message = format!("{} does not exist and cannot be created ({error})", file.display());
    Failure::new(kind_of(error), message).remedy(remedy)
}

/// Returns the hosts under which clients reach this node.
fn hosts(server: &Server) -> impl Iterator<Item = String> {
    let advertised = server.advertise.as_ref().and_then(|url| url.parse::<Endpoint>().ok());
    let host = match advertised {
        Some(url) => Some(url.host().to_owned()),
        None => Some(server.listen.ip()).filter(|ip| !ip.is_unspecified()).map(|ip| ip.to_string()),
    };
    host.into_iter().chain(server.allow_hosts.clone()).filter(|host| Subject::is_host(host))
}

/// Requests the certificate of this node from the nodes in `--join`, until the token expires.
async fn enroll(
    source: &TokenSource,
    server: &Server,
    subject: &Subject,
    files: &Files,
) -> Result<(), Failure> {
    let token = read_token(source, &subject.name)?;
    let new_token = new_token_remedy(source, &subject.name);
    let mut config = server.node.clone();
    join::resolve(&mut config, &server.join_urls, Some(token.client())).await;
    if config.join.is_empty() {
        return Err(no_member());
    }
    let mut logged = vec![String::new(); config.join.len()];
    while !token.has_expired() {
        for (address, logged) in config.join.iter().zip(&mut logged) {
            let Err(error) = remex::enroll(address, &token, subject, files).await else {
                tracing::info!(
                    target: LOG_TARGET,
                    file = %files.cert.display(), "received the certificate of this node"
                );
                return Ok(());
            };
            let message = format!("cannot get a certificate from {address}: {}", error.detail);
            match error.code {
                ErrorCode::NotReady if *logged == message => {}
                ErrorCode::NotReady => {
                    tracing::info!(
                        target: LOG_TARGET,
                        %address, reason = %error.detail, "cannot get a certificate yet, still retrying"
                    );
                    *logged = message;
                }
                ErrorCode::Internal => return Err(Failure::other(message)),
                _ => {
                    return Err(Failure::new(FailureKind::Denied, message)
                        .remedy(error.hint.as_deref().unwrap_or(&new_token)));
                }
            }
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    Err(expired(source, &subject.name))
}

fn read_token(source: &TokenSource, name: &str) -> Result<JoinToken, Failure> {
    let token = match source {
        TokenSource::File(file) => JoinToken::read(file).map_err(|error| error.to_string()),
        TokenSource::Variable => {
            let text = variable(JOIN_TOKEN_VARIABLE).unwrap_or_default();
            text.parse().map_err(|error| format!("{JOIN_TOKEN_VARIABLE}: {error}"))
        }
    };
    let new_token = new_token_remedy(source, name);
    token.map_err(|message| match source {
        // The user may have named the wrong file, such as a key, and must not be told to overwrite it.
        TokenSource::File(file) if file.metadata().is_ok_and(|file| file.len() > 0) => {
            Failure::usage(message).remedy(
                "check that --token-file names a file with the output of `remex cluster \
                 join-token`, in one line",
            )
        }
        TokenSource::File(_) | TokenSource::Variable => Failure::usage(message).remedy(&new_token),
    })
}

fn no_member() -> Failure {
    Failure::usage("a join token needs the address of a member").remedy(CompleteJoinToken)
}

fn expired(source: &TokenSource, name: &str) -> Failure {
    Failure::new(FailureKind::Denied, "the join token has expired")
        .remedy(new_token_remedy(source, name))
}

fn new_token_remedy(source: &TokenSource, name: &str) -> String {
    let place = match source {
        TokenSource::File(file) if lookup::exists(file).unwrap_or(false) => {
            file.display().to_string()
        }
        // The user may have typed the token itself, which no message may repeat.
        TokenSource::File(_) => "the file of --token-file".to_owned(),
        TokenSource::Variable => JOIN_TOKEN_VARIABLE.to_owned(),
    };
    format!(
        "run `remex cluster join-token` on a member, put its output into {place}, and start this \
         node again with the same command; if {name} has lost its disk, it then replaces its old member"
    )
}

/// Lists the addresses of the open ports in the options of the node.
pub(super) fn list_addresses(server: &Server, config: &Config, security: &mut SecurityOptions) {
    if let Some(etcd) = &server.etcd {
        return etcd.list_addresses(config, security);
    }
    let dialects = server.dialects.iter().map(|(_, address)| *address);
    security.client_addresses = [server.listen].into_iter().chain(dialects).collect();
    if config.security.tls.is_none() || config.security.transition {
        security.plain_addresses.clone_from(&security.client_addresses);
    }
}

/// Warns once if other machines can reach a port of this node without TLS.
pub(super) fn warn_if_open(server: &Server, config: &Config, security: &SecurityOptions) {
    let Security { tls, transition, .. } = &config.security;
    if *transition {
        tracing::warn!(
            target: LOG_TARGET,
            "this node still accepts unprotected connections; once all nodes and clients have \
             changed, restart it without {SecurityTransition}"
        );
    }
    let remedy = match server.etcd {
        Some(_) => "use https:// URLs with certificates",
        None if tls.is_some() => return,
        None => "run `remex cert init`, and start the node with --tls remex-tls",
    };
    if let Some(address) = security.open_without_tls(config) {
        tracing::warn!(
            target: LOG_TARGET,
            %address,
            "other machines can reach this node without TLS, so they may read and change its data; {remedy}"
        );
    }
}
