//! The renewal of a lease.

use std::time::{Duration, Instant};

use remex_model::{Error, ErrorCode, ErrorKind, Write};
use tokio::time::{sleep, sleep_until};

use crate::Call;
use crate::deadline::now;

/// A lease is renewed after its time to live divided by this number.
const RENEWAL_PART: u32 = 3;

/// Renews a lease for as long as one of its futures is polled.
#[derive(Debug)]
pub struct Renewal {
    call: Call,
    lease: u64,
    ttl: Duration,
    /// The time before the last confirmed renewal was sent. The cluster cannot end the lease earlier than `ttl` after it.
    asked_at: Instant,
}

impl Renewal {
    /// `ttl` is the granted time to live, which can be longer than the requested one. `asked_at` is the time before the
    /// grant was sent.
    pub fn new(call: &Call, lease: u64, ttl: Duration, asked_at: Instant) -> Self {
        // An attempt without a response must leave time for another one.
        Self { call: call.restarted_with(ttl / RENEWAL_PART), lease, ttl, asked_at }
    }

    /// Renews the lease until it may have ended: it has, or the cluster has confirmed no renewal within the time to
    /// live. The owner must then stop the work that the lease protects.
    pub async fn until_lost(mut self) {
        loop {
            let end = self.asked_at + self.ttl;
            tokio::select! {
                // A process that has paused for too long must not extend the lease that it gives up.
                biased;
                () = sleep_until(end.into()) => return,
                renewed = self.renew() => if renewed.is_err() { return },
            }
        }
    }

    /// Renews the lease until it has ended or the caller has lost its access, and returns that error. Continues through
    /// an outage of any length, because no lease ends without a quorum.
    pub async fn until_ended(mut self) -> Error {
        loop {
            if let Err(error) = self.renew().await {
                return error;
            }
        }
    }

    /// Waits until the next renewal is due, and repeats it until the cluster confirms it or it can never succeed.
    async fn renew(&mut self) -> Result<(), Error> {
        let pause = self.ttl / RENEWAL_PART;
        sleep_until((self.asked_at + pause).into()).await;
        loop {
            let asked_at = now();
            match self.call.write_all(vec![Write::RenewLease { lease: self.lease }]).await {
                Ok(_) => {
                    self.asked_at = asked_at;
                    return Ok(());
                }
                Err(error) if error.code == ErrorCode::LeaseNotFound => return Err(error),
                Err(error) if error.code.kind() == ErrorKind::Denied => return Err(error),
                Err(_) => sleep(pause / RENEWAL_PART).await,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::time::timeout;

    use super::*;
    use crate::fake::{Fake, Fault, fake_call};

    const TTL: Duration = Duration::from_secs(9);

    async fn granted() -> (Arc<Fake>, Renewal) {
        let (fake, call) = fake_call();
        call.write_all(vec![Write::grant_lease(7, TTL).unwrap()]).await.unwrap();
        (fake, Renewal::new(&call, 7, TTL, now()))
    }

    #[tokio::test(start_paused = true)]
    async fn lease_is_renewed_after_each_third_of_its_time() {
        let (fake, renewal) = granted().await;
        assert!(timeout(Duration::from_secs(13), renewal.until_lost()).await.is_err());
        assert_eq!(fake.state().store.renewal_seconds, [3, 6, 9, 12]);
    }

    #[tokio::test(start_paused = true)]
    async fn failed_renewals_are_repeated_before_the_lease_ends() {
        let (fake, renewal) = granted().await;
        fake.fail_writes([Fault::Error(ErrorCode::NoLeader); 3]);
        assert!(timeout(Duration::from_secs(10), renewal.until_ended()).await.is_err());
        assert_eq!(fake.state().store.renewal_seconds, [6, 9]);
    }

    #[tokio::test(start_paused = true)]
    async fn renewal_without_response_is_repeated_before_the_lease_ends() {
        let (fake, renewal) = granted().await;
        fake.fail_writes([Fault::NoResponse]);
        assert!(timeout(TTL, renewal.until_ended()).await.is_err());
        assert_eq!(fake.state().store.renewal_seconds, [7]);
    }

    #[tokio::test(start_paused = true)]
    async fn lease_is_lost_one_time_to_live_after_its_last_confirmed_renewal() {
        let (fake, renewal) = granted().await;
        let start = now();
        let outage = async {
            sleep(Duration::from_secs(4)).await;
            fake.fail_writes([Fault::Error(ErrorCode::NoLeader); 100]);
        };
        tokio::join!(renewal.until_lost(), outage);
        assert_eq!((now() - start).as_secs(), 3 + 9);
    }

    #[tokio::test(start_paused = true)]
    async fn paused_owner_does_not_renew_its_lost_lease() {
        let (fake, renewal) = granted().await;
        sleep(TTL * 2).await;
        renewal.until_lost().await;
        assert!(fake.state().store.renewal_seconds.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn renewal_outlasts_an_outage_and_ends_with_the_lease_or_the_access() {
        for code in [ErrorCode::LeaseNotFound, ErrorCode::Denied, ErrorCode::Unauthenticated] {
            let (fake, renewal) = granted().await;
            fake.fail_writes([Fault::Error(ErrorCode::NoLeader); 100]);
            fake.fail_writes([Fault::Error(code)]);
            assert_eq!(renewal.until_ended().await.code, code);
        }
    }
}
