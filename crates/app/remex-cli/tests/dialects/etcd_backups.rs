//! Files of a real etcd as the backup of `remex revert` and `remex kube undo`.

use std::fs;

use serde_json::json;

use crate::dialects::adopt::Members;

#[test]
#[ignore = "needs etcd"]
fn keys_and_objects_return_from_a_snapshot_and_a_database_of_etcd() {
    let mut members = Members::start(1, "");
    let metadata = json!({"name": "db", "namespace": "shop", "uid": "1"});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata});
    let put_secret = format!("put /registry/secrets/shop/db {secret}");
    // The revisions 2 to 7.
    for line in
        ["put /a/x 0", "put /a/x 1", "put /a/gone 1", "put /a/x 2", "del /a/gone", &put_secret]
    {
        members.etcdctl(0, line);
    }
    members.etcdctl(0, "compact 3");
    members.etcdctl(0, &format!("snapshot save {}", members.path("saved.db").display()));
    members.kill(0);
    fs::copy(members.path("n0/member/snap/db"), members.path("db")).unwrap();
    members.start_remex(0, "--adopt");
    let remex = |line: &str| {
        let line = format!("{line} --yes -e http://{}", members.addresses[0][0]);
        members.sandbox.run(&Vec::from_iter(line.split(' ')))
    };
    for file in ["saved.db", "db"] {
        members.etcdctl(0, "del / --prefix");
        let revert = |to: &str| remex(&format!("revert --prefix /a/ --from-backup {file}{to}"));
        for (to, keys) in [(" --to 4", "/a/gone\n1\n/a/x\n1\n"), ("", "/a/x\n2\n")] {
            let done = revert(to);
            assert_eq!(members.etcdctl(0, "get /a/ --prefix"), keys, "{done:?}");
        }
        for (to, code) in [(" --to 2", 3), (" --to 8", 3), (" --to 10m", 2)] {
            assert!(revert(to).expect(code, "").stderr.contains("a revision from 3 to 7"), "{to}");
        }
        let undone = remex(&format!("kube undo secret/db -n shop --from-backup {file}"));
        assert!(members.etcdctl(0, "get /registry/ --prefix").contains("Secret"), "{undone:?}");
    }
    let saved = fs::read(members.path("saved.db")).unwrap();
    fs::write(members.path("cut.db"), &saved[..8192]).unwrap();
    remex("revert --prefix /a/ --from-backup cut.db").expect(8, "");
}
