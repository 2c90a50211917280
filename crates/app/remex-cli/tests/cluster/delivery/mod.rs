//! Delivery of keys to files and processes.

mod files;
mod processes;

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use remex_testkit::cluster::{Cluster, Logs, Process, new_command};
use remex_testkit::wait;
use serde_json::Value;

use crate::cluster::{binary, start};

/// A node, and a folder in which shell scripts run the tested program against it.
struct Site {
    cluster: Cluster,
}

impl Site {
    fn new(script: &str) -> Self {
        let site = Self { cluster: start(1) };
        site.run(script);
        site
    }

    fn command(&self, script: &str) -> Command {
        let mut command = new_command("sh");
        let endpoint = self.cluster.nodes()[0].address();
        command.args(["-ec", &format!("export REMEX_ENDPOINTS={endpoint}\n{script}")]);
        command.env("PATH", format!("{}:{}", binary().parent().unwrap().display(), env!("PATH")));
        command.current_dir(self.cluster.directory()).stdin(Stdio::null());
        command
    }

    #[track_caller]
    fn run(&self, script: &str) -> String {
        let output = self.command(script).output().unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    fn expect_failure(&self, script: &str, code: i32, message: &str) {
        let output = self.command(script).output().unwrap();
        let has_message = String::from_utf8_lossy(&output.stderr).contains(message);
        assert!(output.status.code() == Some(code) && has_message, "{script}: {output:?}");
    }

    fn spawn(&self, command: &str) -> Process {
        let logs = Logs::new(self.cluster.directory(), "follower");
        Process::launch(self.command(&format!("exec {command}")), &logs).unwrap()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.cluster.directory().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    #[track_caller]
    fn wait_for_file(&self, name: &str, expected: &str) {
        wait::until(&format!("{name} has {expected:?}"), || {
            let found = self.read(name);
            if found == expected { Ok(()) } else { Err(found) }
        });
    }

    /// Waits until the only report under `status/` contains a text.
    #[track_caller]
    fn wait_for_report(&self, part: &str) -> Value {
        wait::until(&format!("the report has {part}"), || {
            let text =
                self.cluster.nodes()[0].get("/v1/kv?prefix=status/").unwrap().text().to_string();
            let page: Value = serde_json::from_str(&text).unwrap();
            let report = &page["items"][0]["value"];
            if page["count"] == 1 && report.to_string().contains(part) {
                Ok(report.clone())
            } else {
                Err(text)
            }
        })
    }
}

#[track_caller]
fn wait_for_message(follower: &Process, part: &str) {
    wait::until(&format!("the follower prints {part}"), || {
        let log = follower.logs().stderr().unwrap();
        if log.contains(part) { Ok(()) } else { Err(log) }
    });
}

/// Waits until the process whose id is in a file has exited. It may stay as a zombie if nothing adopts it.
fn wait_for_exit(site: &Site, file: &str) {
    let stat = format!("/proc/{}/stat", site.read(file).trim().parse::<u32>().unwrap());
    wait::until("the process exits", || {
        fs::read_to_string(&stat).map_or(true, |text| text.contains(") Z "))
    });
}
