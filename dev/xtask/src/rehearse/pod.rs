//! The container image as a directory, and processes that see only this directory.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use anyhow::{Context, ensure};

use super::cluster::CLIENT;
use super::name_server::DOMAIN;
use super::network::Network;

pub(super) const PROGRAM: &str = "/usr/local/bin/remex";
/// The folder of the image with the credentials of clients.
const CLIENT_FILES: &str = "client";

/// Shell script that starts a program in a pod. Arguments: root directory, user, the folder and the
/// mount path of each volume, `--`, the program and its arguments. The root directory is read-only,
/// except for the volumes.
const ENTER_SCRIPT: &str = r#"
root=$1 user=$2
shift 2
mount --bind "$root" "$root"
while [ "$1" != -- ]; do mount --bind "$1" "$root$2"; shift 2; done
shift
mount -t proc proc "$root/proc"
mount --bind /dev/null "$root/dev/null"
mount -o remount,bind,ro "$root"
exec setpriv --no-new-privs unshare --root="$root" --wd=/var/lib/remex --setgid="$user" --setuid="$user" "$@"
"#;

/// What a container has besides its image.
#[derive(Clone, Debug, Default)]
pub(super) struct Sandbox {
    /// The name of the network namespace.
    pub(super) network: String,
    /// The folder and the mount path of each volume.
    pub(super) volumes: Vec<(PathBuf, String)>,
    pub(super) environment: BTreeMap<String, String>,
}

/// A directory with the files of the container image.
#[derive(Debug)]
pub(super) struct Image {
    root: PathBuf,
    user: u64,
}

impl Image {
    /// Creates the files of the image: the program, its shared libraries, and the configuration for
    /// name resolution.
    pub(super) fn build(
        root: PathBuf,
        program: &Path,
        user: u64,
        namespace: &str,
    ) -> anyhow::Result<Self> {
        for folder in ["usr/local/bin", "etc", "proc", "dev", "var/lib/remex", CLIENT_FILES] {
            fs::create_dir_all(root.join(folder))?;
        }
        fs::copy(program, root.join(PROGRAM.trim_start_matches('/')))
            .context("copying the program")?;
        let listed = Command::new("ldd").arg(program).output().context("starting ldd")?;
        ensure!(listed.status.success(), "ldd failed");
        let listed = String::from_utf8(listed.stdout)?;
        for library in listed.split_whitespace().filter(|word| word.starts_with('/')) {
            let copy = root.join(library.trim_start_matches('/'));
            fs::create_dir_all(copy.parent().context("a library has a folder")?)?;
            fs::copy(library, copy).with_context(|| format!("copying {library}"))?;
        }
        let server = Network::name_server().ip();
        let resolver = format!(
            "nameserver {server}\nsearch {namespace}.{DOMAIN} {DOMAIN} cluster.local\noptions ndots:5\n"
        );
        for (file, text) in [
            ("etc/resolv.conf", resolver.as_str()),
            ("etc/hosts", "127.0.0.1 localhost\n"),
            ("etc/nsswitch.conf", "hosts: files dns\n"),
            ("dev/null", ""),
        ] {
            fs::write(root.join(file), text)?;
        }
        Ok(Self { root, user })
    }

    /// Creates a volume as Kubernetes does: writable for the group of the pod, and empty except for
    /// `lost+found`.
    pub(super) fn make_volume(&self, volume: &Path) -> anyhow::Result<()> {
        use std::os::unix::fs::{PermissionsExt, chown};
        fs::create_dir_all(volume.join("lost+found"))?;
        fs::set_permissions(volume.join("lost+found"), fs::Permissions::from_mode(0o700))?;
        chown(volume, Some(0), Some(u32::try_from(self.user)?))?;
        fs::set_permissions(volume, fs::Permissions::from_mode(0o2775))?;
        Ok(())
    }

    /// Returns the command that runs the program of the image in a container.
    pub(super) fn command(
        &self,
        sandbox: &Sandbox,
        arguments: &[impl AsRef<OsStr>],
    ) -> anyhow::Result<Command> {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &sandbox.network]);
        command.args(["unshare", "--mount", "sh", "-euc", ENTER_SCRIPT, "sh"]);
        command.arg(&self.root).arg(self.user.to_string());
        for (folder, path) in &sandbox.volumes {
            fs::create_dir_all(self.root.join(path.trim_start_matches('/')))?;
            command.arg(folder).arg(path);
        }
        command.args(["--", PROGRAM]).args(arguments);
        // The script needs PATH to find its commands. Kubernetes sets this variable too.
        command.env_clear().env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin").stdin(Stdio::null());
        command.envs(&sandbox.environment);
        Ok(command)
    }

    /// Starts the program in a pod. Its output goes to the file `log`.
    pub(super) fn start(
        &self,
        sandbox: &Sandbox,
        arguments: &[String],
        log: &Path,
    ) -> anyhow::Result<Child> {
        let log = File::options().create(true).append(true).open(log)?;
        let mut command = self.command(sandbox, arguments)?;
        command.stdout(log.try_clone()?).stderr(log).spawn().context("starting a pod")
    }

    /// Writes a file for later client commands. The variable, such as `REMEX_CACERT`, has its path.
    pub(super) fn set_client_file(&self, variable: &str, text: &str) -> anyhow::Result<()> {
        Ok(fs::write(self.root.join(CLIENT_FILES).join(variable), text)?)
    }

    pub(super) fn remove_client_files(&self) -> anyhow::Result<()> {
        fs::remove_dir_all(self.root.join(CLIENT_FILES))?;
        Ok(fs::create_dir(self.root.join(CLIENT_FILES))?)
    }

    /// Runs a client command, and waits until it exits.
    pub(super) fn run_client(&self, arguments: &[&str]) -> anyhow::Result<Output> {
        let mut sandbox = Sandbox { network: CLIENT.to_owned(), ..Sandbox::default() };
        for file in fs::read_dir(self.root.join(CLIENT_FILES))? {
            let variable = file?.file_name().to_string_lossy().into_owned();
            sandbox.environment.insert(variable.clone(), format!("/{CLIENT_FILES}/{variable}"));
        }
        self.command(&sandbox, arguments)?.output().context("starting a client")
    }
}
