//! Requests that only the leader can serve, sent to a follower or to a node without a leader.

use remex_testkit::cluster::{Cluster, Plan};
use remex_testkit::wait;
use serde_json::{Value, json};

use super::{DOCUMENT, error, follow, raw, read, set, sorted, value};
use crate::dialects::{binary, cluster, send, send_briefly, send_with};

#[test]
fn t17_follower_redirects_writes_with_path_and_query() {
    let cluster = cluster(3);
    let (leader, others) = sorted(&cluster);
    let reply = send(others[0], "GET", DOCUMENT, "");
    let location = "/tailfeather/key-val/set?key=ravendb&val=%7B%20'Url':%20'http://live-test.ravendb.net',%20'Database':%20'Sample'%20%7D";
    assert_eq!((reply.status, reply.body.len()), (302, 0));
    assert_eq!(reply.header("location"), Some(&*format!("http://{leader}{location}")));
    assert_eq!(follow(&reply, "GET", "").status, 202);
    assert_eq!(value(leader, "ravendb")["Database"], "Sample");

    for target in ["key-val/cas?key=n&val=1&prevValue=null", "key-val/del?key=ravendb"] {
        let reply = send(others[1], "GET", &format!("/tailfeather/{target}"), "");
        assert!(matches!(follow(&reply, "GET", "").status, 200 | 202), "{target}");
    }
    assert_eq!((value(leader, "n"), read(leader, "ravendb").status), (json!(1), 404));

    let body = r#"[{"Type":"Add","Key":"a","Value":1}]"#;
    let reply = send(others[0], "POST", "/tailfeather/key-val/batch", body);
    assert_eq!(reply.status, 307, "a POST stays a POST");
    assert_eq!(follow(&reply, "POST", body).status, 202);
    assert_eq!(value(leader, "a"), 1);
    // A follower rejects an invalid body without a redirect.
    assert_eq!(send(others[0], "POST", "/tailfeather/key-val/batch", "[{").status, 400);

    // The leader may refuse a browser that arrives under another host name, so the follower forwards the write.
    let browser = ("User-Agent", "Mozilla/5.0");
    for (site, status) in [(None, 202), (Some("none"), 202), (Some("cross-site"), 403)] {
        let headers: Vec<_> =
            site.map(|it| ("Sec-Fetch-Site", it)).into_iter().chain([browser]).collect();
        let target = format!("/tailfeather/key-val/set?key=browser&val={status}");
        assert_eq!(send_with(others[0], "GET", &target, &headers, "").status, status, "{site:?}");
        assert_eq!(value(leader, "browser"), 202);
    }
}

/// All nodes advertise the URL of one load balancer, so a follower cannot redirect to the leader.
#[test]
fn t19_follower_without_the_url_of_the_leader_forwards_writes() {
    let arguments = ["--dialect", "tailfeather", "--advertise", "http://127.0.0.1:9"];
    let plan = Plan::new(binary(), 3, &arguments);
    let cluster = Cluster::start(&plan).unwrap();
    let (leader, others) = sorted(&cluster);
    for (number, &other) in others.iter().enumerate() {
        let reply = set(other, "k", &number.to_string());
        assert_eq!((reply.status, reply.header("location")), (202, None), "{}", reply.text());
        assert_eq!(value(leader, "k"), number);
    }
    let reply = send(others[0], "GET", "/tailfeather/key-val/read?key=k&mode=leader", "");
    assert_eq!(reply.json().unwrap()["Value"], 1);
}

/// The host of the request is that of the leader, as behind a load balancer. A redirect would return to the
/// follower.
#[test]
fn t17_follower_does_not_redirect_to_the_requested_host() {
    let cluster = cluster(3);
    let (leader, others) = sorted(&cluster);
    let target = "/tailfeather/key-val/set?key=k&val=1";
    let asked = format!("GET {target} HTTP/1.1\r\nHost: {leader}\r\nConnection: close\r\n\r\n");
    let answer = raw(others[0], &[&asked]);
    assert!(answer.starts_with("HTTP/1.1 202"), "{answer}");
    assert_eq!(value(leader, "k"), 1);
}

#[test]
fn t18_write_without_a_leader_has_status_412() {
    let mut cluster = cluster(3);
    let last = cluster.nodes()[2].address();
    let (leader, _) = sorted(&cluster);
    assert_eq!(set(leader, "k", "1").status, 202);
    cluster.node(0).kill().unwrap();
    cluster.node(1).kill().unwrap();
    let reply = wait::until("a node that knows no leader", || {
        let reply = send_briefly(last, "GET", "/tailfeather/key-val/set?key=k&val=2", "");
        Some(reply).filter(|reply| reply.status == 412)
    });
    assert_eq!(error(&reply, 412), "No current leader, try again later");
    assert!(reply.header("retry-after").is_some());
    for target in ["admin/fly-away?name=n1", "key-val/read?key=k&mode=leader"] {
        let reply = send(last, "GET", &format!("/tailfeather/{target}"), "");
        assert_eq!(error(&reply, 412), "No current leader, try again later");
    }
    // Without a leader, the node still serves reads from its local data.
    let state = read(last, "k").json().unwrap();
    assert_ne!((&state["State"], &state["Value"]), (&json!("Leader"), &Value::Null));
    cluster.node(0).start().unwrap();
    wait::until("a leader again", || {
        let reply = set(last, "k", "3");
        match reply.status {
            202 => Some(reply),
            302 => Some(follow(&reply, "GET", "")).filter(|reply| reply.status == 202),
            _ => None,
        }
    });
}
