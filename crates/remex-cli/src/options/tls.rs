//! The TLS options of the client commands.

use std::path::Path;

use clap::Args;
use remex_tls::ClientTls;

use super::variables::path_variable;
use crate::terminal::exit::Failure;
use crate::terminal::shell;

// Clap would print a doc comment as the description of the program. The options of `remex serve` with the
// same names have the same ids.
#[derive(Clone, Debug, Args)]
pub(crate) struct TlsOptions {
    /// File with the trusted CAs
    #[arg(long, global = true, hide = true, value_name = "FILE")]
    cacert: Option<String>,
    /// Client certificate
    #[arg(long, global = true, hide = true, value_name = "FILE")]
    cert: Option<String>,
    /// Private key of the client certificate
    #[arg(long = "key", global = true, hide = true, value_name = "FILE")]
    key_file: Option<String>,
}

impl TlsOptions {
    /// Returns the name and the file of each option. A variable replaces a missing option.
    fn files(&self) -> [(&'static str, Option<String>); 3] {
        [("cacert", &self.cacert), ("cert", &self.cert), ("key", &self.key_file)].map(
            |(name, file)| {
                let variable = || path_variable(&format!("REMEX_{}", name.to_ascii_uppercase()));
                (name, file.clone().or_else(variable).filter(|file| !file.is_empty()))
            },
        )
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

    /// Adds the options to a hint that ends with an `https://` endpoint, so that its command works as printed.
    pub(crate) fn complete_hint(&self, mut failure: Failure) -> Failure {
        if let Some(hint) = &mut failure.hint
            && hint.rsplit_once(" -e https://").is_some_and(|(_, rest)| !rest.contains(' '))
        {
            hint.push_str(&self.as_arguments());
        }
        failure
    }

    /// Returns the options for a command line of `remex` or `curl`, each after a space.
    pub(crate) fn as_arguments(&self) -> String {
        let files = self.files().into_iter();
        files
            .filter_map(|(name, file)| Some(format!(" --{name} {}", shell::quoted(&file?))))
            .collect()
    }
}
