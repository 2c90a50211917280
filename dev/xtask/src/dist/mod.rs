//! Command `cargo xtask dist`: builds a tar archive, a Debian package and their checksums, on Linux.
//!
//! Both contain the same files. Those of the archive belong below `/usr/local`, and `debian` moves
//! them to the places of Debian. `.ci/test-packages` installs and runs both.

mod debian;
mod licenses;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context, bail};

use crate::commands::{build_release, output, print, print_heading, root, target};

const UNIT: &str = "lib/systemd/system/remex.service";
const SYSTEM_USER: &str = "lib/sysusers.d/remex.conf";
const SETTINGS: &str = "share/remex/remex.toml";
const VARIABLES: &str = "share/remex/remex.env";
const LICENSE: &str = "share/doc/remex/LICENSE";
const LIBRARY_LICENSES: &str = "share/doc/remex/third-party.txt";
const MANUAL_PAGES: &str = "share/man/man1";
const ZSH_COMPLETION: &str = "share/zsh/site-functions/_remex";

/// Files and folders of the repository, and their paths in the archive.
const COPIES: &[(&str, &str)] = &[
    ("deploy/systemd/remex.service", UNIT),
    ("deploy/systemd/remex.sysusers", SYSTEM_USER),
    ("deploy/systemd/remex.toml", SETTINGS),
    ("deploy/systemd/remex.env", VARIABLES),
    ("LICENSE", LICENSE),
    ("README.md", "share/doc/remex/README.md"),
    ("CHANGELOG.md", "share/doc/remex/CHANGELOG.md"),
    ("SECURITY.md", "share/doc/remex/SECURITY.md"),
    ("docs", "share/doc/remex/docs"),
    ("deploy/monitoring", "share/doc/remex/deploy/monitoring"),
];

/// Shells, and the paths at which they find a completion script.
const COMPLETIONS: &[(&str, &str)] = &[
    ("bash", "share/bash-completion/completions/remex"),
    ("fish", "share/fish/vendor_completions.d/remex.fish"),
    ("zsh", ZSH_COMPLETION),
];

/// Builds the packages. `--program PATH` packs an existing program instead of building one, and
/// `--output DIR` replaces the folder `target/packages`.
///
/// # Errors
/// Fails if an argument is unknown, or the build or a tool fails.
pub fn run(arguments: &[&str]) -> anyhow::Result<()> {
    let (mut program, mut folder) = (None, target().join("packages"));
    for option in arguments.chunks(2) {
        match option {
            ["--program", path] => program = Some(PathBuf::from(path)),
            ["--output", path] => folder = std::path::absolute(path)?,
            _ => bail!("usage: cargo xtask dist [--program PATH] [--output DIR]"),
        }
    }
    fs::create_dir_all(&folder).with_context(|| format!("creating {}", folder.display()))?;
    let program = program.map_or_else(build_release, Ok)?;

    print_heading("packages")?;
    let scratch = tempfile::tempdir()?;
    let files = scratch.path().join("files");
    let version = add_program(&program, &files)?;
    add_other_files(&files)?;
    let name = format!("remex-{version}-{}-{}", env::consts::ARCH, env::consts::OS);
    fs::rename(files, scratch.path().join(&name))?;

    let mut packages = vec![archive(scratch.path(), &name, &folder)?];
    if debian::has_tools() {
        packages.push(debian::build(&scratch.path().join(name), &version, &folder)?);
    } else {
        print("skipped the Debian package, which needs dpkg-dev: apt install dpkg-dev")?;
    }
    let sums = output(Command::new("sha256sum").args(&packages).current_dir(&folder))?;
    write(&folder.join("SHA256SUMS"), &sums)?;
    let mut written = packages.iter().map(String::as_str).chain(["SHA256SUMS"]);
    written.try_for_each(|file| print(&format!("wrote {}", folder.join(file).display())))
}

/// Adds the program without its symbols, and the files that it generates. Returns its version.
fn add_program(program: &Path, files: &Path) -> anyhow::Result<String> {
    let remex = files.join("bin/remex");
    create_parent(&remex)?;
    fs::copy(program, &remex).with_context(|| format!("reading {}", program.display()))?;
    let not_remex = || format!("{} is not a build of Remex for this machine", program.display());
    output(Command::new("chmod").arg("755").arg(&remex))?;
    output(Command::new("strip").arg("--remove-section=.comment").arg(&remex))
        .with_context(not_remex)?;
    let line = output(Command::new(&remex).arg("--version")).with_context(not_remex)?;
    let version = line.strip_prefix("remex ").and_then(|rest| rest.split_whitespace().next());
    let version = version.with_context(not_remex)?.to_owned();

    output(Command::new(&remex).args(["man", "--dir"]).arg(files.join(MANUAL_PAGES)))?;
    for (shell, path) in COMPLETIONS {
        write(&files.join(path), &output(Command::new(&remex).args(["completions", shell]))?)?;
    }
    Ok(version)
}

fn add_other_files(files: &Path) -> anyhow::Result<()> {
    for (from, to) in COPIES {
        let to = files.join(to);
        create_parent(&to)?;
        output(Command::new("cp").arg("-R").arg(root().join(from)).arg(to))?;
    }
    write(&files.join(LIBRARY_LICENSES), &licenses::collect()?)?;
    reset_permissions(files)
}

/// Packs the folder `name` of `parent`, and returns the name of the archive in `folder`.
fn archive(parent: &Path, name: &str, folder: &Path) -> anyhow::Result<String> {
    let archive = format!("{name}.tar.gz");
    let options = ["--create", "--gzip", "--owner=0", "--group=0", "--sort=name", "--file"];
    let mut tar = Command::new("tar");
    output(tar.args(options).arg(folder.join(&archive)).arg(name).current_dir(parent))?;
    Ok(archive)
}

/// Makes the permissions below a folder independent of the umask.
fn reset_permissions(folder: &Path) -> anyhow::Result<()> {
    output(Command::new("chmod").args(["-R", "u=rwX,go=rX,a-s"]).arg(folder)).map(drop)
}

fn create_parent(file: &Path) -> anyhow::Result<()> {
    let parent = file.parent().unwrap_or(file);
    fs::create_dir_all(parent).with_context(|| format!("creating {}", parent.display()))
}

fn write(file: &Path, text: &str) -> anyhow::Result<()> {
    create_parent(file)?;
    fs::write(file, text).with_context(|| format!("writing {}", file.display()))
}
