//! Tests of complete nodes in one process, with real sockets and files.

mod authentication;
mod basics;
mod bulk;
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

use std::sync::Arc;

use remex_model::{Command, Error, Get, GetResponse, Outcome, ReadOptions, Service};
use remex_testkit::embedded::{config, context, free_addresses, put};
use remex_testkit::wait::TEST_TIMEOUT;

async fn write(service: &Arc<dyn Service>, command: Command) -> Result<Outcome, Error> {
    service.write(&context(), command).await
}

async fn get(service: &Arc<dyn Service>, key: &str, options: ReadOptions) -> GetResponse {
    let get = Get { key: key.into(), options };
    service.get(&context(), get).await.expect("the read succeeds")
}

async fn value(service: &Arc<dyn Service>, key: &str) -> Option<String> {
    let record = get(service, key, ReadOptions::default()).await.record?;
    Some(String::from_utf8(record.value.bytes.to_vec()).expect("text was written"))
}
