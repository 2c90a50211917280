//! Tests of the embedding API. A prefix of a test name, such as `h7_` or `t16_`, names a row in
//! `docs/reference/dialects`. These lists describe the behavior of other stores that Remex imitates.

mod browse;
mod cluster;
mod data;
mod events;
mod export;
mod forget;
mod history;
mod json;
mod leases;
mod life;
mod locks;
mod revert;
mod settings;

use std::path::Path;

use remex::{Builder, Entry, Limits, MemberRole, Store};
use remex_testkit::embedded::shrink;
use remex_testkit::wait::{self, TEST_TIMEOUT};

/// Returns the settings of a node with a small log and small buffers. A node that misses a few writes then
/// needs a snapshot.
fn builder(directory: &Path) -> Builder {
    Store::builder(directory)
        .limits(Limits { key_chars_max: 128, value_bytes_max: 16 * 1024, ..Limits::default() })
        .timeout(TEST_TIMEOUT)
        .config(shrink)
}

async fn alone(directory: &Path) -> Store {
    builder(directory).open().await.expect("the node opens")
}

/// Starts a cluster of the nodes `n1`, `n2` and so on.
async fn cluster(folder: &Path, nodes: usize) -> Vec<Store> {
    let first = builder(&folder.join("n1")).name("n1").open().await.expect("the node opens");
    let mut stores = vec![first];
    for number in 2..=nodes {
        let name = format!("n{number}");
        let store = builder(&folder.join(&name)).name(&name).wait().open().await;
        let store = store.expect("the node opens");
        stores[0].join(store.peer_address().to_string()).await.expect("the node joins");
        stores.push(store);
    }
    stores
}

fn text(entry: Option<Entry>) -> Option<String> {
    entry.map(|entry| entry.text().expect("text was written").to_owned())
}

/// Waits until all nodes know the same leader, and returns its position.
async fn leader(stores: &[Store]) -> usize {
    wait::until_async("a leader that all nodes know", async || {
        let known: Vec<_> =
            stores.iter().map(|store| store.status().leader().map(str::to_owned)).collect();
        let first = known[0].clone()?;
        let all = known.iter().all(|leader| leader.as_ref() == Some(&first));
        let is_leader = |store: &Store| store.status().node.name == first;
        if all { stores.iter().position(is_leader) } else { None }
    })
    .await
}

/// Waits until a node sees exactly these members, all of them as voters.
async fn until_voters(store: &Store, names: &[&str]) {
    wait::until_async(&format!("voters {names:?}"), async || {
        let members = store.status().cluster.members;
        let all_vote = members.iter().all(|member| member.role == MemberRole::Voter);
        let seen: Vec<_> = members.iter().map(|member| member.name.as_str()).collect();
        seen == names && all_vote
    })
    .await;
}

/// Writes until the node has deleted the start of its log. That takes longer if the log keeps entries for
/// members that have just fetched a snapshot.
async fn write_much(store: &Store) {
    let value = "v".repeat(15_000);
    let is_trimmed = || store.status().state.log.first_index.get() > 100;
    for number in 0..600 {
        store.put(format!("much/{number:04}"), &value).await.expect("a write");
        if is_trimmed() {
            break;
        }
    }
    wait::until_async("a trimmed log", async || is_trimmed()).await;
}
