//! One client renews a lease at the leader in a loop. Like etcd's client library, it keeps one stream open.

use std::time::{Duration, Instant};

use anyhow::ensure;

use crate::cluster::Cluster;
use crate::grpc::{Message, Request};
use crate::run::Run;

const TIME_TO_LIVE_SECONDS: u64 = 60;

pub(crate) fn measure(run: &mut Run) {
    run.on_each_store(|run, cluster| {
        for _ in 0..run.rounds() {
            let rate = renew(cluster, run.time(1))?;
            run.record("renewals.rate", cluster.store.grpc(), rate);
        }
        Ok(())
    });
}

/// Returns the renewals per second.
fn renew(cluster: &Cluster, time: Duration) -> anyhow::Result<f64> {
    let mut connection = cluster.connect_to_leader()?;
    let grant = Request::default().number(1, TIME_TO_LIVE_SECONDS);
    let lease = Message(&connection.call("Lease/LeaseGrant", &grant)?).number(2);
    let renewal = Request::default().number(1, lease);
    connection.begin("Lease/LeaseKeepAlive", &renewal)?;
    let begin = Instant::now();
    let mut renewals = 0;
    while begin.elapsed() < time {
        let seconds = Message(&connection.receive()?).number(3);
        ensure!(seconds == TIME_TO_LIVE_SECONDS, "a renewed lease has {seconds} s to live");
        renewals += 1;
        connection.send_next(&renewal)?;
    }
    Ok(f64::from(renewals) / begin.elapsed().as_secs_f64())
}
