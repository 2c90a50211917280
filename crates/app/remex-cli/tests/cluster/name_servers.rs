//! Nodes and commands whose lookups wait for a silent name server.

use std::fs;
use std::net::UdpSocket;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use remex_testkit::cluster::{CommandOutput, Node, new_command, ports};
use remex_testkit::wait;

use crate::cluster::{binary, expect_success, put};

const NAME_SERVER: &str = "127.0.1.53";

/// Returns a `remex` whose lookups wait 6 s for [`NAME_SERVER`], and then read the file `hosts` in this directory.
fn write_slow_program(directory: &Path) -> PathBuf {
    let resolver = format!("nameserver {NAME_SERVER}\nsearch .\noptions timeout:6 attempts:1\n");
    fs::write(directory.join("resolv.conf"), resolver).unwrap();
    fs::write(directory.join("nsswitch.conf"), "hosts: dns files\n").unwrap();
    fs::write(directory.join("hosts"), "").unwrap();
    let script = format!(
        "#!/bin/sh\nexec unshare --mount sh -ec 'for file in resolv.conf nsswitch.conf hosts; \
         do mount --bind {directory:?}/$file /etc/$file; done; exec \"$0\" \"$@\"' {:?} \"$@\"\n",
        binary()
    );
    let program = directory.join("slow-remex");
    fs::write(&program, script).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    // A child process of another test may hold the new file open for a moment.
    wait::until("executable script", || {
        new_command(&program).arg("--version").output().is_ok_and(|it| it.status.success())
    });
    program
}

#[test]
#[ignore = "needs root"]
fn slow_lookups_only_delay_and_failed_ones_are_named() {
    let _silent = UdpSocket::bind((NAME_SERVER, 53)).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let (hosts, program) = (directory.path().join("hosts"), write_slow_program(directory.path()));
    let run =
        |line: String| CommandOutput::with_input(new_command(&program).args(line.split(' ')), b"");
    let addresses =
        [(); 2].map(|()| (ports::free_address().unwrap(), ports::free_address().unwrap()));
    fs::write(&hosts, format!("{} host.test\n", addresses[0].0.ip())).unwrap();
    let peers = addresses.map(|(_, peer)| format!("host.test:{}", peer.port()));
    let mut nodes = [0, 1].map(|at| {
        let flags = ["--peer-advertise", &peers[at], "--join", &peers.join(","), "--expect", "2"]
            .map(str::to_owned);
        Node::new(["n1", "n2"][at], &program, directory.path(), addresses[at], &flags)
    });
    nodes.iter_mut().for_each(|node| node.start().unwrap());
    nodes.iter_mut().for_each(|node| node.wait_ready().unwrap());
    put(&nodes[0], "color", "blue");
    let by_name = format!("host.test:{}", nodes[0].address().port());
    assert!(expect_success(run(format!("get color -e {by_name}"))).contains("blue"));

    nodes.iter_mut().for_each(|node| node.kill().unwrap());
    fs::write(&hosts, "").unwrap();
    let late = run(format!("put color red --timeout 1s -e {by_name}"));
    assert!(late.stderr.contains("host.test cannot be resolved"), "{late:?}");
    let refused =
        run(format!("cluster recover --yes --data-dir {}", nodes[0].data_directory().display()));
    assert!(refused.code == Some(9) && refused.stderr.contains("name server"), "{refused:?}");
    nodes.iter_mut().for_each(|node| node.start().unwrap());
    let first_address = nodes[0].address().to_string();
    let doctor = || run(format!("doctor -e {first_address}")).stdout;
    wait::until("finding about the lookup", || doctor().contains("host.test cannot be resolved"));
    assert!(!doctor().contains("cluster recover"));

    fs::write(&hosts, format!("{} host.test\n", addresses[0].0.ip())).unwrap();
    nodes.iter_mut().for_each(|node| node.wait_ready().unwrap());

    // Only the restarted node lacks the address, because the other one keeps using its last lookup.
    wait::until("end of the finding", || !doctor().contains("DNS lookup"));
    nodes[1].kill().unwrap();
    fs::write(&hosts, "").unwrap();
    nodes[1].start().unwrap();
    wait::until("finding about n2", || doctor().contains("n2 runs, but"));
}
