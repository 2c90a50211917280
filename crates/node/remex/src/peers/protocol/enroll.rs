//! A new node exchanges a join token for its certificate. The private key never leaves the new node.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use remex_model::{Error, ErrorCode};
use remex_tls::{Files, JoinToken, NewKey, Subject};

use super::authenticate::{self, JOIN_TOKEN};
use super::ca_request::CaRequest;
use super::frame;
use super::request::PeerRequest;
use super::response::PeerResponse;

/// Time limit of one attempt.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Creates a private key, and requests its certificate from the member at a peer address. Writes the key, the
/// certificate and the trusted CAs to `files`.
///
/// # Errors
/// [`ErrorCode::NotReady`] if a retry or another member can succeed. Another code if the token is invalid, a running
/// member has the name, the certificate is unusable, or a file cannot be written.
pub async fn enroll(
    address: &str,
    token: &JoinToken,
    node: &Subject,
    files: &Files,
) -> Result<(), Error> {
    let internal = |error: remex_tls::Error| Error::new(ErrorCode::Internal, error.to_string());
    let key = NewKey::generate().map_err(internal)?;
    let Subject { name, hosts, .. } = node.clone();
    let request =
        CaRequest::Sign { token: token.clone(), name, hosts, public_key: key.public_key() };
    let addresses = remex_tls::dns::resolve(address).await;
    let addresses =
        addresses.map_err(|error| Error::new(ErrorCode::NotReady, error.to_string()))?;
    let exchange = async {
        let mut socket = remex_tls::connect_tcp(&*addresses).await?;
        let accepted = authenticate::request(&mut socket, JOIN_TOKEN).await?;
        accepted.ok_or_else(|| io::Error::other("the node runs without TLS"))?;
        let mut stream = token.connect(socket).await?;
        frame::write(&mut stream, |out| PeerRequest::Ca(request).encode(out)).await?;
        let payload =
            frame::read(&mut stream, &mut BytesMut::new(), frame::HANDSHAKE_BYTES_MAX).await?;
        PeerResponse::decode(payload).map_err(io::Error::other)
    };
    match frame::within(TIMEOUT, exchange).await {
        Ok(PeerResponse::Certificate(certificate)) => token
            .verify_certificate(&certificate)
            .and_then(|()| token.store_trusted(files))
            .and_then(|()| key.store(files, &certificate))
            .map_err(internal),
        Ok(PeerResponse::Error(error)) => Err(error),
        Ok(other) => {
            Err(Error::new(ErrorCode::Internal, format!("unexpected response: {other:?}")))
        }
        Err(error) => Err(match remex_tls::explain_refusal(&error) {
            Some(reason) => Error::new(
                ErrorCode::OtherCluster,
                format!("the join token does not match the node: {reason}"),
            ),
            None => Error::new(ErrorCode::NotReady, error.to_string()),
        }),
    }
}
