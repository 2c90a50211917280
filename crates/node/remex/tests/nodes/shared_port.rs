//! Nodes that get the connections of their peers from another listener.

use std::collections::BTreeMap;
use std::time::Duration;

use remex::{Config, PeerPort};
use remex_testkit::embedded::Cluster;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::{put, value, write_much};

const TRIO: [&str; 3] = ["n1", "n2", "n3"];

/// The listeners of the ports that peers and clients share, by node name. They accept only peers, and close
/// all other connections.
#[derive(Default)]
struct Shared {
    ports: BTreeMap<&'static str, JoinSet<()>>,
}

impl Shared {
    async fn start(&mut self, cluster: &mut Cluster, name: &'static str) {
        cluster.start_with(Config { single_port: true, ..cluster.config(name) }).await;
        let address = cluster.address(name);
        let peer_port = cluster.node(name).peer_port();
        assert_eq!(cluster.node(name).peer_address().to_string(), address);
        // The node does not listen on this address, so the port is free.
        let listener = TcpListener::bind(&address).await.expect("the port is free");
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let peer_port = peer_port.clone();
                tokio::spawn(transfer_leadership(stream, peer_port));
            }
        });
        self.ports.insert(name, tasks);
    }

    async fn stop(&mut self, cluster: &mut Cluster, name: &str) {
        self.ports.remove(name).expect("it runs").shutdown().await;
        cluster.stop(name).await;
    }
}

async fn transfer_leadership(stream: TcpStream, peer_port: PeerPort) {
    let mut first = [0; PeerPort::PREFIX_LEN];
    loop {
        let Ok(length) = stream.peek(&mut first).await else { return };
        match PeerPort::is_peer(&first[..length]) {
            Some(true) => return peer_port.accept(stream),
            None if length > 0 => tokio::time::sleep(Duration::from_millis(1)).await,
            Some(false) | None => return,
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_with_shared_ports_create_cluster_and_restart() {
    let (mut cluster, mut shared) = (Cluster::new(&TRIO), Shared::default());
    for name in TRIO {
        shared.start(&mut cluster, name).await;
    }
    put(&cluster.service("n1"), "key", "1").await;
    cluster.until_voters("n3", &TRIO).await;
    // A snapshot uses the shared port too.
    shared.stop(&mut cluster, "n2").await;
    write_much(&cluster, "n1").await;
    shared.start(&mut cluster, "n2").await;
    assert_eq!(
        value(&cluster.service("n2"), "much/last").await.map(|text| text.len()),
        Some(15_000)
    );

    for name in TRIO {
        shared.stop(&mut cluster, name).await;
    }
    for name in TRIO {
        shared.start(&mut cluster, name).await;
    }
    put(&cluster.service("n2"), "key", "2").await;
    for name in TRIO {
        assert_eq!(value(&cluster.service(name), "key").await.as_deref(), Some("2"));
    }
}
