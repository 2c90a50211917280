//! [`Passwords`]: checks passwords, which is slow work that a client without credentials can request.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex};

use argon2::{Algorithm, Argon2, Params, Version};
use remex_input::text::BYTE_ORDER_MARK;
use remex_model::auth::{Name, PasswordHash, Rules, Secret};
use remex_model::{Error, ErrorCode};
use sha2::{Digest, Sha256};
use tokio::sync::Semaphore;

use crate::unpoisoned::lock;

/// Number of queues over which the names of users are spread.
const QUEUES: usize = 64;

/// bcrypt reads this many bytes of a password and its final zero.
const BCRYPT_KEY_BYTES_MAX: usize = 72;

/// The default of etcd.
const BCRYPT_COST: u32 = 10;

#[derive(Debug)]
pub(crate) struct Passwords {
    /// One thread checks and hashes passwords, so that other requests keep the remaining processors.
    pub(super) thread: Arc<Semaphore>,
    queues: [Semaphore; QUEUES],
    hasher: RandomState,
    /// For each user, the stored hash and a fast hash of the password that matched it. Hundreds of programs may share a user,
    /// and log in at the same moment.
    confirmed: Mutex<BTreeMap<Name, (PasswordHash, PasswordHash)>>,
}

impl Passwords {
    pub(crate) fn new() -> Self {
        Self {
            thread: Arc::new(Semaphore::new(1)),
            queues: std::array::from_fn(|_| Semaphore::new(1)),
            hasher: RandomState::new(),
            confirmed: Mutex::default(),
        }
    }

    /// Returns the queue in which checks for this name wait for the thread. The queues take turns, so many attempts for one
    /// user hardly delay the others.
    pub(super) fn queue(&self, user: &Name) -> &Semaphore {
        &self.queues[usize::from(self.hasher.hash_one(user.as_str()).to_le_bytes()[0]) % QUEUES]
    }

    /// Returns whether a password has the stored hash. Only a repeated right password is fast. Call this with the permit of
    /// the thread even then, because otherwise a fast response would let strangers test guesses without a limit.
    pub(super) fn check(
        &self,
        rules: &Rules,
        user: Name,
        password: &Secret,
        stored: PasswordHash,
    ) -> Result<bool, Error> {
        let hash =
            Sha256::new().chain_update(stored.salt).chain_update(&password.0).finalize().into();
        let known = lock(&self.confirmed).get(&user).copied();
        if known.is_some_and(|(slow, fast)| slow == stored && is_equal(&fast.hash, &hash)) {
            return Ok(true);
        }
        let is_right = has_hash(password, &stored)?;
        if is_right {
            let mut confirmed = lock(&self.confirmed);
            confirmed.retain(|user, _| rules.users.contains_key(user));
            confirmed.insert(user, (stored, PasswordHash { hash, ..stored }));
        }
        Ok(is_right)
    }
}

/// Returns whether a password has this hash. For Argon2id, a byte-order mark does not matter: earlier releases took the mark
/// at the start of a file as a part of the password.
fn has_hash(password: &Secret, stored: &PasswordHash) -> Result<bool, Error> {
    if let Some(parts) = stored.as_bcrypt() {
        let key: Vec<u8> = password.0.bytes().chain([0]).take(BCRYPT_KEY_BYTES_MAX).collect();
        let [output @ .., _] = bcrypt::bcrypt(parts.cost.into(), stored.salt, &key);
        return Ok(is_equal(&output, &parts.output));
    }
    let other = match password.0.strip_prefix(BYTE_ORDER_MARK) {
        Some(text) => text.to_owned(),
        None => format!("{BYTE_ORDER_MARK}{}", password.0),
    };
    Ok(is_equal(&argon2id(password, &stored.salt)?, &stored.hash)
        || is_equal(&argon2id(&Secret(other), &stored.salt)?, &stored.hash))
}

/// Compares in constant time.
fn is_equal<const N: usize>(a: &[u8; N], b: &[u8; N]) -> bool {
    a.iter().zip(b).fold(0, |bits, (a, b)| bits | (a ^ b)) == 0
}

/// Hashes a new password with a salt.
pub(super) type Hasher = fn(&Secret, [u8; 16]) -> Result<PasswordHash, Error>;

pub(super) fn strongest_hash(password: &Secret, salt: [u8; 16]) -> Result<PasswordHash, Error> {
    Ok(PasswordHash { salt, hash: argon2id(password, &salt)? })
}

/// Uses bcrypt, which etcd can check, unless it would ignore the end of the password.
pub(super) fn portable_hash(password: &Secret, salt: [u8; 16]) -> Result<PasswordHash, Error> {
    if password.0.len() > BCRYPT_KEY_BYTES_MAX {
        return strongest_hash(password, salt);
    }
    let parts = bcrypt::hash_with_salt(&password.0, BCRYPT_COST, salt).expect("the cost is valid");
    PasswordHash::from_bcrypt(parts.to_string().as_bytes())
}

/// Hashes a password with the parameters that OWASP recommends. They are part of the data format.
fn argon2id(password: &Secret, salt: &[u8]) -> Result<[u8; 32], Error> {
    let params = Params::new(19 * 1024, 2, 1, None).expect("the parameters are valid");
    let mut hash = [0; 32];
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
        .hash_password_into(password.0.as_bytes(), salt, &mut hash)
        .map_err(|error| {
            Error::new(ErrorCode::Internal, format!("cannot hash the password: {error}"))
        })?;
    Ok(hash)
}
