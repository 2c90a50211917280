//! A client that holds a lease with some keys, renews it for a while, and then lets it end.

use remex_command::{Applied, Declined, Failure, Key, Op, Receipt, Value, Write, WriteResult};

use super::{Client, ClientKind, Operation};
use crate::checks::results;
use crate::environment::Environment;
use crate::settings::Fault;
use crate::violation::CheckResult;

/// The highest rate of a simulated clock in thousandths, with and without clock faults.
const CLOCK_RATES_MAX: [u64; 2] = [2_000, 1_020];

/// The lease of a client.
#[derive(Clone, Copy, Debug)]
pub(super) struct HeldLease {
    id: u64,
    ttl_ms: u64,
    /// Whether the current request starts the time to live.
    starts: bool,
}

impl Client {
    /// Grants or renews a lease, attaches another key to it, revokes it, or forgets it.
    pub(super) fn generate_lease_operation(&mut self, env: &mut Environment) -> Operation {
        let held = self.lease().filter(|_| !self.rng.chance(1_000));
        let (mut lease, writes) = match held {
            Some(lease) if self.rng.chance(7_000) => {
                (lease, vec![Write::RenewLease { lease: lease.id }])
            }
            Some(lease) if self.rng.chance(1_000) => {
                (lease, vec![Write::RevokeLease { lease: lease.id }])
            }
            Some(lease) => (lease, vec![self.put_leased(lease.id, env)]),
            None => {
                self.values += 1;
                let id = self.values;
                let lease = HeldLease { id, ttl_ms: self.rng.between(300, 4_000), starts: true };
                let grant = Write::GrantLease { lease: id, ttl_ms: lease.ttl_ms };
                (lease, vec![grant, self.put_leased(id, env)])
            }
        };
        lease.starts = !matches!(writes[..], [Write::Put { .. }]);
        self.kind = ClientKind::LeaseHolder(Some(lease));
        self.write(Vec::new(), Op::writes(writes), env)
    }

    fn lease(&self) -> Option<HeldLease> {
        match self.kind {
            ClientKind::LeaseHolder(lease) => lease,
            ClientKind::Load | ClientKind::User | ClientKind::Probe { .. } => None,
        }
    }

    fn put_leased(&mut self, lease: u64, env: &Environment) -> Write {
        let value = self.value(env);
        let key = Key::from(format!("leased-{lease}-{}", self.rng.below(3)).as_str());
        Write::Put { key, value: Value::raw(value.into_bytes()), lease }
    }

    /// Handles the response to a write of a lease or of its key.
    pub(super) fn complete_lease_write(
        &mut self,
        receipt: &Receipt,
        env: &mut Environment,
    ) -> CheckResult {
        let operation = self.current.take().expect("the client has an operation");
        let lease = self.lease().expect("the client has sent a request for its lease");
        match &receipt.applied {
            _ if matches!(results(receipt)[..], [WriteResult::Deleted { .. }]) => {
                env.coverage.leases_revoked += 1;
                self.kind = ClientKind::LeaseHolder(None);
            }
            Applied::Written(_) | Applied::Repeated(_) => {
                env.coverage.leases_renewed += u64::from(lease.starts);
                if lease.starts {
                    confirm(lease.id, &operation, env)?;
                }
            }
            Applied::Declined(Declined::Failed(Failure::LeaseNotFound(_))) => {
                let has_ended = env.checks.leases.has_ended(lease.id);
                ensure!(has_ended, "leases", "the lease {lease:?} is missing");
                self.kind = ClientKind::LeaseHolder(None);
            }
            other => return Err(("leases", format!("{operation:?} has the outcome {other:?}"))),
        }
        self.schedule_next(env);
        Ok(())
    }
}

/// Records that the cluster has confirmed an operation that starts the time to live of a lease.
pub(super) fn confirm(lease: u64, operation: &Operation, env: &mut Environment) -> CheckResult {
    let has_wrong_clocks = env.settings.faults.kinds.contains(&Fault::ClockRate);
    let rate_max = CLOCK_RATES_MAX[usize::from(!has_wrong_clocks)];
    env.checks.leases.confirmed(lease, operation.call_at, rate_max)
}
