//! Checks that the users and roles of etcd survive the adoption.

use remex_etcd::import::KeptAccounts;

use super::{Adoption, CHECK_ATTEMPTS, DATABASE};
use crate::server::etcd::EtcdSettings;
use crate::server::lost_accounts;
use crate::terminal::exit::Failure;

impl Adoption {
    /// Fails if an account would get lost. Returns the losses that the operator has accepted.
    ///
    /// The database is enough, because a change of the accounts that is only in the log stops the adoption anyway.
    pub(crate) fn check_accounts(&self, etcd: &EtcdSettings) -> Result<Vec<String>, Failure> {
        if self.is_complete {
            return Ok(Vec::new());
        }
        let read = || KeptAccounts::read(&self.data_dir.join(DATABASE));
        let mut accounts = read();
        for _ in 1..CHECK_ATTEMPTS {
            accounts = accounts.or_else(|_| read());
        }
        let losses = accounts.map_err(|error| self.unreadable(error))?.losses;
        lost_accounts::check(&losses, etcd.accepts_account_loss)
            .map_err(|failure| self.refuse(failure.message))?;
        Ok(losses)
    }
}
