//! Tests of complete nodes in one process, with real sockets and files.

mod authentication;
mod basics;
mod bulk;
mod cluster;
mod conflict;
mod data_dirs;
mod false_frames;
mod false_reports;
mod first_start;
mod membership;
mod peers;
mod pending_members;
mod problems;
mod range_delete;
mod repair;
mod requests;
mod restarts;
mod restore;
mod shared_port;
mod watch;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use remex::Config;
use remex_model::{
    Command, Context, Error, Get, GetResponse, Outcome, ReadOptions, Revision, Service, Value,
};
use remex_testkit::cluster::ports::free_address;

/// Longest time for one step of a test. It is only reached if the test fails.
const TIMEOUT: Duration = Duration::from_secs(60);

fn config(dir: &Path) -> Config {
    Config { segment_bytes: 4 * 1024 * 1024, ..Config::new(dir) }
}

fn context() -> Context<'static> {
    Context::until(Instant::now() + TIMEOUT)
}

async fn write(service: &Arc<dyn Service>, command: Command) -> Result<Outcome, Error> {
    service.write(&context(), command).await
}

async fn put(service: &Arc<dyn Service>, key: &str, value: &str) -> Revision {
    let command = Command::put(key.into(), Value::raw(value.to_owned()));
    match write(service, command).await.expect("the write succeeds") {
        Outcome::Written(written) => written.revision,
        refused => panic!("refused: {refused:?}"),
    }
}

async fn get(service: &Arc<dyn Service>, key: &str, options: ReadOptions) -> GetResponse {
    let get = Get { key: key.into(), options };
    service.get(&context(), get).await.expect("the read succeeds")
}

async fn value(service: &Arc<dyn Service>, key: &str) -> Option<String> {
    let record = get(service, key, ReadOptions::default()).await.record?;
    Some(String::from_utf8(record.value.bytes.to_vec()).expect("text was written"))
}

/// Returns free addresses of the loopback interface. The system does not use them for outgoing connections.
fn free_addresses(count: usize) -> Vec<String> {
    (0..count).map(|_| free_address().expect("a free port").to_string()).collect()
}
