//! Command `cargo xtask rehearse`: runs the pods of `deploy/kubernetes` and of the Helm chart without Kubernetes.
//!
//! Each pod of the StatefulSet is a process with its own network namespace and address. It has the
//! environment, the user and the read-only file system that Kubernetes would give it. A small name
//! server resolves the names of the services. The cluster then goes through failures, updates and
//! resizing (`steps`), while a client writes data. The pods of the chart run with TLS and users
//! (`chart`), which needs `helm` and `openssl`.
//!
//! Everything runs in Linux namespaces that disappear with the process, so the machine does not
//! change. `cargo xtask rehearse` needs Linux, root and `curl`. CI runs the part `chart`, and
//! `cargo xtask nightly` the part `manifests`.
//!
//! The acceptance test `kubelet` does not replace it: that installs neither the plain manifests nor the chart with TLS, users and
//! backups, and it needs cgroups of version 1.
//!
//! `cargo xtask rehearse` tests the Kubernetes manifests, but not the container runtime, the
//! scheduler, kube-proxy, volume drivers or seccomp. The name of the client service resolves to all
//! ready pods instead of a virtual address.

mod certificates;
mod chart;
mod cluster;
mod container;
mod manifest;
mod name_server;
mod network;
mod pod;
mod probe;
mod secrets;
mod steps;
mod writer;

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context, bail, ensure};
use cluster::Cluster;
pub use manifest::Manifest;

use crate::commands::print;

/// The parts of the rehearsal.
pub const PARTS: [&str; 2] = ["manifests", "chart"];

/// Tells the process that it already runs in the new namespaces.
const NAMESPACE_VARIABLE: &str = "REMEX_REHEARSAL_INSIDE";

/// Runs one of the [`PARTS`] with an existing build of `remex`.
///
/// # Errors
/// Fails if a step fails, the system is not Linux, or the user is not root.
pub fn run(root: &Path, program: &Path, part: &str) -> anyhow::Result<()> {
    let program = program.canonicalize().with_context(|| format!("{}", program.display()))?;
    if env::var_os(NAMESPACE_VARIABLE).is_some() {
        return run_inside(root, &program, part);
    }
    ensure!(cfg!(target_os = "linux"), "the rehearsal needs Linux");
    let program_path: PathBuf = env::current_exe().context("finding this program")?;
    let status = Command::new("unshare")
        .args(["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "--"])
        .args(["env", "--default-signal"])
        .arg(program_path)
        .args(["rehearse", part, "--binary"])
        .arg(program)
        .env(NAMESPACE_VARIABLE, "1")
        .status()
        .context("starting unshare")?;
    if !status.success() {
        bail!("the rehearsal failed (it needs root)");
    }
    Ok(())
}

/// Uses the Linux namespaces of this process.
fn run_inside(root: &Path, program: &Path, part: &str) -> anyhow::Result<()> {
    let folder = tempfile::tempdir().context("making a folder")?;
    // The directories of the image belong to root, but the nodes run as another user.
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755))?;
    let mut cluster = Cluster::prepare(root, program, folder.path())?;
    let done = match part {
        "chart" => chart::run(program, &mut cluster),
        _ => steps::run(&mut cluster),
    };
    if done.is_err() {
        print(&cluster.logs())?;
    }
    done
}
