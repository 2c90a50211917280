//! Requests for paths and methods that do not exist.

use super::error;
use crate::dialects::{cluster, send};

#[test]
fn unknown_methods_have_status_405_and_unknown_paths_404() {
    let cluster = cluster(1);
    let node = cluster.nodes()[0].address();
    for (method, target, allow) in [
        ("POST", "key-val/set?key=k&val=1", "GET"),
        ("HEAD", "key-val/set?key=k&val=1", "GET"),
        ("PUT", "key-val/read?key=k", "GET, HEAD"),
        ("GET", "key-val/batch", "POST"),
        ("DELETE", "admin/flock", "GET, HEAD"),
    ] {
        let reply = send(node, method, &format!("/tailfeather/{target}"), "");
        assert_eq!((reply.status, reply.header("allow")), (405, Some(allow)), "{method} {target}");
    }
    for target in ["/tailfeather/", "/tailfeather/key-val", "/tailfeather/key-val/sets?key=k"] {
        error(&send(node, "GET", target, ""), 404);
    }
}
