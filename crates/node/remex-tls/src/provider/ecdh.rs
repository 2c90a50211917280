//! The key exchange with the curve P-521.

use p521::elliptic_curve::sec1::ToSec1Point;
use p521::elliptic_curve::zeroize::Zeroizing;
use p521::{PublicKey, SecretKey};
use ring::rand::{SecureRandom, SystemRandom};
use rustls::crypto::{ActiveKeyExchange, SharedSecret, SupportedKxGroup};
use rustls::{Error, NamedGroup, PeerMisbehaved};

use crate::key_type::UNCOMPRESSED_POINT;

#[derive(Debug)]
pub(super) struct P521Group;

struct Exchange {
    secret: SecretKey,
    public: Vec<u8>,
}

impl SupportedKxGroup for P521Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let mut bytes = Zeroizing::new([0; 66]);
        SystemRandom::new().fill(&mut *bytes).or(Err(Error::FailedToGetRandomBytes))?;
        // This leaves 521 random bits. They are no valid key with a probability below 2^-259.
        bytes[0] &= 1;
        let secret = SecretKey::from_slice(&*bytes).or(Err(Error::FailedToGetRandomBytes))?;
        let public = secret.public_key().to_sec1_point(false).as_bytes().to_vec();
        Ok(Box::new(Exchange { secret, public }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

impl ActiveKeyExchange for Exchange {
    fn complete(self: Box<Self>, remote: &[u8]) -> Result<SharedSecret, Error> {
        // TLS allows no other form of a point: RFC 8446, section 4.2.8.2.
        if remote.first() != Some(&UNCOMPRESSED_POINT) {
            return Err(PeerMisbehaved::InvalidKeyShare.into());
        }
        let remote = PublicKey::from_sec1_bytes(remote).or(Err(PeerMisbehaved::InvalidKeyShare))?;
        let shared = self.secret.diffie_hellman(&remote);
        Ok(SharedSecret::from(&shared.raw_secret_bytes()[..]))
    }

    fn pub_key(&self) -> &[u8] {
        &self.public
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}
