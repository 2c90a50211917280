//! The API server creates many objects, updates them beside paged lists, and is restarted.
//!
//! The objects are config maps of the size of pods. The store sees only bytes, and the checks of real pods would take
//! more of the cores that it shares with the API server.

use std::thread;
use std::time::Instant;

use anyhow::{Context, ensure};

use super::api_server::{ApiServer, Write};
use crate::cluster::Cluster;
use crate::grpc::{Message, Request};
use crate::run::Run;

const OBJECTS: u64 = 50_000;
const DATA_BYTES_MIN: usize = 1024;
const DATA_BYTES_MAX: usize = 5 * 1024;

/// The number of complete lists during the updates.
const LISTS: usize = 5;

/// The default of `kubectl` and of the client library.
const PAGE_OBJECTS: usize = 500;

/// `curl` keeps all its requests in memory.
const BATCH_WRITES: usize = 2000;

const NAMESPACE: &str = "/api/v1/namespaces/default";
const RESOURCE: &str = "configmaps";

/// Otherwise, Kubernetes 1.34 serves the pages from its cache.
const LIST_FROM_STORE: &str = "--feature-gates=ListFromCacheSnapshot=false";

#[derive(Clone, Copy, Debug)]
enum Version {
    Created,
    Updated,
}

#[derive(Debug)]
struct Load<'a> {
    cluster: &'a Cluster,
    server: ApiServer,
    /// The data of each object is a part of this text.
    text: String,
    /// The version of each object, in the order of their names.
    versions: Vec<Version>,
}

pub(crate) fn measure(run: &mut Run) {
    run.on_each_store(|run, cluster| {
        let target = cluster.store.grpc();
        let mut load = Load::start(run, cluster)?;
        let earlier = load.server.read_metrics()?;
        cluster.reset_peak_memory()?;

        let at_begin = cluster.processor_time()?;
        run.show(&format!("  creating {} objects in {:?}", load.versions.len(), cluster.store));
        load.write(&load.shuffle_objects(1), Version::Created)?;
        let after_creation = cluster.processor_time()?;

        run.show("  updating and listing them");
        load.update_beside_lists()?;
        // The work that the store has put off belongs to the writes.
        cluster.settle()?;
        let after_updates = cluster.processor_time()?;
        let metrics = load.server.read_metrics()?;
        let fetched = metrics.count_fetched(RESOURCE) - earlier.count_fetched(RESOURCE);
        check_fetched(fetched, LISTS * load.versions.len())?;

        load.restart(run)?;
        let at_end = cluster.processor_time()?;
        let memory_mb = cluster.memory_mb("VmHWM")?;
        // No list has seen the last updates yet.
        load.check_list(load.read_revision()?)?;

        for (figure, value) in [
            ("objects.cpu", (at_end - at_begin).as_secs_f64()),
            ("objects.cpu-create", (after_creation - at_begin).as_secs_f64()),
            ("objects.cpu-update", (after_updates - after_creation).as_secs_f64()),
            ("objects.cpu-restart", (at_end - after_updates).as_secs_f64()),
            ("objects.memory", memory_mb),
            ("objects.p99", metrics.p99_ms(&earlier)?),
            ("objects.mean", metrics.mean_ms(&earlier)),
        ] {
            run.record(figure, target, value);
        }
        Ok(())
    });
}

fn check_fetched(fetched: f64, expected: usize) -> anyhow::Result<()> {
    ensure!(
        fetched >= expected as f64,
        "the API server has read only {fetched} of {expected} listed objects from the store"
    );
    Ok(())
}

fn object_name(object: usize) -> String {
    format!("object-{object:08}")
}

impl<'a> Load<'a> {
    fn start(run: &Run, cluster: &'a Cluster) -> anyhow::Result<Self> {
        let mut server = ApiServer::start(run, cluster, LIST_FROM_STORE)?;
        let text = remex_testkit::random_text(&mut fastrand::Rng::with_seed(1), 4 << 20);
        server.wait_for("/readyz")?;
        server.wait_for(NAMESPACE)?;
        let versions = vec![Version::Created; usize::try_from(run.scale(OBJECTS))?];
        Ok(Self { cluster, server, text, versions })
    }

    /// Returns the numbers of all objects in a random order, which is the same for both stores.
    fn shuffle_objects(&self, seed: u64) -> Vec<usize> {
        let mut objects = Vec::from_iter(0..self.versions.len());
        fastrand::Rng::with_seed(seed).shuffle(&mut objects);
        objects
    }

    fn data_of(&self, object: usize, version: Version) -> &str {
        let mut random = fastrand::Rng::with_seed(object as u64);
        let length = random.usize(DATA_BYTES_MIN..=DATA_BYTES_MAX);
        let half = self.text.len() / 2;
        let offset = random.usize(..half - length);
        let start = match version {
            Version::Created => offset,
            Version::Updated => half + offset,
        };
        &self.text[start..start + length]
    }

    fn write(&self, objects: &[usize], version: Version) -> anyhow::Result<()> {
        for batch in objects.chunks(BATCH_WRITES) {
            let mut writes = Vec::new();
            for &object in batch {
                let name = object_name(object);
                let data = self.data_of(object, version);
                let body =
                    format!(r#"{{"metadata":{{"name":"{name}"}},"data":{{"text":"{data}"}}}}"#);
                let (method, path) = match version {
                    Version::Created => ("POST", format!("{NAMESPACE}/{RESOURCE}")),
                    Version::Updated => ("PUT", format!("{NAMESPACE}/{RESOURCE}/{name}")),
                };
                writes.push(Write { method, path, body });
            }
            self.server.write_all(&writes)?;
        }
        Ok(())
    }

    /// Updates each object once. Each list runs beside a share of the updates, and must see none of this share.
    fn update_beside_lists(&mut self) -> anyhow::Result<()> {
        let objects = self.shuffle_objects(2);
        for share in objects.chunks(objects.len().div_ceil(LISTS)) {
            let revision = self.read_revision()?;
            thread::scope(|scope| {
                let list = scope.spawn(|| self.check_list(revision));
                self.write(share, Version::Updated)?;
                list.join().expect("the list does not panic")
            })?;
            for &object in share {
                self.versions[object] = Version::Updated;
            }
        }
        Ok(())
    }

    fn read_revision(&self) -> anyhow::Result<u64> {
        let request = Request::default().bytes(1, "any key");
        let response = self.cluster.connect_to_leader()?.call("KV/Range", &request)?;
        Ok(Message(&response).revision())
    }

    /// Lists all objects in pages. The numbers of the fields are those of Kubernetes' files `generated.proto`.
    fn check_list(&self, revision: u64) -> anyhow::Result<()> {
        // Without an exact revision, the version of the store would decide whether the first page is from the cache.
        let mut position = format!("resourceVersion={revision}&resourceVersionMatch=Exact");
        let mut listed = 0;
        while listed < self.versions.len() {
            let path = format!("{NAMESPACE}/{RESOURCE}?limit={PAGE_OBJECTS}&{position}");
            let response = self.server.request(&path, &[])?;
            let envelope = response.strip_prefix(b"k8s\0").context("a page is not in protobuf")?;
            let page = Message(envelope).part(2);
            ensure!(page.parts(2).next().is_some(), "the page after {listed} objects is empty");
            for item in page.parts(2) {
                self.check_object(listed, item)?;
                listed += 1;
            }
            let metadata = page.part(1);
            // The API server computes this number from the count of the store.
            let remaining = usize::try_from(metadata.number(4))?;
            let expected = self.versions.len() - listed;
            ensure!(remaining == expected, "a list has {remaining} more objects, not {expected}");
            position = format!("continue={}", str::from_utf8(metadata.part(3).0)?);
        }
        Ok(())
    }

    fn check_object(&self, object: usize, item: Message<'_>) -> anyhow::Result<()> {
        let version = *self.versions.get(object).context("a list has too many objects")?;
        let name = object_name(object);
        ensure!(item.part(1).part(1).0 == name.as_bytes(), "a list lacks {name}");
        let data = self.data_of(object, version);
        ensure!(item.part(2).part(2).0 == data.as_bytes(), "a list has wrong data for {name}");
        Ok(())
    }

    fn restart(&mut self, run: &mut Run) -> anyhow::Result<()> {
        let target = self.cluster.store.grpc();
        self.server.kill()?;
        let begin = Instant::now();
        self.server.start_again()?;
        self.server.wait_for("/readyz")?;
        // `/readyz` need not wait for the cache, but the API server refuses this list until the cache is filled.
        let from_cache = format!("{NAMESPACE}/{RESOURCE}?resourceVersion=0&labelSelector=absent");
        self.server.wait_for(&from_cache)?;
        let time = begin.elapsed();
        check_fetched(self.server.read_metrics()?.count_fetched(RESOURCE), self.versions.len())?;
        run.record("objects.ready", target, time.as_secs_f64());
        Ok(())
    }
}
