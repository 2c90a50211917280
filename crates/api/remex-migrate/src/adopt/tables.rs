//! Checks and converts what etcd has apart from its keys: leases, accounts and the limits that its data needs.
//!
//! These tables are small and have no history. So `--prepare` does not store them, and the swap, which is the first start after
//! etcd has stopped, reads them anew.
//!
//! A *conversion* is the engine of the future node while it is filled. *Accounts* are users, roles and permissions, which
//! Remex calls its *rules*.

use remex::Config;
use remex::offline::adoption::{Conversion, Founding, SmallTables};
use remex_model::Limits;

use super::Adoption;
use crate::Failure;
use crate::conversion::raise_limits;
use crate::import::{Error, EtcdSnapshot, KeptAccounts};
use crate::lost_accounts;

impl Adoption {
    /// Fails if Remex cannot keep a user, a role, a permission or a way to log in, unless the operator accepts that. Returns one sentence for
    /// each accepted loss.
    pub(super) fn check_accounts(&self, etcd: &EtcdSnapshot) -> Result<Vec<String>, Failure> {
        let kept = KeptAccounts::of(etcd);
        let mut losses = Vec::new();
        if etcd.needs_authentication() {
            losses.extend(self.logins.find_loss(&kept));
        }
        losses.extend(kept.losses);
        lost_accounts::check(&losses, self.accepts_account_loss)
            .map_err(|failure| self.refuse(failure))?;
        Ok(losses)
    }

    /// Fails if Remex cannot store a key or a lease. Returns the limits under which clients can update all keys.
    pub(super) fn check_state(
        &self,
        etcd: &EtcdSnapshot,
        node: &Config,
    ) -> Result<Limits, Failure> {
        if let Some(id) = etcd.find_negative_lease() {
            return Err(self.refuse(Error::NegativeLease(id)).remedy("revoke it in etcd"));
        }
        // etcd may have longer keys and larger values than the limits of this node allow.
        let limits = raise_limits(node.limits.clone(), &etcd.needs())?;
        // As at the start of a node, a low limit for requests also lowers the default limit for values.
        Ok(limits.fitted())
    }

    /// Founds the cluster in memory: adds the tables and the members to a conversion that has all keys of etcd. Returns the
    /// tables, so that the caller can report or check them.
    ///
    /// `founding` has the members, and the entry after which the new log begins.
    pub(super) fn found(
        &self,
        conversion: &mut Conversion,
        founding: Founding,
        etcd: &EtcdSnapshot,
        node: &Config,
    ) -> Result<SmallTables, Failure> {
        let rules = KeptAccounts::rules_of(etcd).ok_or_else(|| {
            self.refuse("users are enabled, but none has the role root")
                .remedy("correct the user root in etcd")
        })?;
        // Each lease gets its full time to live again, as after a restart of etcd. `compacted` is the revision at which clients
        // have compacted etcd's history.
        let tables =
            SmallTables { leases: etcd.restarted_leases(), rules, compacted: etcd.compacted() };
        let limits = self.check_state(etcd, node)?;
        conversion
            .found(founding, tables.clone(), &limits)
            .map_err(|error| self.not_converted(&error))?;
        Ok(tables)
    }
}
