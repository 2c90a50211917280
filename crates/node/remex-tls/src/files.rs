//! The names of certificate files, and reading and writing them.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use remex_input::lookup;
use rustls::pki_types::CertificateDer;

use crate::{Error, failed};

/// Maximum size of a file. The list of all public CAs has about 250 KiB.
pub(crate) const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;

pub(crate) type Chain = Vec<CertificateDer<'static>>;

/// The paths of a certificate, its key and the trusted CAs. All files have the format PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// The certificate, followed by any intermediate certificates.
    pub cert: PathBuf,
    /// The private key of the certificate.
    pub key: PathBuf,
    /// The certificates of all trusted CAs.
    pub cacert: PathBuf,
    /// The private key of a CA. Only join tokens need this file.
    pub ca_key: Option<PathBuf>,
}

impl Files {
    /// Returns the files of a node in a directory of `remex cert init`.
    pub fn of_node(directory: &Path, name: &str) -> Self {
        Self {
            cert: directory.join(format!("{name}.crt")),
            key: directory.join(format!("{name}.key")),
            cacert: directory.join("ca.crt"),
            ca_key: Some(directory.join("ca.key")),
        }
    }

    /// Returns the files of a user in a directory of `remex cert init`.
    pub fn of_client(directory: &Path, user: &str) -> Self {
        // A slash would lead into another directory.
        let user = user.replace('%', "%25").replace('/', "%2F");
        Self::of_node(directory, &format!("client-{user}"))
    }

    /// Returns the files of the CA in a directory of `remex cert init`.
    pub fn of_ca(directory: &Path) -> Self {
        Self::of_node(directory, "ca")
    }

    /// Returns the path of the file that exists once a node has joined with a token of this CA.
    pub fn joined_marker(&self) -> PathBuf {
        self.cacert.with_file_name("has-joined-nodes")
    }

    /// Records beside the CA that a node has joined with a token. A replacement of the CA then includes this node.
    ///
    /// # Errors
    /// Fails if the directory cannot be written.
    pub fn record_joined(&self, name: &str, certificate: &[u8]) -> Result<(), Error> {
        let text =
            "While this file exists, a node with these certificates creates no new cluster.\n";
        write(&self.joined_marker(), text, 0o644)?;
        let copy = self.cacert.with_file_name(format!("{name}.crt"));
        // An existing certificate must keep matching its key.
        let has_key = lookup::may_exist(&copy) && lookup::may_exist(&copy.with_extension("key"));
        if has_key { Ok(()) } else { write_chain(&copy, &[certificate.into()]) }
    }
}

pub(crate) fn write_chain(path: &Path, chain: &[CertificateDer<'_>]) -> Result<(), Error> {
    write(path, &chain.iter().map(|der| pem("CERTIFICATE", der)).collect::<String>(), 0o644)
}

pub(crate) fn write_key(path: &Path, der: &[u8]) -> Result<(), Error> {
    write(path, &pem("PRIVATE KEY", der), 0o600)
}

fn pem(label: &str, der: &[u8]) -> String {
    let lines: Vec<String> = der.chunks(48).map(|line| STANDARD.encode(line)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}

/// Replaces a file in one step, so that a running node never reads a part of the file.
fn write(path: &Path, text: &str, mode: u32) -> Result<(), Error> {
    let replace = || -> io::Result<()> {
        let path = std::path::absolute(path)?;
        let directory = path.parent().unwrap_or(&path);
        let missing = directory.ancestors().take_while(|folder| !lookup::may_exist(folder)).count();
        DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
        let new = path.with_added_extension("new");
        // A file from an interrupted write could have other permissions.
        fs::remove_file(&new).ok();
        let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&new)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&new, &path)?;
        // A new directory survives a power failure only if its parent is synced too.
        directory
            .ancestors()
            .take(1 + missing)
            .try_for_each(|folder| File::open(folder)?.sync_all())
    };
    replace().map_err(failed(format!("cannot write {}", path.display())))
}
