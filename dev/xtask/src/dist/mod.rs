//! Command `cargo xtask dist`: builds a tar archive, a Debian package and their checksums, on Linux.
//!
//! Both contain the same files. Those of the archive belong below `/usr/local`, and `debian` moves
//! them to the places of Debian. `.ci/test-packages` installs and runs both.

mod debian;
mod licenses;
mod links;
mod processor;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context, bail};

use self::processor::Processor;
use crate::arm;
use crate::commands::{output, print, print_heading, root, target};

const UNIT: &str = "lib/systemd/system/remex.service";
const SYSTEM_USER: &str = "lib/sysusers.d/remex.conf";
const SETTINGS: &str = "share/remex/remex.toml";
const VARIABLES: &str = "share/remex/remex.env";
const DOCUMENTS: &str = "share/doc/remex";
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
    ("crates/api/remex-http/docs", "share/doc/remex/crates/api/remex-http/docs"),
    ("crates/api/remex-http/openapi.json", "share/doc/remex/crates/api/remex-http/openapi.json"),
];

/// Shells, and the paths at which they find a completion script.
const COMPLETIONS: &[(&str, &str)] = &[
    ("bash", "share/bash-completion/completions/remex"),
    ("fish", "share/fish/vendor_completions.d/remex.fish"),
    ("zsh", ZSH_COMPLETION),
];

/// Builds the packages. `--program PATH` packs an existing program instead of building one, `--output DIR`
/// replaces the folder `target/packages`, and `--target aarch64-unknown-linux-gnu` builds for ARM.
///
/// # Errors
/// Fails if an argument is unknown, or the build or a tool fails.
pub fn run(arguments: &[&str]) -> anyhow::Result<()> {
    let mut program = None;
    let mut folder = target().join("packages");
    let mut processor = Processor::Native;
    for option in arguments.chunks(2) {
        match option {
            ["--program", path] => program = Some(PathBuf::from(path)),
            ["--output", path] => folder = std::path::absolute(path)?,
            ["--target", name] => processor = Processor::parse(name)?,
            _ => bail!("usage: cargo xtask dist [--target TARGET] [--program PATH] [--output DIR]"),
        }
    }
    if processor == Processor::EmulatedArm {
        arm::check_tools()?;
    }
    let with_debian = debian::has_tools();
    if !with_debian {
        print("skipping the Debian package, which needs dpkg-dev: apt install dpkg-dev")?;
    }
    fs::create_dir_all(&folder).with_context(|| format!("creating {}", folder.display()))?;
    let program = program.map_or_else(|| processor.build_release(), Ok)?;
    processor.check_program(&program)?;

    print_heading("packages")?;
    let scratch = tempfile::tempdir()?;
    let files = scratch.path().join("files");
    let version = add_program(&program, processor, &files)?;
    add_other_files(processor, &files)?;
    let name = format!("remex-{version}-{}-{}", processor.name(), env::consts::OS);
    fs::rename(files, scratch.path().join(&name))?;

    let mut packages = vec![archive(scratch.path(), &name, &folder)?];
    if with_debian {
        packages.push(debian::build(&scratch.path().join(name), &version, processor, &folder)?);
    }
    write_checksums(&folder)?;
    let mut written = packages.iter().map(String::as_str).chain(["SHA256SUMS"]);
    written.try_for_each(|file| print(&format!("wrote {}", folder.join(file).display())))
}

/// Covers all packages in the folder, because each processor has its own run of this command.
fn write_checksums(folder: &Path) -> anyhow::Result<()> {
    let mut packages = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let is_package = [".deb", ".tar.gz"].iter().any(|ending| name.ends_with(ending));
        if is_package && name.starts_with("remex") {
            packages.push(name);
        }
    }
    packages.sort();
    let sums = output(Command::new("sha256sum").args(packages).current_dir(folder))?;
    write(&folder.join("SHA256SUMS"), &sums)
}

/// Adds the program without its symbols, and the files that it generates. Returns its version.
fn add_program(program: &Path, processor: Processor, files: &Path) -> anyhow::Result<String> {
    let remex = files.join("bin/remex");
    create_parent(&remex)?;
    fs::copy(program, &remex).with_context(|| format!("reading {}", program.display()))?;
    let not_remex =
        || format!("{} is not a build of Remex for {}", program.display(), processor.name());
    output(Command::new("chmod").arg("755").arg(&remex))?;
    output(processor.strip_command().arg("--remove-section=.comment").arg(&remex))
        .with_context(not_remex)?;
    let line = output(processor.command(&remex).arg("--version")).with_context(not_remex)?;
    let version = line.strip_prefix("remex ").and_then(|rest| rest.split_whitespace().next());
    let version = version.with_context(not_remex)?.to_owned();

    output(processor.command(&remex).args(["man", "--dir"]).arg(files.join(MANUAL_PAGES)))?;
    for (shell, path) in COMPLETIONS {
        let script = output(processor.command(&remex).args(["completions", shell]))?;
        write(&files.join(path), &script)?;
    }
    Ok(version)
}

fn add_other_files(processor: Processor, files: &Path) -> anyhow::Result<()> {
    for (from, to) in COPIES {
        let to = files.join(to);
        create_parent(&to)?;
        output(Command::new("cp").arg("-R").arg(root().join(from)).arg(to))?;
    }
    links::remove_dead(&files.join(DOCUMENTS))?;
    write(&files.join(LIBRARY_LICENSES), &licenses::collect(processor)?)?;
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
