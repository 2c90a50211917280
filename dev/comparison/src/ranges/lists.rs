//! Pages, counts, sorts and filters on large values, after overwrites.

use std::thread;
use std::time::Instant;

use anyhow::ensure;

use super::range::{
    COUNT, COUNT_ONLY, LIMIT, MIN_MOD_REVISION, RECORDS, REVISION, Range, SORT_ORDER, SORT_TARGET,
    encode_put, key_name,
};
use crate::cluster::{Cluster, NODES};
use crate::grpc::{Connection, Message, Request};
use crate::run::Run;
use crate::wait;

const KEYS: u64 = 100_000;
const VALUE_BYTES: usize = 2048;
const PAGE_KEYS: u64 = 500;
const CLIENTS: usize = 10;

// The requests of one round. A put follows each page.
const OVERWRITES: u64 = KEYS / 10;
const COUNTS: u64 = 150;
const PAGES: u64 = 200;

/// The number of overwrites that a client sends at the same time.
const BATCH_PUTS: u64 = 10;

/// Linux counts processor time in steps of 10 ms, so a read is repeated for this time.
const READ_SECONDS: u64 = 2;

// Values of the enums `SortOrder` and `SortTarget`.
const ASCEND: u64 = 1;
const CREATE: u64 = 2;

#[derive(Clone, Copy, Debug)]
enum Read {
    Count,
    Page,
    First,
    FirstAt { revision: u64 },
    Oldest,
    ChangedSince { revision: u64 },
}

#[derive(Debug)]
struct Load<'a> {
    cluster: &'a Cluster,
    keys: u64,
    /// This key is in every range. It is created first and changed last, so the sort and the filter must find it.
    marked_key: u64,
    /// Each value is a part of this text.
    text: String,
}

pub(crate) fn measure(run: &mut Run) {
    run.on_each_store(|run, cluster| {
        let keys = run.scale(KEYS);
        let text = remex_testkit::random_text(&mut fastrand::Rng::new(), 1 << 20);
        let load = Load { cluster, keys, marked_key: keys / 2, text };
        load.put_marked_key()?;
        run.fill(cluster, &format!("--keys {keys} --value-bytes {VALUE_BYTES}"))?;
        for _ in 0..run.rounds() {
            load.measure_rates(run)?;
        }
        load.measure_costs(run)
    });
}

impl Load<'_> {
    fn measure_rates(&self, run: &mut Run) -> anyhow::Result<()> {
        let target = self.cluster.store.grpc();
        self.overwrite(run)?;
        let counts = self.repeat(run.scale(COUNTS), |client| self.read(client, Read::Count))?;
        run.record("lists.counts", target, counts);
        let pairs = self.repeat(run.scale(PAGES), |client| {
            self.read(client, Read::Page)?;
            self.put_random_keys(client, 1)
        })?;
        run.record("lists.mixed", target, 2.0 * pairs);
        Ok(())
    }

    fn measure_costs(&self, run: &mut Run) -> anyhow::Result<()> {
        let earlier = self.put_marked_key()?;
        self.overwrite(run)?;
        let latest = self.put_marked_key()?;
        self.cluster.settle()?;
        let mut client = self.cluster.connect_to_leader()?;
        for (figure, read) in [
            ("lists.first", Read::First),
            ("lists.earlier", Read::FirstAt { revision: earlier }),
            ("lists.oldest", Read::Oldest),
            ("lists.changed", Read::ChangedSince { revision: latest }),
        ] {
            let before = self.cluster.processor_time()?;
            let end = Instant::now() + run.time(READ_SECONDS);
            let mut reads = 0;
            while reads == 0 || Instant::now() < end {
                self.read(&mut client, read)?;
                reads += 1;
            }
            let cost = (self.cluster.processor_time()? - before) / reads;
            run.record(figure, self.cluster.store.grpc(), cost.as_secs_f64() * 1e6);
        }
        Ok(())
    }

    /// Divides the repetitions of a step among clients of all nodes, and returns the steps per second.
    fn repeat(
        &self,
        steps: u64,
        step: impl Fn(&mut Connection) -> anyhow::Result<()> + Sync,
    ) -> anyhow::Result<f64> {
        let addresses = self.cluster.addresses();
        let run_client = |number: usize| {
            let mut client = Connection::open(addresses[number % NODES])?;
            for _ in (number as u64..steps).step_by(CLIENTS) {
                wait::check_interrupt()?;
                step(&mut client)?;
            }
            anyhow::Ok(())
        };
        let begin = Instant::now();
        thread::scope(|scope| {
            let spawn = |number| scope.spawn(move || run_client(number));
            let clients = Vec::from_iter((0..CLIENTS).map(spawn));
            clients.into_iter().try_for_each(|it| it.join().expect("a client does not panic"))
        })?;
        Ok(steps as f64 / begin.elapsed().as_secs_f64())
    }

    /// Reads a new range, and checks the response.
    fn read(&self, client: &mut Connection, read: Read) -> anyhow::Result<()> {
        let range = Range::choose(self.keys);
        let request = range.encode();
        let request = match read {
            Read::Count => request.number(COUNT_ONLY, 1),
            Read::Page => request.number(LIMIT, PAGE_KEYS),
            Read::First => request.number(LIMIT, 1),
            Read::FirstAt { revision } => request.number(LIMIT, 1).number(REVISION, revision),
            Read::Oldest => {
                request.number(LIMIT, 1).number(SORT_ORDER, ASCEND).number(SORT_TARGET, CREATE)
            }
            Read::ChangedSince { revision } => request.number(MIN_MOD_REVISION, revision),
        };
        let expected_keys = match read {
            Read::Count => 0..0,
            Read::Page => range.first..range.first + PAGE_KEYS,
            Read::First | Read::FirstAt { .. } => range.first..range.first + 1,
            Read::Oldest | Read::ChangedSince { .. } => self.marked_key..self.marked_key + 1,
        };
        let response = client.call("KV/Range", &request)?;
        let count = Message(&response).number(COUNT);
        ensure!(count == range.count_keys(), "{read:?} has counted {count} keys in {range:?}");
        let mut records = Message(&response).parts(RECORDS);
        for name in expected_keys.map(key_name) {
            let record = records.next().unwrap_or_default();
            ensure!(record.part(1).0 == name.as_bytes(), "{read:?} lacks the key {name}");
            ensure!(record.part(5).0.len() == VALUE_BYTES, "{read:?} lacks the value of {name}");
        }
        ensure!(records.next().is_none(), "{read:?} has returned too many keys");
        Ok(())
    }

    fn overwrite(&self, run: &Run) -> anyhow::Result<()> {
        let batches = run.scale(OVERWRITES) / BATCH_PUTS;
        self.repeat(batches, |client| self.put_random_keys(client, BATCH_PUTS)).map(drop)
    }

    fn put_random_keys(&self, client: &mut Connection, count: u64) -> anyhow::Result<()> {
        let puts = (0..count).map(|_| self.new_put(fastrand::u64(..self.keys)));
        client.call_all("KV/Put", &Vec::from_iter(puts), |_, _| {})
    }

    /// Returns the revision of the put.
    fn put_marked_key(&self) -> anyhow::Result<u64> {
        let mut client = self.cluster.connect_to_leader()?;
        let response = client.call("KV/Put", &self.new_put(self.marked_key))?;
        Ok(Message(&response).revision())
    }

    fn new_put(&self, key: u64) -> Request {
        let start = fastrand::usize(..self.text.len() - VALUE_BYTES);
        encode_put(&key_name(key), &self.text[start..start + VALUE_BYTES])
    }
}
