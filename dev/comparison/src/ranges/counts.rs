//! How the time of a count grows with the number of keys, beside writes that create, overwrite and delete keys.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};

use super::range::{
    COUNT, COUNT_ONLY, REVISION, Range, SERIALIZABLE, encode_put, key_name, new_name_beside,
};
use crate::cluster::Cluster;
use crate::grpc::{Connection, Message, Request};
use crate::process::quantile;
use crate::run::Run;
use crate::wait;

const VALUE_BYTES: usize = 256;
const WRITES_PER_SECOND: u64 = 2000;

/// A step of the writer is a creation, an overwrite and a deletion.
const STEP_WRITES: u32 = 3;

/// The puts of this many steps fit into the initial window of HTTP/2.
const BATCH_STEPS_MAX: u32 = 100;

/// The duration of the counts at the current revision, and then of those at the revision before the writes.
const SECONDS: u64 = 5;

/// Between two counts, and between two batches of writes.
const PAUSE: Duration = Duration::from_millis(10);

#[derive(Debug)]
struct Count {
    range: Range,
    revision: u64,
    result: u64,
    time: Duration,
}

#[derive(Debug)]
struct Change {
    key: u64,
    revision: u64,
}

/// The acknowledged writes that change a count.
#[derive(Debug, Default)]
struct Changes {
    creations: Vec<Change>,
    deletions: Vec<Change>,
}

#[derive(Debug)]
struct Writer {
    client: Connection,
    keys: u64,
    /// The odd keys that still exist, in random order. Only even keys are overwritten, so an overwrite creates no key.
    deletable: Vec<u64>,
    changes: Changes,
}

pub(crate) fn measure(run: &mut Run) {
    for (name, keys) in [("counts.small", 100_000), ("counts.large", 1_000_000)] {
        let keys = run.scale(keys);
        run.on_each_store(|run, cluster| measure_size(run, cluster, name, keys));
    }
}

fn measure_size(run: &mut Run, cluster: &Cluster, name: &str, keys: u64) -> anyhow::Result<()> {
    run.fill(cluster, &format!("--keys {keys} --value-bytes {VALUE_BYTES}"))?;
    let mut writer = Writer::new(cluster.connect_to_leader()?, keys);
    let mut client = cluster.connect_to_leader()?;
    let before_writes = count_once(&mut client, keys, None)?.revision;
    let due_rate = u32::try_from(run.scale(WRITES_PER_SECOND))?;
    let is_done = AtomicBool::new(false);
    let (current, earlier, rate) = thread::scope(|scope| {
        let writes = scope.spawn(|| writer.write_until(&is_done, due_rate));
        let current = count_for(run.time(SECONDS), &mut client, keys, None);
        let earlier = count_for(run.time(SECONDS), &mut client, keys, Some(before_writes));
        is_done.store(true, Ordering::Relaxed);
        (current, earlier, writes.join().expect("the writer does not panic"))
    });
    let target = cluster.store.grpc();
    run.record(&format!("{name}.writes"), target, rate?);
    for (figure, counts) in [("current", current?), ("earlier", earlier?)] {
        counts.iter().try_for_each(|count| writer.changes.check(count))?;
        let mut times = Vec::from_iter(counts.iter().map(|count| count.time));
        let median = quantile(&mut times, 50).context("the client has sent no count")?;
        run.record(&format!("{name}.{figure}"), target, median.as_secs_f64() * 1e6);
    }
    Ok(())
}

fn count_for(
    time: Duration,
    client: &mut Connection,
    keys: u64,
    revision: Option<u64>,
) -> anyhow::Result<Vec<Count>> {
    let begin = Instant::now();
    let mut counts = Vec::new();
    while begin.elapsed() < time {
        counts.push(count_once(client, keys, revision)?);
        wait::sleep(PAUSE)?;
    }
    Ok(counts)
}

fn count_once(client: &mut Connection, keys: u64, revision: Option<u64>) -> anyhow::Result<Count> {
    let range = Range::choose(keys);
    // A linearizable read would also wait for the other nodes, which could hide the growth.
    let mut request = range.encode().number(COUNT_ONLY, 1).number(SERIALIZABLE, 1);
    if let Some(revision) = revision {
        request = request.number(REVISION, revision);
    }
    let begin = Instant::now();
    let response = client.call("KV/Range", &request)?;
    let time = begin.elapsed();
    let revision = revision.unwrap_or(Message(&response).revision());
    Ok(Count { range, revision, result: Message(&response).number(COUNT), time })
}

impl Changes {
    fn check(&self, count: &Count) -> anyhow::Result<()> {
        let Count { range, revision, result, .. } = *count;
        let is_visible = |it: &&Change| it.revision <= revision && range.contains(it.key);
        let created = self.creations.iter().filter(is_visible).count() as u64;
        let deleted = self.deletions.iter().filter(is_visible).count() as u64;
        let expected = range.count_keys() + created - deleted;
        ensure!(
            result == expected,
            "the store has counted {result} keys in {range:?} at revision {revision}, not {expected}"
        );
        Ok(())
    }
}

impl Writer {
    fn new(client: Connection, keys: u64) -> Self {
        let mut deletable = Vec::from_iter((1..keys).step_by(2));
        fastrand::shuffle(&mut deletable);
        Self { client, keys, deletable, changes: Changes::default() }
    }

    /// Returns the writes per second that the store has acknowledged.
    fn write_until(&mut self, is_done: &AtomicBool, due_rate: u32) -> anyhow::Result<f64> {
        let begin = Instant::now();
        let mut steps = 0;
        while !is_done.load(Ordering::Relaxed) {
            wait::sleep(PAUSE)?;
            let due_writes = u32::try_from((begin.elapsed() * due_rate).as_secs())?;
            let batch = BATCH_STEPS_MAX.min(due_writes / STEP_WRITES - steps);
            self.create_and_overwrite(batch)?;
            self.delete(batch)?;
            steps += batch;
        }
        Ok(f64::from(steps * STEP_WRITES) / begin.elapsed().as_secs_f64())
    }

    fn create_and_overwrite(&mut self, steps: u32) -> anyhow::Result<()> {
        let value = remex_testkit::random_text(&mut fastrand::Rng::new(), VALUE_BYTES);
        let created = Vec::from_iter((0..steps).map(|_| fastrand::u64(..self.keys)));
        let mut puts = Vec::new();
        for &key in &created {
            puts.push(encode_put(&new_name_beside(key), &value));
        }
        for _ in 0..steps {
            let even_key = 2 * fastrand::u64(..self.keys / 2);
            puts.push(encode_put(&key_name(even_key), &value));
        }
        self.client.call_all("KV/Put", &puts, |position, response| {
            if let Some(&key) = created.get(position) {
                let revision = Message(&response).revision();
                self.changes.creations.push(Change { key, revision });
            }
        })
    }

    fn delete(&mut self, steps: u32) -> anyhow::Result<()> {
        let kept = self.deletable.len().checked_sub(steps as usize);
        let keys = self.deletable.split_off(kept.context("no key is left to delete")?);
        let deletes = keys.iter().map(|&key| Request::default().bytes(1, key_name(key)));
        self.client.call_all("KV/DeleteRange", &Vec::from_iter(deletes), |position, response| {
            let revision = Message(&response).revision();
            self.changes.deletions.push(Change { key: keys[position], revision });
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn count_must_include_exactly_the_changes_of_its_range_and_revision() {
        let changes = Changes {
            creations: vec![Change { key: 10, revision: 5 }, Change { key: 11, revision: 6 }],
            deletions: vec![Change { key: 1, revision: 7 }],
        };
        let range = Range { first: 1, last: 10 };
        for (revision, expected) in [(4, 10), (5, 11), (6, 11), (7, 10)] {
            for result in 9..=12 {
                let count = Count { range, revision, result, time: Duration::ZERO };
                assert_eq!(changes.check(&count).is_ok(), result == expected, "{count:?}");
            }
        }
    }
}
