//! Builds the Debian package from the files of the archive and those in `deploy/debian`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use anyhow::Context;

use super::processor::Processor;
use super::{
    DOCUMENTS, LICENSE, MANUAL_PAGES, SETTINGS, SYSTEM_USER, UNIT, VARIABLES, ZSH_COMPLETION,
    create_parent, links, output, reset_permissions, write,
};
use crate::arm;
use crate::commands::root;

const CHANGELOG: &str = "usr/share/doc/remex/changelog";
const SECRETS: &str = "etc/remex/remex.env";

/// Files of the archive that have another place in Debian than below `usr`.
const MOVES: &[(&str, &str)] = &[
    (SETTINGS, "etc/remex/remex.toml"),
    (VARIABLES, SECRETS),
    (ZSH_COMPLETION, "usr/share/zsh/vendor-completions/_remex"),
];

/// Files in `deploy/debian`, and their paths in the package.
const TEMPLATES: &[(&str, &str)] = &[
    ("control", "DEBIAN/control"),
    ("conffiles", "DEBIAN/conffiles"),
    ("postinst", "DEBIAN/postinst"),
    ("prerm", "DEBIAN/prerm"),
    ("postrm", "DEBIAN/postrm"),
    ("changelog", CHANGELOG),
    ("copyright", "usr/share/doc/remex/copyright"),
    ("lintian-overrides", "usr/share/lintian/overrides/remex"),
];

const PERMISSIONS: &[(&str, u32)] = &[
    ("DEBIAN/postinst", 0o755),
    ("DEBIAN/prerm", 0o755),
    ("DEBIAN/postrm", 0o755),
    (SECRETS, 0o600),
];

pub(super) fn has_tools() -> bool {
    output(Command::new("dpkg-shlibdeps").arg("--version")).is_ok()
}

/// Builds the package, and returns its name in `folder`. Changes the folder `files`.
pub(super) fn build(
    files: &Path,
    version: &str,
    processor: Processor,
    folder: &Path,
) -> anyhow::Result<String> {
    let package = files.with_file_name("package");
    move_files(files, &package)?;
    let tool = |name: &str, arguments: &[&str]| {
        let text = output(Command::new(name).args(arguments).current_dir(&package))?;
        anyhow::Ok(text.trim().to_owned())
    };
    tool("gzip", &["-9nr", &format!("usr/{MANUAL_PAGES}")])?;

    // In Debian, a tilde sorts a pre-release before its release.
    let version = version.replace('-', "~");
    let architecture = match processor {
        Processor::Native => tool("dpkg", &["--print-architecture"])?,
        Processor::EmulatedArm => "arm64".to_owned(),
    };
    let size_kib = tool("du", &["-sk", "--apparent-size"])?;
    let fields = [
        ("@VERSION@", version.as_str()),
        ("@ARCHITECTURE@", &architecture),
        ("@MAINTAINER@", &maintainer()),
        ("@SIZE@", size_kib.split('\t').next().unwrap_or_default()),
        ("@LIBRARIES@", &libraries(&package.join("usr/bin/remex"), processor)?),
        ("@DATE@", &tool("date", &["--rfc-email"])?),
    ];
    for (name, path) in TEMPLATES {
        let template = fs::read_to_string(root().join("deploy/debian").join(name))
            .with_context(|| format!("reading deploy/debian/{name}"))?;
        let text = fields.iter().fold(template, |text, (field, value)| text.replace(field, value));
        write(&package.join(path), &text)?;
    }
    tool("gzip", &["-9n", CHANGELOG])?;
    let sums = tool("find", &["usr", "-type", "f", "-exec", "md5sum", "{}", "+"])?;
    write(&package.join("DEBIAN/md5sums"), &format!("{sums}\n"))?;
    reset_permissions(&package)?;
    for &(path, mode) in PERMISSIONS {
        fs::set_permissions(package.join(path), Permissions::from_mode(mode))?;
    }

    let name = format!("remex_{version}_{architecture}.deb");
    // Every version of dpkg reads gzip. The default on Ubuntu is zstd, which Debian 11 cannot read.
    let options = ["--root-owner-group", "-Zgzip", "-z6", "--build"];
    output(Command::new("dpkg-deb").args(options).arg(&package).arg(folder.join(&name)))?;
    Ok(name)
}

fn move_files(files: &Path, package: &Path) -> anyhow::Result<()> {
    let unit = fs::read_to_string(files.join(UNIT))?;
    write(&files.join(UNIT), &unit.replace("/usr/local/", "/usr/"))?;
    // `postinst` creates the user, and Debian has its own copy of the license.
    for unused in [SYSTEM_USER, LICENSE] {
        fs::remove_file(files.join(unused))?;
    }
    links::remove_dead(&files.join(DOCUMENTS))?;
    for (from, to) in MOVES {
        create_parent(&package.join(to))?;
        fs::rename(files.join(from), package.join(to))?;
    }
    output(Command::new("find").arg(files).args(["-type", "d", "-empty", "-delete"]))?;
    output(Command::new("cp").arg("-RT").arg(files).arg(package.join("usr"))).map(drop)
}

/// Returns the person who builds the package, from the variables that Debian's own tools read. The
/// field needs an address, and the default is reserved for names that do not exist.
fn maintainer() -> String {
    let variable = |name, default: &str| std::env::var(name).unwrap_or_else(|_| default.to_owned());
    let name = variable("DEBFULLNAME", "Local build");
    format!("{name} <{}>", variable("DEBEMAIL", "unknown@remex.invalid"))
}

/// Returns the packages of the shared libraries that a program needs, each followed by a comma.
fn libraries(program: &Path, processor: Processor) -> anyhow::Result<String> {
    // The tool only runs in the folder of a source package.
    let source = tempfile::tempdir()?;
    write(&source.path().join("debian/control"), "Source: remex\n")?;
    let mut tool = Command::new("dpkg-shlibdeps");
    if processor == Processor::EmulatedArm {
        tool.env("DEB_HOST_ARCH", "arm64");
        tool.arg(format!("-l{}/lib", arm::SYSTEM_ROOT));
    }
    let text = output(tool.arg("-O").arg(program).current_dir(&source))?;
    // The tool names the packages of the cross compiler. On an ARM machine, they have no suffix.
    let text = text.replace("-arm64-cross", "").replace(":arm64", "");
    let list = text.lines().find_map(|line| line.strip_prefix("shlibs:Depends="));
    Ok(list.map(|list| format!("{list}, ")).unwrap_or_default())
}
