//! Creates the content of Secrets with certificates.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::cluster::NAMESPACE;
use super::network::output_of;
use super::secrets::Data;

/// How the pods get their certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    /// The defaults of cert-manager: an empty subject, no extended key usage, and an RSA key in PKCS #1.
    Wildcard,
    /// The host of each pod, a common name, and an ECDSA key in PKCS #8.
    Listed,
    /// The files of `remex cert issue`.
    PerPod,
}

/// A CA in a folder.
#[derive(Debug)]
pub(super) struct Issuer {
    folder: PathBuf,
    program: PathBuf,
}

impl Issuer {
    /// Creates the CA, and a client certificate for the user `monitor`.
    pub(super) fn create(folder: PathBuf, program: &Path) -> anyhow::Result<Self> {
        fs::create_dir(&folder)?;
        let issuer = Self { folder, program: program.to_owned() };
        issuer.run(program, "cert init . --client monitor")?;
        Ok(issuer)
    }

    /// Returns a Secret with new certificates and keys for three pods.
    pub(super) fn issue(&self, style: Style, days: u32) -> anyhow::Result<Data> {
        let service = format!("remex.{NAMESPACE}.svc");
        let host = |pod: &str| format!("{pod}.remex-peers.{NAMESPACE}.svc");
        let pods = ["remex-0", "remex-1", "remex-2"];
        let openssl = Path::new("openssl");
        let (key, options, hosts) = match style {
            Style::Wildcard => {
                ("genrsa -traditional -out tls.key 2048", "-subj /", vec![host("*")])
            }
            Style::Listed => (
                "genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out tls.key",
                "-subj /CN=root -addext extendedKeyUsage=serverAuth,clientAuth",
                pods.map(host).to_vec(),
            ),
            Style::PerPod => {
                let nodes = pods.map(|pod| format!("--node {pod}={},{service}", host(pod)));
                self.run(
                    &self.program,
                    &format!("cert issue . --ttl {days}d {}", nodes.join(" ")),
                )?;
                return self.read(&pods.map(|pod| (pod, pod)));
            }
        };
        self.run(openssl, key)?;
        let request = format!(
            "req -x509 -key tls.key -out tls.crt -CA ca.crt -CAkey ca.key -days {days} {options} \
             -addext basicConstraints=CA:FALSE -addext subjectAltName=critical,DNS:{service},DNS:{}",
            hosts.join(",DNS:")
        );
        self.run(openssl, &request)?;
        self.read(&[("tls", "tls")])
    }

    /// Returns a Secret with the client certificate.
    pub(super) fn client(&self) -> anyhow::Result<Data> {
        self.read(&[("client-monitor", "tls")])
    }

    /// Returns the CA, and each pair of certificate and key under its second name.
    fn read(&self, names: &[(&str, &str)]) -> anyhow::Result<Data> {
        let pairs = names.iter().flat_map(|(file, key)| {
            ["crt", "key"].map(|end| (format!("{file}.{end}"), format!("{key}.{end}")))
        });
        let files = pairs.chain([("ca.crt".to_owned(), "ca.crt".to_owned())]);
        files.map(|(file, key)| Ok((key, fs::read_to_string(self.folder.join(file))?))).collect()
    }

    fn run(&self, program: &Path, line: &str) -> anyhow::Result<()> {
        output_of(Command::new(program).args(line.split(' ')).current_dir(&self.folder)).map(drop)
    }
}
