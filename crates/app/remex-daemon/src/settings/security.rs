//! The settings for TLS, the peer secret and the join token.

use std::path::PathBuf;

use remex::SecurityOptions;
use remex_http::TlsClients;
use remex_input::hint::NodeOption::{RequireClientCert, SecurityTransition};
use remex_tls::Files;

use super::definitions::{
    CACERT, CERT, DROP_SECURITY, KEY, PEER_SECRET_FILE, REQUIRE_CLIENT_CERT, SECURITY_TRANSITION,
    SHARED_CERT, TLS, TOKEN_FILE,
};
use super::layers::{JOIN_TOKEN_VARIABLE, Layers};
use super::setting::Setting;
use crate::failure::Failure;

/// Where the certificates of a node are.
#[derive(Clone, Debug)]
pub(crate) enum Certificates {
    Directory(PathBuf),
    Files(Files),
}

/// Where the join token is.
#[derive(Debug)]
pub(crate) enum TokenSource {
    File(PathBuf),
    Variable,
}

/// The security settings of a server. They name secrets, but contain none.
#[derive(Debug)]
pub(crate) struct SecuritySettings {
    pub(crate) certificates: Option<Certificates>,
    /// Whether all nodes have the same certificate.
    pub(crate) shares_certificate: bool,
    pub(crate) peer_secret_file: Option<PathBuf>,
    pub(crate) join_token: Option<TokenSource>,
    pub(crate) transition: bool,
    pub(crate) clients: TlsClients,
    pub(crate) options: SecurityOptions,
    /// Variables that would turn a protection on, but are empty.
    pub(crate) empty_variables: Vec<String>,
}

impl SecuritySettings {
    pub(super) fn from_layers(layers: &Layers) -> Result<Self, Failure> {
        let transition = layers.is_on(&SECURITY_TRANSITION)?;
        let clients = match (transition, layers.is_on(&REQUIRE_CLIENT_CERT)?) {
            (false, false) => TlsClients::Encrypted,
            (false, true) => TlsClients::WithCertificate,
            (true, false) => TlsClients::AlsoPlain,
            (true, true) => {
                return Err(Failure::usage(format!(
                    "{SecurityTransition} accepts clients without TLS"
                ))
                .remedy(format!("add {RequireClientCert} when you remove {SecurityTransition}")));
            }
        };
        let join_token = match layers.optional(&TOKEN_FILE)? {
            Some(file) if !layers.is_from_variable(TOKEN_FILE.name) => {
                Some(TokenSource::File(file))
            }
            _ if layers.has_variable(JOIN_TOKEN_VARIABLE) => Some(TokenSource::Variable),
            // Client commands read the token of a user from `REMEX_TOKEN_FILE`.
            file => {
                file.filter(|file| remex_tls::JoinToken::read(file).is_ok()).map(TokenSource::File)
            }
        };
        let mut options = SecurityOptions::default();
        options.requires_client_cert = Some(clients == TlsClients::WithCertificate);
        options.dropped = layers.optional(&DROP_SECURITY)?.unwrap_or_default();
        let protections: [&Setting; 4] = [&TLS, &CERT, &PEER_SECRET_FILE, &REQUIRE_CLIENT_CERT];
        let empty_variables = protections.iter().filter_map(|it| layers.empty_variable(it));
        let certificates = certificates(layers, join_token.is_some())?;
        let shares_certificate = layers.is_on(&SHARED_CERT)?;
        if shares_certificate && !matches!(certificates, Some(Certificates::Files(_))) {
            return Err(Failure::usage("--shared-cert needs --cert, --key and --cacert")
                .remedy("add these options, and leave --tls and the join token out"));
        }
        Ok(Self {
            certificates,
            shares_certificate,
            peer_secret_file: layers.optional(&PEER_SECRET_FILE)?,
            join_token,
            transition,
            clients,
            options,
            empty_variables: empty_variables.collect(),
        })
    }
}

fn certificates(layers: &Layers, has_join_token: bool) -> Result<Option<Certificates>, Failure> {
    let files = [&CERT, &KEY, &CACERT];
    let directory = layers.optional(&TLS)?;
    if directory.is_some() || has_join_token {
        // The variables may be set for client commands.
        let mut given = files.into_iter().filter(|file| layers.is_given(file.name));
        return match given.find(|file| !layers.is_from_variable(file.name)).map(|file| file.name) {
            Some(name) => Err(Failure::usage(format!(
                "--{name} cannot be combined with --tls or a join token"
            ))
            .remedy(format!("leave --{name} out"))),
            None => Ok(directory.map(Certificates::Directory)),
        };
    }
    let [cert, key, cacert] = files.map(|file| layers.optional(file));
    match (cert?, key?, cacert?) {
        (Some(cert), Some(key), Some(cacert)) => {
            Ok(Some(Certificates::Files(Files { cert, key, cacert, ca_key: None })))
        }
        (None, None, cacert) if cacert.is_none() || layers.is_from_variable(CACERT.name) => {
            Ok(None)
        }
        _ => Err(Failure::usage("a node needs all of --cert, --key and --cacert")
            .remedy("add the missing options, or use --tls DIR")),
    }
}
