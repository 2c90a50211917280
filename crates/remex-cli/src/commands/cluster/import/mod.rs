//! `remex import`: copies the data of another store.

mod directory;
mod report;
mod source;

use std::cell::Cell;
use std::io::{self, IsTerminal};
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use remex_etcd::import::{self, Credentials, Importer, Link, Summary};

use self::report::Reporter;
use self::source::SourceOptions;
use super::snapshot::restore::check_name;
use crate::options::Globals;
use crate::stop::{Input, Stop};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Copy the data of etcd, from a snapshot or while etcd runs
#[derive(Debug, Args)]
#[command(after_help = "\
Copies keys, leases, users and roles into the running cluster at --endpoint, or with --data-dir into
a new data directory. Keys keep their revisions and versions. Later revisions are above those of
etcd. The history is not copied.

With --follow, the command then repeats every change of etcd. To switch, stop the clients of etcd,
press Ctrl-C or send SIGTERM, wait for the summary, and start the clients with the URLs of Remex.

To repeat an interrupted import, add --replace.

Exit code 8 if the snapshot is damaged, 9 if the cluster has keys or the directory is not empty.
Output formats: table (default), json.

Examples:
  remex import --from etcd-snapshot backup.db
  remex import --from etcd-snapshot /var/lib/etcd/member/snap/db --data-dir /var/lib/remex
  remex import --from etcd http://10.0.0.1:2379,http://10.0.0.2:2379 --follow")]
pub(crate) struct Import {
    /// The kind of source
    #[arg(long, value_name = "KIND")]
    from: Kind,
    /// The file, or the client URLs of etcd
    #[arg(value_name = "SOURCE", required = true)]
    source: Vec<String>,
    /// Repeat the changes of etcd until Ctrl-C or SIGTERM
    #[arg(long, conflicts_with = "data_dir")]
    follow: bool,
    /// First delete all keys of the cluster; on a terminal, this needs a confirmation or --yes
    #[arg(long, conflicts_with = "data_dir")]
    replace: bool,
    /// Create this data directory for a new cluster, without a server
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Name of the node of the new directory [default: the host name]
    #[arg(long, value_name = "NAME", requires = "data_dir")]
    name: Option<String>,
    #[command(flatten)]
    access: SourceOptions,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Kind {
    /// A running etcd
    Etcd,
    /// A file of `etcdctl snapshot save`, or the file member/snap/db of a stopped etcd
    EtcdSnapshot,
}

impl Import {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let option = globals.output.or(Some(Format::Table));
        let format = output::choose(option, &[Format::Table, Format::Json])?;
        if self.follow && self.from != Kind::Etcd {
            return Err(Failure::usage("--follow needs a running etcd")
                .hint("use: remex import --from etcd URL --follow"));
        }
        check_name(self.name.as_deref())?;
        self.data_dir.as_deref().map_or(Ok(()), directory::check_empty)?;
        if self.replace && !globals.yes && io::stdin().is_terminal() {
            let question = "Delete all keys of the cluster before the import? [y/N] ";
            output::confirm(question, &["y", "yes"], "nothing was changed").await?;
        }
        // Ctrl-C at a prompt must end the program, so the handlers come later.
        let etcd = match self.from {
            Kind::Etcd => Some(self.access.connect(&self.source).await?),
            Kind::EtcdSnapshot => None,
        };
        let mut stop = Stop::listen(Input::Ignored)?;
        let (reporter, should_stop) = (Reporter::new(globals), Cell::new(!self.follow));
        let interrupted = async {
            stop.requested().await;
            if self.follow {
                should_stop.set(true);
                reporter.note("Catching up with etcd, which must still run. To abort instead, press Ctrl-C again.");
                stop.requested().await;
            }
        };
        let summary = tokio::select! {
            summary = Box::pin(self.import(etcd, &should_stop, &reporter, globals)) => summary?,
            () = interrupted => {
                let hint = match self.data_dir {
                    Some(_) => "repeat the command",
                    None => "do not connect clients, because keys can be missing, revisions can fall, and \
                             etcd's authentication is not enabled; repeat the command with --replace",
                };
                return Err(Failure::new(Exit::Interrupted, "the import is incomplete")
                    .hint(hint));
            }
        };
        drop(reporter);
        report::print(&summary, self.data_dir.as_deref(), format, globals)
    }

    async fn import(
        &self,
        mut etcd: Option<Link>,
        should_stop: &Cell<bool>,
        reporter: &Reporter<'_>,
        globals: &Globals,
    ) -> Result<Summary, Failure> {
        let progress = &|progress| reporter.show(progress);
        let failure = |error| report::failure(error, globals);
        // A wrong endpoint should fail before a long download, but a wrong file even earlier.
        let (snapshot, cluster) = match &mut etcd {
            None => (source::read_file(&self.source).await?, self.connect(globals).await?),
            Some(etcd) => {
                let cluster = self.connect(globals).await?;
                (import::download(etcd, progress).await.map_err(failure)?, cluster)
            }
        };
        let needs = snapshot.needs();
        let copy = async |target| {
            let mut importer = Importer::copy(snapshot, target, self.replace, progress).await?;
            if self.follow && importer.needs_authentication() {
                reporter.note("etcd requires authentication. Remex enables it at the switch.");
            }
            if let Some(etcd) = etcd {
                importer.follow(etcd, &|| should_stop.get(), progress).await?;
            }
            importer.finish().await
        };
        match (cluster, &self.data_dir) {
            (Some(cluster), _) => copy(cluster).await.map_err(failure),
            (None, data_dir) => {
                let data_dir = data_dir.as_deref().expect("only a directory needs no connection");
                let fill = async |target| copy(target).await.map_err(failure);
                directory::create(data_dir, self.name.clone(), &needs, fill).await
            }
        }
    }

    /// Connects to the running cluster, unless the target is a directory.
    async fn connect(&self, globals: &Globals) -> Result<Option<Link>, Failure> {
        if self.data_dir.is_some() {
            return Ok(None);
        }
        let endpoints = globals.endpoints()?;
        let token = endpoints.iter().find_map(|endpoint| endpoint.token());
        let credentials = token.map_or(Credentials::None, |token| {
            Credentials::Authorization(token.authorization().to_owned())
        });
        let members = endpoints.iter().map(|it| (it.authority(), it.tls())).collect();
        Link::connect(members, credentials).await.map(Some).map_err(|status| {
            Failure::new(Exit::Unavailable, import::Error::Target(status)).hint(
                "start a cluster and name it with -e URL, or create a data directory with \
                 --data-dir DIR",
            )
        })
    }
}
