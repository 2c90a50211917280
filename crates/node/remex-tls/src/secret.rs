//! The secret with which nodes authenticate each other without TLS.

use std::collections::BTreeSet;
use std::path::Path;

use remex_input::text;
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};

use crate::{Error, failed};

/// Length of a nonce.
pub const NONCE_BYTES: usize = 32;

const SECRET_BYTES_MIN: usize = 16;
const SECRET_BYTES_MAX: u64 = 4 * 1024 * 1024;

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
///
/// A node proves that it knows the bytes of its own file, including a byte-order mark, because earlier releases accept
/// only that proof. It also accepts a proof for the same text in a file with another encoding or other line ends.
#[derive(Clone, Debug)]
pub struct PeerSecret {
    own: hmac::Key,
    other_forms: Vec<hmac::Key>,
}

impl PeerSecret {
    /// Uses these bytes as the secret. White space at both ends does not count.
    ///
    /// # Errors
    /// Fails if the secret has less than 16 bytes.
    pub fn new(secret: &[u8]) -> Result<Self, Error> {
        let forms = text::saved_forms(secret);
        let secret = secret.trim_ascii();
        if secret.len() < SECRET_BYTES_MIN {
            return Err(Error::new(format!(
                "the peer secret has {} bytes, but needs at least {SECRET_BYTES_MIN}",
                secret.len()
            )));
        }
        let key = |bytes: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, bytes);
        let forms: BTreeSet<&[u8]> = forms.iter().map(|form| form.trim_ascii()).collect();
        let forms = forms.into_iter().filter(|form| form.len() >= SECRET_BYTES_MIN);
        Ok(Self { own: key(secret), other_forms: forms.map(key).collect() })
    }

    /// Reads the secret from a file.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or the secret is too short.
    pub fn read(path: &Path) -> Result<Self, Error> {
        let secret = text::read_bytes(path, SECRET_BYTES_MAX);
        Self::new(&secret.map_err(|error| Error::new(error.message()))?)
            .map_err(failed(path.display()))
    }

    /// Returns the proof that one end knows the secret. `nonces` contains a new nonce from each end.
    pub fn prove(&self, side: Side, nonces: &[u8]) -> Vec<u8> {
        hmac::sign(&self.own, &message(side, nonces)).as_ref().to_vec()
    }

    /// Checks the result of [`PeerSecret::prove`] in constant time.
    pub fn verify(&self, side: Side, nonces: &[u8], proof: &[u8]) -> bool {
        self.key_of(side, nonces, proof).is_some()
    }

    /// Checks the proof of the connecting node. Returns the proof of the accepting node, for the same form of the secret.
    pub fn answer(&self, nonces: &[u8], proof: &[u8]) -> Option<Vec<u8>> {
        let key = self.key_of(Side::Connecting, nonces, proof)?;
        Some(hmac::sign(key, &message(Side::Accepting, nonces)).as_ref().to_vec())
    }

    fn key_of(&self, side: Side, nonces: &[u8], proof: &[u8]) -> Option<&hmac::Key> {
        let message = message(side, nonces);
        let mut keys = std::iter::once(&self.own).chain(&self.other_forms);
        keys.find(|key| hmac::verify(key, &message, proof).is_ok())
    }
}

fn message(side: Side, nonces: &[u8]) -> Vec<u8> {
    [b"remex peer secret", &[side as u8][..], nonces].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the proof of a release that takes the bytes of the file as the secret.
    fn released_proof(file: &[u8], side: Side) -> Vec<u8> {
        let key = hmac::Key::new(hmac::HMAC_SHA256, file.trim_ascii());
        hmac::sign(&key, &message(side, b"nonces")).as_ref().to_vec()
    }

    #[test]
    fn nodes_accept_each_other_however_their_files_were_saved() {
        let utf16 = "\u{feff}0123456789\r\nabcdef\r\n".encode_utf16().flat_map(u16::to_le_bytes);
        let files: [Vec<u8>; 3] =
            ["0123456789\nabcdef\n".into(), "\u{feff}0123456789\r\nabcdef".into(), utf16.collect()];
        for connecting in &files {
            let proof = PeerSecret::new(connecting).unwrap().prove(Side::Connecting, b"nonces");
            assert_eq!(proof, released_proof(connecting, Side::Connecting));
            for accepting in &files {
                let answer = PeerSecret::new(accepting).unwrap().answer(b"nonces", &proof);
                assert_eq!(answer, Some(released_proof(connecting, Side::Accepting)));
            }
            let other = PeerSecret::new(b"0123456789\nabcdeF").unwrap();
            assert_eq!(other.answer(b"nonces", &proof), None);
        }
    }

    #[test]
    fn binary_secret_keeps_its_bytes_and_short_forms_are_refused() {
        for file in [&[0xfe; 32][..], "\u{feff}".repeat(6).as_bytes()] {
            let secret = PeerSecret::new(file).unwrap();
            assert!(secret.answer(b"nonces", &released_proof(file, Side::Connecting)).is_some());
            assert_eq!(secret.answer(b"nonces", &released_proof(b"", Side::Connecting)), None);
        }
    }
}
