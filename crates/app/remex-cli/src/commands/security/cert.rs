//! `remex cert`: creates, shows and replaces the CA and the certificates of a cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use jiff::Timestamp;
use remex_daemon::subject::with_host_name;
use remex_daemon::writable::check_writable;
use remex_input::lookup;
use remex_model::auth::Name;
use remex_model::check_node_name;
use remex_model::units;
use remex_tls::{Authority, CA_VALIDITY, Certificate, Files, Kind, Subject, VALIDITY, days_until};

use crate::commands::dry_run::{self, DryRun};
use crate::options::Globals;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

const DIRECTORY: &str = "remex-tls";

/// Create, show and replace certificates for TLS
#[derive(Debug, Args)]
#[command(
    disable_help_subcommand = true,
    after_help = "\
These commands work on a directory, and contact no node. The directory contains:
  ca.crt                the trusted CAs, for all nodes and clients
  ca.key                the secret key of the CA, which signs certificates and join tokens
  NAME.crt, NAME.key    the certificate and the secret key of the node NAME
  client-USER.crt, .key the certificate and the secret key of a user
A running node loads changed files by itself.

Examples:
  remex cert init
  remex serve --tls remex-tls
  remex status --cacert remex-tls/ca.crt"
)]
pub(crate) struct Cert {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Create a CA and the certificates of a cluster
    #[command(after_help = "\
Without --node, the command creates the certificate of this machine. A node that finds ca.key in its
--tls directory creates a missing certificate itself. Exit code 9 if the directory already has a CA.

Examples:
  remex cert init
  remex cert init certs --node n1=10.0.0.1 --node n2=10.0.0.2 --node n3=10.0.0.3,n3.example.com")]
    Init(Subjects),
    /// Create or renew the certificate of a node or a client
    #[command(after_help = "\
The command needs ca.key. It replaces an earlier certificate and key of the same name. Without
HOSTS, a node keeps the hosts of its earlier certificate.

Examples:
  remex cert issue --node n4=10.0.0.4
  remex cert issue certs --client alice --ttl 30d")]
    Issue(Subjects),
    /// Show the owner, the hosts and the expiry of certificates
    #[command(after_help = "\
Output formats: table (default on a terminal), json (default otherwise).

Examples:
  remex cert show
  remex cert show certs/n1.crt")]
    Show {
        /// A certificate file, or a directory with *.crt files
        #[arg(default_value = DIRECTORY)]
        path: PathBuf,
    },
    /// Renew all certificates, or replace the CA in three steps
    #[command(after_help = "\
After each step, copy the changed files to all nodes and clients. No node needs a restart.
  add-ca    creates a new CA; ca.crt then contains the old and the new CA
  renew     replaces all keys and certificates; this step alone renews expiring certificates
  drop-ca   removes the old CA from ca.crt, so that all its certificates become invalid
Exit code 9 if an earlier step is missing.

Examples:
  remex cert rotate add-ca
  remex cert rotate renew
  remex cert rotate drop-ca")]
    Rotate {
        /// The step
        step: Step,
        /// Directory of the certificates
        #[arg(default_value = DIRECTORY)]
        dir: PathBuf,
        #[command(flatten)]
        dry_run: DryRun,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Step {
    AddCa,
    Renew,
    DropCa,
}

impl Step {
    fn name(self) -> String {
        self.to_possible_value().expect("no step is hidden").get_name().to_owned()
    }

    fn command(self, dir: &Path) -> String {
        format!("remex cert rotate {} {}", self.name(), quoted(dir))
    }
}

#[derive(Debug, Args)]
struct Subjects {
    /// Directory of the certificates
    #[arg(default_value = DIRECTORY)]
    dir: PathBuf,
    /// A node, and the host names or IP addresses under which clients reach it; can be repeated
    #[arg(long, value_name = "NAME[=HOSTS]", value_parser = node)]
    node: Vec<(String, Vec<String>)>,
    /// A user who gets a client certificate; can be repeated
    #[arg(long, value_name = "USER", value_parser = user)]
    client: Vec<String>,
    /// Time after which the certificates of nodes and clients expire [default: 365d]
    #[arg(long, value_name = "TIME", value_parser = ttl)]
    ttl: Option<Duration>,
    #[command(flatten)]
    dry_run: DryRun,
}

fn node(text: &str) -> Result<(String, Vec<String>), String> {
    let (name, hosts) = text.split_once('=').unwrap_or((text, ""));
    check_node_name(name)?;
    let host = |host: &str| match Subject::is_host(host) {
        true => Ok(host.to_owned()),
        false => Err(format!("'{host}' is not a host name or an IP address without a port")),
    };
    Ok((name.to_owned(), hosts.split_terminator(',').map(host).collect::<Result<_, _>>()?))
}

fn user(text: &str) -> Result<String, String> {
    Name::new(text).map(|_| text.to_owned()).map_err(|error| error.detail)
}

fn ttl(text: &str) -> Result<Duration, String> {
    let ttl = units::positive_duration(text)?;
    if ttl <= CA_VALIDITY { Ok(ttl) } else { Err("the time must be at most 3650d".to_owned()) }
}

impl From<remex_tls::Error> for Failure {
    fn from(error: remex_tls::Error) -> Self {
        Self::new(Exit::Failure, error)
            .hint("for the files and their commands, see: remex cert --help")
    }
}

impl Cert {
    pub(crate) fn run(self, globals: &Globals) -> Result<(), Failure> {
        match self.command {
            Command::Init(subjects) => subjects.init(globals),
            Command::Issue(subjects) if subjects.node.is_empty() && subjects.client.is_empty() => {
                Err(Failure::usage("the command names no certificate")
                    .hint("add --node NAME=HOST or --client USER"))
            }
            Command::Issue(subjects) if subjects.dry_run.is_on => {
                Authority::open(&subjects.dir)?;
                preview(&subjects.dir, subjects.files(), globals)
            }
            Command::Issue(subjects) => subjects.issue(&Authority::open(&subjects.dir)?, globals),
            Command::Show { path } => show(&path, globals),
            Command::Rotate { step, dir, dry_run } => rotate(step, &dir, dry_run, globals),
        }
    }
}

impl Subjects {
    fn init(mut self, globals: &Globals) -> Result<(), Failure> {
        let (dir, ca) = (quoted(&self.dir), Files::of_ca(&self.dir));
        lookup::find(&ca.cert)?;
        if Authority::exists(&self.dir) {
            return Err(Failure::new(
                Exit::Protected,
                format!("{dir} already has a CA; nothing was changed"),
            )
            .hint(format!("to add a node: remex cert issue {dir} --node NAME=HOST")));
        }
        let name = self.node.first().map(|(name, _)| format!(" --name {name}")).unwrap_or_default();
        if self.node.is_empty() {
            let own = with_host_name(&remex::Config::new("").node_name(), Vec::new());
            self.node.push((own.name, own.hosts));
        }
        if self.dry_run.is_on {
            return preview(&self.dir, [ca].into_iter().chain(self.files()), globals);
        }
        let authority = Authority::create(&self.dir)?;
        print_written(&ca, globals);
        self.issue(&authority, globals)?;
        let cacert = quoted(&ca.cert);
        globals.note("Keep the *.key files secret. Clients need only ca.crt.");
        globals.note(&format!("To start a node: remex serve{name} --tls {dir}"));
        globals.note(&format!("To use the node: remex status --cacert {cacert}"));
        globals.note(&format!("To add machines: remex cluster join-token --cacert {cacert}"));
        Ok(())
    }

    fn files(&self) -> impl Iterator<Item = Files> {
        let nodes = self.node.iter().map(|(name, _)| Files::of_node(&self.dir, name));
        nodes.chain(self.client.iter().map(|user| Files::of_client(&self.dir, user)))
    }

    fn issue(&self, authority: &Authority, globals: &Globals) -> Result<(), Failure> {
        let nodes = self.node.iter().map(|(name, hosts)| {
            let hosts = match Certificate::read(&Files::of_node(&self.dir, name).cert) {
                Ok(mut earlier) if hosts.is_empty() => earlier.swap_remove(0).subject.hosts,
                _ => hosts.clone(),
            };
            Subject::node(
                name,
                hosts.into_iter().chain(Subject::is_host(name).then(|| name.clone())),
            )
        });
        for subject in nodes.chain(self.client.iter().map(|user| Subject::client(user))) {
            print_written(
                &authority.issue(&self.dir, &subject, self.ttl.unwrap_or(VALIDITY))?,
                globals,
            );
        }
        Ok(())
    }
}

/// Prints which certificates and keys a command would write.
fn preview(
    dir: &Path,
    files: impl IntoIterator<Item = Files>,
    globals: &Globals,
) -> Result<(), Failure> {
    check_writable(dir)?;
    let action = |Files { cert, key, .. }| {
        let verb =
            if lookup::may_exist(&cert) || lookup::may_exist(&key) { "replace" } else { "create" };
        format!("{verb} {} and {}", cert.display(), key.display())
    };
    dry_run::print(globals, &files.into_iter().map(action).collect::<Vec<_>>())
}

fn rotate(step: Step, dir: &Path, dry_run: DryRun, globals: &Globals) -> Result<(), Failure> {
    let (ca, mut issued) = (Files::of_ca(dir), certificates(dir)?);
    issued.retain(|(file, certificate)| certificate.subject.kind != Kind::Ca && *file != ca.cert);
    check_order(step, dir, &issued)?;
    match step {
        Step::AddCa if dry_run.is_on => {
            Certificate::read(&ca.cert)?;
            check_writable(dir)?;
            let (cert, key) = (ca.cert.display(), ca.key.display());
            dry_run::print(globals, &[format!("add a new CA to {cert}, and replace {key}")])?;
        }
        Step::AddCa => {
            Authority::add(dir)?;
            print_written(&ca, globals);
            let renew = Step::Renew.command(dir);
            globals.note(&format!("Copy ca.crt to all nodes and clients. Then run: {renew}"));
        }
        Step::Renew => {
            let authority = Authority::open(dir)?;
            for (file, _) in issued.extract_if(.., |(_, old)| !authority.knows_issuer(old)) {
                globals.note(&format!("skipped {}: its CA is not in ca.crt", file.display()));
            }
            if dry_run.is_on {
                let files =
                    issued.iter().map(|(_, Certificate { subject, .. })| match subject.kind {
                        Kind::Client => Files::of_client(dir, &subject.name),
                        Kind::Node | Kind::Ca => Files::of_node(dir, &subject.name),
                    });
                return preview(dir, files, globals);
            }
            for (_, old) in &issued {
                print_written(&authority.issue(dir, &old.subject, old.validity)?, globals);
            }
            globals.note("Copy each certificate and its key to their node or client.");
            if authority.is_replacing() {
                globals.note(&format!("Then run: {}", Step::DropCa.command(dir)));
            }
        }
        Step::DropCa if dry_run.is_on => {
            check_writable(dir)?;
            let cert = ca.cert.display();
            let action =
                format!("remove the old CA from {cert}, which invalidates its certificates");
            dry_run::print(globals, &[action])?;
        }
        Step::DropCa => {
            Authority::open(dir)?.drop_others(dir)?;
            globals.note("ca.crt contains only the new CA. Copy ca.crt to all nodes and clients.");
        }
    }
    Ok(())
}

/// Fails if an earlier step of the replacement of the CA is missing.
fn check_order(step: Step, dir: &Path, issued: &[(PathBuf, Certificate)]) -> Result<(), Failure> {
    let refused = |reason: &str, remedy: &str, next: Step| {
        Err(Failure::new(Exit::Protected, format!("{reason}; nothing was changed"))
            .hint(format!("{remedy}: {}", next.command(dir))))
    };
    let authority = match Authority::open(dir) {
        // This step also replaces a CA whose key is lost or unsupported.
        Err(_) if matches!(step, Step::AddCa) => return Ok(()),
        result => result?,
    };
    match (step, issued.iter().find(|(_, it)| !authority.has_issued(it))) {
        (Step::AddCa, from_old_ca) if authority.is_replacing() => {
            let next = if from_old_ca.is_some() { Step::Renew } else { Step::DropCa };
            let reason =
                format!("ca.crt already has a new CA, and the step {} is missing", next.name());
            refused(&reason, "run", next)
        }
        (Step::DropCa, _) if !authority.has_others() => refused(
            "ca.crt has no old CA to drop, because the step add-ca is missing",
            "to replace the CA, first run",
            Step::AddCa,
        ),
        (Step::DropCa, _) if !authority.is_replacing() => refused(
            "ca.key belongs to the old CA, so the new CA would be dropped",
            "use the ca.key that add-ca has written, or run",
            Step::AddCa,
        ),
        (Step::DropCa, Some((file, _))) => {
            let reason =
                format!("{} is from the old CA, so the step renew is missing", file.display());
            refused(&reason, "delete the file, or run", Step::Renew)
        }
        (Step::AddCa | Step::Renew | Step::DropCa, _) => Ok(()),
    }
}

fn show(path: &Path, globals: &Globals) -> Result<(), Failure> {
    let format = output::choose(globals.output, &[Format::Table, Format::Json])?;
    let (mut objects, mut texts) = (Vec::new(), Vec::new());
    for (file, Certificate { subject, issuer, expires_s, .. }) in certificates(path)? {
        let Subject { kind, name, hosts } = subject;
        let (file, kind) = (file.display().to_string(), format!("{kind:?}").to_lowercase());
        let expires = Timestamp::from_second(expires_s).unwrap_or(Timestamp::MAX).to_string();
        let days_left = days_until(expires_s);
        objects.push(serde_json::json!({
            "file": file, "kind": kind, "name": name, "hosts": hosts, "issuer": issuer,
            "expires": expires, "days_left": days_left,
        }));
        let rest =
            if days_left < 0 { "has expired".to_owned() } else { format!("{days_left} days left") };
        texts.push(output::fields([
            ("file", file),
            ("owner", format!("{name} ({kind})")),
            ("hosts", if hosts.is_empty() { "none".to_owned() } else { hosts.join(", ") }),
            ("issuer", issuer),
            ("expires", format!("{expires} ({rest})")),
        ]));
    }
    if format == Format::Json {
        output::json(&objects)
    } else {
        output::write(texts.join("\n").as_bytes())
    }
}

/// Returns the certificates in a file, or in the `*.crt` files of a directory.
fn certificates(path: &Path) -> Result<Vec<(PathBuf, Certificate)>, Failure> {
    let is_certificate = |file: &PathBuf| file.extension().is_some_and(|it| it == "crt");
    let mut files = vec![path.to_owned()];
    if lookup::is_dir(path)? {
        files = lookup::list(path)?.iter().map(|name| path.join(name)).collect();
        files.retain(is_certificate);
    }
    let mut found = Vec::new();
    for file in files {
        found.extend(Certificate::read(&file)?.into_iter().map(|it| (file.clone(), it)));
    }
    Ok(found)
}

fn print_written(files: &Files, globals: &Globals) {
    globals.note(&format!("wrote {} and {}", files.cert.display(), files.key.display()));
}

fn quoted(path: &Path) -> String {
    shell::quoted(&path.display().to_string())
}
