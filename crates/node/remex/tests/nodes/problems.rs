//! The causes that a node reports for members which it cannot connect to.

use remex::tls::{Authority, NodeTls, PeerSecret, Subject, VALIDITY};
use remex::{Config, Security};
use remex_testkit::embedded::Cluster;

fn secret(text: &[u8; 16]) -> Security {
    Security { peer_secret: PeerSecret::new(text).ok(), ..Security::default() }
}

/// Returns the certificate of a node from a CA of its own.
fn own_ca(cluster: &Cluster, name: &str) -> Security {
    let directory = cluster.directory(&format!("ca-{name}"));
    let ca = Authority::create(&directory).expect("a CA");
    let files = ca.issue(&directory, &Subject::node(name, []), VALIDITY).expect("new files");
    Security { tls: NodeTls::load(files).ok(), ..Security::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quorum_lost_through_authentication_names_the_cause() {
    for case in 0..4 {
        let mut cluster = Cluster::new(&["n1", "n2"]);
        let (first, second, code, detail) = match case {
            0 => (secret(&[b'a'; 16]), secret(&[b'b'; 16]), "authentication", "different peer"),
            1 => (own_ca(&cluster, "n1"), Security::default(), "authentication", "n1 uses TLS"),
            2 => (Security::default(), own_ca(&cluster, "n2"), "authentication", "n2 requires TLS"),
            _ => (own_ca(&cluster, "n1"), own_ca(&cluster, "n2"), "certificate", "of n2 is from"),
        };
        for name in ["n1", "n2"] {
            cluster.start(name).await;
        }
        for name in ["n1", "n2"] {
            cluster.until_voters(name, &["n1", "n2"]).await;
        }
        for name in ["n1", "n2"] {
            cluster.kill(name);
        }
        for (name, security) in [("n1", first), ("n2", second)] {
            cluster.start_with(Config { security, ..cluster.config(name) }).await;
        }
        let problems = || cluster.node("n1").admin().problems();
        cluster.until("n1", code, |_| problems().iter().any(|it| it.code == code)).await;
        let lost = problems().remove(0);
        assert!(lost.code == "quorum_lost" && lost.detail.contains(detail), "{lost:?}");
        assert!(!lost.hint.contains("start n2"), "{lost:?}");
    }
}
