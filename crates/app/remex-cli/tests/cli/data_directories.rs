//! No command takes a directory for empty if it cannot examine it, or if the data in it has another layout.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, chown, symlink};
use std::path::PathBuf;
use std::process::Command;

use remex::{Config, Node};
use remex_testkit::cluster::{TEST_TIMEOUT, new_command};
use tempfile::TempDir;

use crate::binary;
use crate::cli::launch;

const ETCD: &str = "as etcd --data-dir d --listen-client-urls http://127.0.0.1:0 \
    --advertise-client-urls http://127.0.0.1:0 --listen-peer-urls http://127.0.0.1:0";
const SERVE: &str = "serve --data-dir d --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0";
const RECOVER: &str = "cluster recover --data-dir d --force --yes";
const DEV: &str = "dev --dry-run --keep d";

/// The files and folders of a node that has its log in `wal`.
const NODE_PATHS: [&str; 9] = [
    "d",
    "d/identity",
    "d/places",
    "d/engine",
    "d/engine/tables",
    "d/engine/current",
    "wal",
    "wal/owner",
    "wal/log",
];

/// A working directory, in which `d` is the data directory.
struct Machine {
    root: TempDir,
    /// Whether commands lose the right of root to ignore permissions.
    is_restricted: bool,
}

impl Machine {
    fn with_files(names: &[&str]) -> Self {
        let machine = Self { root: tempfile::tempdir().unwrap(), is_restricted: false };
        names.iter().for_each(|name| machine.create(name));
        machine
    }

    fn with_node() -> Self {
        let machine = Self::with_files(&[]);
        machine.open_embedded().unwrap();
        machine
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn create(&self, name: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), "").unwrap();
    }

    fn open_embedded(&self) -> Result<(), String> {
        let mut config = Config::new(self.path("d"));
        config.log_dir = Some(self.path("wal"));
        config.peer_listen = "127.0.0.1:0".parse().unwrap();
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let node = Box::pin(Node::open(config)).await.map_err(|error| error.to_string())?;
            node.shutdown().await.map_err(|error| error.to_string())
        })
    }

    fn command(&self) -> Command {
        if !self.is_restricted {
            return new_command(binary());
        }
        let mut command = new_command("setpriv");
        command.args(["--bounding-set=-all", "--inh-caps=-all"]).arg(binary());
        command
    }

    /// Returns the exit code.
    #[track_caller]
    fn assert_refused(&self, line: &str, part: &str) -> Option<i32> {
        let mut command = self.command();
        command.args(line.split_whitespace()).current_dir(self.root.path());
        command.env("XDG_CONFIG_HOME", self.path("config"));
        let (mut process, _logs) = launch(command);
        let status = process.wait_exit(TEST_TIMEOUT).unwrap();
        let text = process.logs().stdout().unwrap() + &process.logs().stderr().unwrap();
        assert!(!status.success() && text.contains(part), "{line}: no {part:?} in {text}");
        for harmful in ["delete", "rm -r", "another directory", "starts empty", "from a backup"] {
            assert!(!text.contains(harmful), "{line}: {text}");
        }
        status.code()
    }

    #[track_caller]
    fn assert_no_start(&self, part: &str) {
        self.assert_refused(SERVE, part);
        for option in ["", "--adopt", "--check"] {
            self.assert_refused(&format!("{ETCD} {option}"), part);
        }
    }

    /// Runs a test while the path is a link to a disk that is not mounted.
    fn while_unmounted(&self, name: &str, test: impl FnOnce()) {
        fs::rename(self.path(name), self.path("kept")).unwrap();
        symlink(self.path("ssd/gone"), self.path(name)).unwrap();
        test();
        fs::remove_file(self.path(name)).unwrap();
        fs::rename(self.path("kept"), self.path(name)).unwrap();
    }

    /// Runs a test while only another user can access the path.
    fn while_foreign(&self, name: &str, test: impl FnOnce()) {
        fs::set_permissions(self.path(name), Permissions::from_mode(0o700)).unwrap();
        chown(self.path(name), Some(65534), None).unwrap();
        test();
        chown(self.path(name), Some(0), None).unwrap();
    }
}

#[test]
fn broken_link_in_the_directory_of_etcd_stops_every_start() {
    let machine =
        Machine::with_files(&["d/member/snap/db", "d/member/wal/0.wal", "d/remex/adopted"]);
    for name in ["d", "d/member", "d/member/snap", "d/member/snap/db", "d/remex"] {
        machine.while_unmounted(name, || {
            machine.assert_no_start("mount its disk");
            machine.assert_refused(DEV, "mount its disk");
            assert!(machine.open_embedded().unwrap_err().contains("mount its disk"));
        });
    }
    assert_eq!(fs::read_dir(machine.path("d")).unwrap().count(), 2);
}

#[test]
fn broken_link_in_the_directory_of_a_node_is_not_damage() {
    let machine = Machine::with_node();
    for name in NODE_PATHS {
        machine.while_unmounted(name, || {
            machine.assert_no_start("mount its disk");
            machine.assert_refused(RECOVER, "mount its disk");
            assert!(machine.open_embedded().unwrap_err().contains("mount its disk"));
        });
    }
    machine.open_embedded().unwrap();
}

#[test]
#[ignore = "needs root"]
fn files_of_another_user_only_need_chown() {
    let machine = Machine { is_restricted: true, ..Machine::with_node() };
    let segment = fs::read_dir(machine.path("wal/log")).unwrap().next().unwrap().unwrap().path();
    for name in NODE_PATHS.into_iter().chain(segment.to_str()) {
        machine.while_foreign(name, || {
            machine.assert_no_start("chown -R 0 ");
            machine.assert_refused(RECOVER, "chown -R 0 ");
        });
    }
    machine.open_embedded().unwrap();

    let files = ["d/member/snap/db", "d/member/wal/0.wal", "config/remex/config.toml"];
    let machine = Machine { is_restricted: true, ..Machine::with_files(&files) };
    let remedy =
        format!("chown -R 0 {}\n", machine.path("d/member").canonicalize().unwrap().display());
    machine.while_foreign("d/member", || machine.assert_no_start(&remedy));
    for name in ["d/member/snap", "d/member/snap/db", "d/member/wal", "d/member/wal/0.wal"] {
        machine.while_foreign(name, || {
            machine.assert_refused(&format!("{ETCD} --adopt"), &remedy);
            machine.assert_refused(&format!("{ETCD} --check"), &remedy);
        });
    }
    machine.while_foreign("config/remex", || {
        machine.assert_refused("context ls", "chown");
    });
}

#[test]
fn data_in_another_layout_is_never_ignored() {
    for (files, part) in [
        (&["d/identity", "d/member/snap/db"][..], "both Remex and etcd"),
        (&["d/cluster.json", "d/n1/data/identity"], "remex dev --keep"),
        (&["d/remex/identity"], "d/remex as the data directory"),
        (&["d/snap/db"], "is the folder `member`"),
        (&["d/restored"], "a restore was interrupted"),
        (&["d/identity.recovering"], "a recovery was interrupted"),
    ] {
        let machine = Machine::with_files(files);
        machine.assert_no_start(part);
        assert!(machine.open_embedded().is_err(), "{part}");
    }
    for file in ["d/member/snap/db", "d/remex/adopted"] {
        let machine = Machine::with_files(&[file]);
        for line in [SERVE, DEV, RECOVER] {
            machine.assert_refused(line, "contains the data of etcd");
        }
        assert!(machine.open_embedded().unwrap_err().contains("contains the data of etcd"));
    }
    Machine::with_files(&["d/identity"]).assert_refused(DEV, "remex serve --data-dir");
    Machine::with_files(&["d/x1/data/identity"]).assert_refused(DEV, "the node x1");
}

#[test]
fn separate_log_without_its_data_directory_stops_the_start() {
    for (file, wal_dir) in
        [("wal/0.wal", "wal"), ("d/wal/0.wal", "d/wal"), ("wal/remex/owner", "wal")]
    {
        let machine = Machine::with_files(&[file]);
        for option in ["", "--adopt", "--check"] {
            machine.assert_refused(&format!("{ETCD} --wal-dir {wal_dir} {option}"), "mounted");
        }
    }
}

#[test]
fn broken_link_hides_no_contexts_and_no_backups() {
    let machine = Machine::with_files(&["config/remex/config.toml", "backups/notes"]);
    for name in ["config", "config/remex/config.toml"] {
        machine.while_unmounted(name, || {
            machine.assert_refused("context ls", "mount its disk");
        });
    }
    let restore = format!("backup restore {} --data-dir d", machine.path("backups").display());
    machine.while_unmounted("backups", || {
        machine.assert_refused(&restore, "mount its disk");
    });
}

#[test]
fn data_of_etcd_ends_a_start_with_the_code_that_prevents_restarts() {
    let machine = Machine::with_files(&["d/member/snap/db"]);
    for line in [SERVE, ETCD] {
        assert_eq!(machine.assert_refused(line, "etcd"), Some(9), "{line}");
    }
}

#[test]
#[ignore = "needs root"]
fn recovery_as_root_names_the_chown_for_the_user_of_the_node() {
    let machine = Machine::with_node();
    machine.while_foreign("d", || {
        let mut command = machine.command();
        command.args(RECOVER.split(' ')).current_dir(machine.root.path());
        let output = command.output().unwrap();
        let notes = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success() && notes.contains("run: chown -R 65534 d/\n"), "{notes}");
    });
}
