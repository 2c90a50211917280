//! The secret with which nodes authenticate each other without TLS.

use std::path::Path;

use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};

use crate::{Error, failed, files};

/// Length of a nonce.
pub const NONCE_BYTES: usize = 32;

const SECRET_BYTES_MIN: usize = 16;

/// Returns random bytes.
///
/// # Errors
/// Fails if the system returns no random numbers.
pub fn nonce() -> Result<[u8; NONCE_BYTES], Error> {
    let mut nonce = [0; NONCE_BYTES];
    SystemRandom::new()
        .fill(&mut nonce)
        .map_err(failed("the system returned no random numbers"))?;
    Ok(nonce)
}

/// The end of a connection that sends a proof. The proof of one end is never valid for the other end.
#[derive(Clone, Copy, Debug)]
pub enum Side {
    /// The node that has opened the connection.
    Connecting = 1,
    /// The node that has accepted the connection.
    Accepting = 2,
}

/// A secret that all nodes of a cluster know. The `Debug` output of the key shows only its algorithm.
#[derive(Clone, Debug)]
pub struct PeerSecret(hmac::Key);

impl PeerSecret {
    /// Uses these bytes as the secret. White space at both ends does not count.
    ///
    /// # Errors
    /// Fails if the secret has less than 16 bytes.
    pub fn new(secret: &[u8]) -> Result<Self, Error> {
        let secret = secret.trim_ascii();
        if secret.len() < SECRET_BYTES_MIN {
            return Err(Error(format!(
                "the peer secret has {} bytes, but needs at least {SECRET_BYTES_MIN}",
                secret.len()
            )));
        }
        Ok(Self(hmac::Key::new(hmac::HMAC_SHA256, secret)))
    }

    /// Reads the secret from a file.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or the secret is too short.
    pub fn read(path: &Path) -> Result<Self, Error> {
        Self::new(&files::read(path)?).map_err(failed(path.display()))
    }

    /// Returns the proof that one end knows the secret. `nonces` contains a new nonce from each end.
    pub fn prove(&self, side: Side, nonces: &[u8]) -> Vec<u8> {
        hmac::sign(&self.0, &message(side, nonces)).as_ref().to_vec()
    }

    /// Checks the result of [`PeerSecret::prove`] in constant time.
    pub fn verify(&self, side: Side, nonces: &[u8], proof: &[u8]) -> bool {
        hmac::verify(&self.0, &message(side, nonces), proof).is_ok()
    }
}

fn message(side: Side, nonces: &[u8]) -> Vec<u8> {
    [b"remex peer secret", &[side as u8][..], nonces].concat()
}
