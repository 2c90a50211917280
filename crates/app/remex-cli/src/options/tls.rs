//! The TLS options of the client commands.

use std::path::Path;

use clap::Args;
use remex_tls::ClientTls;

use crate::terminal::exit::Failure;
use crate::terminal::shell;

// Clap would print a doc comment as the description of the program. The options of `remex serve` with the
// same names have the same ids.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct TlsFiles {
    /// File with the trusted CAs [env: REMEX_CACERT]
    #[arg(long, global = true, hide = true, value_name = "FILE")]
    pub(crate) cacert: Option<String>,
    /// Client certificate [env: REMEX_CERT]
    #[arg(long, global = true, hide = true, value_name = "FILE")]
    pub(crate) cert: Option<String>,
    /// Private key of the client certificate [env: REMEX_KEY]
    #[arg(long = "key", global = true, hide = true, value_name = "FILE")]
    pub(crate) key_file: Option<String>,
}

impl TlsFiles {
    /// Takes the missing files from another source.
    pub(super) fn or(self, other: Self) -> Self {
        Self {
            cacert: self.cacert.or(other.cacert),
            cert: self.cert.or(other.cert),
            key_file: self.key_file.or(other.key_file),
        }
    }

    /// Returns the name and the file of each option. An empty option overrides other sources, but names no file.
    fn files(&self) -> [(&'static str, Option<String>); 3] {
        [("cacert", &self.cacert), ("cert", &self.cert), ("key", &self.key_file)]
            .map(|(name, file)| (name, file.clone().filter(|file| !file.is_empty())))
    }

    /// Reads the files. Returns `None` if no option is given.
    pub(crate) fn load(&self) -> Result<Option<ClientTls>, Failure> {
        let files = self.files();
        let (cacert, identity) =
            match files.each_ref().map(|(_, file)| file.as_deref().map(Path::new)) {
                [None, None, None] => return Ok(None),
                [cacert, cert, key] if cert.is_some() == key.is_some() => (cacert, cert.zip(key)),
                _ => {
                    return Err(Failure::usage("a client certificate needs both --cert and --key")
                        .hint("to create both files: remex cert issue --client USER"));
                }
            };
        ClientTls::load(cacert, identity).map(Some).map_err(|error| {
            Failure::usage(error)
                .hint("check --cacert, --cert and --key, or their REMEX_* variables")
        })
    }

    /// Returns the options for a command line of `remex` or `curl`, each after a space.
    pub(super) fn as_arguments(&self) -> String {
        let files = self.files().into_iter();
        files
            .filter_map(|(name, file)| Some(format!(" --{name} {}", shell::quoted(&file?))))
            .collect()
    }
}
