//! The time from sending a put until a watcher on each member has its event.

use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};

use crate::grpc::{Connection, Message, Request};
use crate::process::quantile;

const KEY: &str = "watched";

struct Arrival {
    time: Instant,
    revision: u64,
}

/// Sends puts to `endpoint` for this duration. They do not overlap, because a later put could carry the commit of an earlier one.
pub(super) fn median(
    endpoint: SocketAddr,
    members: &[SocketAddr],
    duration: Duration,
) -> anyhow::Result<Duration> {
    let mut writer = Connection::open(endpoint)?;
    let mut watchers = members.iter().copied().map(watch).collect::<anyhow::Result<Vec<_>>>()?;
    let mut times = Vec::new();
    let begin = Instant::now();
    while begin.elapsed() < duration {
        times.push(time_put(&mut writer, &mut watchers)?);
    }
    quantile(&mut times, 50).context("the load has no puts")
}

fn watch(member: SocketAddr) -> anyhow::Result<Connection> {
    let mut connection = Connection::open(member)?;
    let Request(create) = Request::default().bytes(1, KEY);
    connection.begin("Watch/Watch", &Request::default().bytes(1, create))?;
    let is_created = Message(&connection.receive()?).number(3) == 1;
    ensure!(is_created, "{member} has not created the watch");
    Ok(connection)
}

fn time_put(writer: &mut Connection, watchers: &mut [Connection]) -> anyhow::Result<Duration> {
    let put = Request::default().bytes(1, KEY).bytes(2, [b'v'; 256]);
    thread::scope(|scope| {
        // The watchers have their own threads, because the events can arrive before the response to the put.
        let threads: Vec<_> = watchers.iter_mut().map(|it| scope.spawn(|| receive(it))).collect();
        let begin = Instant::now();
        let revision = Message(&writer.call("KV/Put", &put)?).revision();
        let mut last = begin;
        for thread in threads {
            let arrival = thread.join().expect("a watcher does not panic")?;
            ensure!(arrival.revision == revision, "a watcher has missed revision {revision}");
            last = last.max(arrival.time);
        }
        Ok(last - begin)
    })
}

fn receive(watcher: &mut Connection) -> anyhow::Result<Arrival> {
    let response = watcher.receive()?;
    let time = Instant::now();
    // The field `events[0].kv.mod_revision`.
    let revision = Message(&response).part(11).part(2).number(3);
    Ok(Arrival { time, revision })
}
