//! `remex import`: copies keys from a file or a directory, or all data of etcd.
//!
//! `keys` writes keys like any client. The other modules move a whole etcd, with its revisions and users.

mod directory;
mod document;
mod keys;
mod mirror;
mod remote;
mod report;
mod source;
mod version;

use std::cell::Cell;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use remex_client::{DeletePrefix, Deleted};
use remex_daemon::settings::SourceOptions;
use remex_document::Format as DocumentFormat;
use remex_input::lookup;
use remex_migrate::import::{
    self, Credentials, EtcdSnapshot, Importer, KeptAccounts, Link, Mirror, Start, Summary,
};
use remex_migrate::lost_accounts;
use remex_model::{ClusterVersion, Key};
use remex_ops::import::{ImportFormat, ImportOptions};

use self::report::Reporter;
use super::snapshot::restore::{check_empty, check_name};
use super::snapshot::verify::read_start;
use crate::commands::dry_run;
use crate::commands::transfer::counted;
use crate::options::{Globals, etcd_source};
use crate::requester::Requester;
use crate::stop::{Input, Stop};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Copy keys from a file or a directory, or all data of etcd
#[derive(Debug, Args)]
#[command(after_help = "\
A file is the output of remex export, consul kv export, or etcdctl get -w json. In a directory, each
file is a key, except for names that begin with a dot. The command checks everything before it
writes, and skips equal keys, so you can repeat it after an interruption. Changes that fit into one
batch are one revision, which remex revert undoes.

With --split, each value of a .env, JSON, YAML, TOML or properties file becomes a key, such as
db/host. Strings become text, and other values JSON. A list is one key. The name of the file or
--from selects the format. The reverse is remex export --join.

From a snapshot of etcd or a running etcd, the command copies keys with their revisions, leases,
users and roles into the empty cluster at --endpoint, or with --data-dir into a new data directory.
To repeat such an import, add --replace. With --follow, it then repeats every change of etcd. To
switch, stop the clients of etcd, press Ctrl-C, wait for the summary, and start the clients with
the URLs of Remex. After an interruption, the same command continues.

With --mirror, the cluster becomes a read-only copy of a running etcd, with a history of its
changes. This needs only the permission to read all keys, and copies no users.

Exit code 2 if the input is invalid, 8 if a snapshot is damaged, etcd was restored, or the cluster
has refused an account, 9 if keys or accounts would be lost.
Output formats: table (default), json.

Examples:
  remex import conf/ --prefix app/ --prune --dry-run
  remex import app.yaml --split --prefix prod/
  remex import app.ndjson
  consul kv export | remex import -
  remex import --from etcd-snapshot /var/lib/etcd/member/snap/db --data-dir /var/lib/remex/data
  remex import --from etcd http://10.0.0.1:2379,http://10.0.0.2:2379 --follow
  remex import --from etcd http://10.0.0.1:2379 --mirror
  remex import --end-mirror")]
pub(crate) struct Import {
    /// The kind of source [default: detect it]
    #[arg(long, value_name = "KIND")]
    from: Option<Kind>,
    /// A file, a directory, - for standard input, or the client URLs of etcd
    #[arg(value_name = "SOURCE", required_unless_present = "end_mirror")]
    source: Vec<String>,
    /// Put P before the names of files and of --split, and before other keys unless they all begin with P
    #[arg(long, value_name = "P")]
    prefix: Option<String>,
    /// Make a key of each value in a .env, JSON, YAML, TOML or properties file
    #[arg(long, conflicts_with_all = ["follow", "mirror", "end_mirror", "replace", "data_dir"])]
    split: bool,
    /// Delete the keys under --prefix that the source does not have; needs a confirmation or --yes
    #[arg(long)]
    prune: bool,
    /// In a directory, read the files and directories behind symbolic links, wherever they are
    #[arg(long)]
    follow_links: bool,
    /// Show the changes, and write nothing
    #[arg(long)]
    dry_run: bool,
    /// Repeat the changes of etcd until Ctrl-C or SIGTERM
    #[arg(long, conflicts_with = "data_dir")]
    follow: bool,
    /// Keep a read-only copy of etcd with its history; continues after any restart
    #[arg(long, conflicts_with_all = ["data_dir", "follow", "dry_run", "accept_account_loss"])]
    mirror: bool,
    /// Make a mirror an ordinary store, which no longer follows etcd
    #[arg(long, conflicts_with_all = [
        "source", "from", "prefix", "prune", "dry_run", "follow", "mirror", "replace", "data_dir",
    ])]
    end_mirror: bool,
    /// First delete all keys of the cluster, and replace its users and roles; on a terminal, this needs a confirmation or --yes
    #[arg(long, conflicts_with = "data_dir")]
    replace: bool,
    /// Import a whole etcd even if some of its users, roles, passwords or permissions cannot be kept
    #[arg(long)]
    accept_account_loss: bool,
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
    /// The output of `remex export`
    Ndjson,
    /// The output of `consul kv export`, or of Consul's `/v1/kv/?recurse`
    Consul,
    /// A running etcd, or the output of `etcdctl get -w json`
    Etcd,
    /// A file of `etcdctl snapshot save`, or the file member/snap/db of a stopped etcd
    EtcdSnapshot,
    /// Lines of NAME=value, for --split
    Env,
    /// A JSON object, for --split
    Json,
    /// A YAML document, for --split
    Yaml,
    /// A TOML document, for --split
    Toml,
    /// Properties of Java, for --split
    Properties,
}

/// What the arguments name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SourceKind {
    /// A file or a directory with keys. `None` detects the format.
    Keys(Option<ImportFormat>),
    Snapshot,
    Etcd,
}

impl Import {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let option = globals.output.or(Some(Format::Table));
        let format = output::choose(option, &[Format::Table, Format::Json])?;
        if self.end_mirror {
            return mirror::end(connect(globals).await?, format, globals).await;
        }
        let source = self.source_kind();
        if self.mirror && source != SourceKind::Etcd {
            return Err(Failure::usage("--mirror needs a running etcd")
                .hint("name its client URLs: remex import --from etcd URL --mirror"));
        }
        if self.follow && source != SourceKind::Etcd {
            return Err(Failure::usage("--follow needs a running etcd")
                .hint("for symbolic links, write --follow-links; for etcd: remex import --from etcd URL --follow"));
        }
        let SourceKind::Keys(key_format) = source else {
            return self.move_etcd(source, format, globals).await;
        };
        if self.replace || self.data_dir.is_some() {
            return Err(Failure::usage(
                "--replace and --data-dir need a snapshot of etcd or a running etcd",
            )
            .hint("to delete the keys that the source does not have, use --prefix P --prune"));
        }
        let [name] = &self.source[..] else {
            return Err(Failure::usage("the command takes one file or directory").hint(
                "name the directory instead of its files, and write --prefix before a prefix",
            ));
        };
        let split = self.split_format(name)?;
        let mut options = ImportOptions::default();
        (options.prefix, options.format) = (self.prefix.map(Key::from), key_format);
        (options.prune, options.dry_run) = (self.prune, self.dry_run);
        options.follow_links = self.follow_links;
        keys::import(keys::Input { name, split }, options, format, globals).await
    }

    /// Returns the format of the document, or `None` without `--split`.
    fn split_format(&self, source: &str) -> Result<Option<DocumentFormat>, Failure> {
        let format = match self.from {
            Some(Kind::Env) => DocumentFormat::Env,
            Some(Kind::Json) => DocumentFormat::Json,
            Some(Kind::Yaml) => DocumentFormat::Yaml,
            Some(Kind::Toml) => DocumentFormat::Toml,
            Some(Kind::Properties) => DocumentFormat::Properties,
            _ if !self.split => return Ok(None),
            None => document::format_of(source)?,
            Some(_) => {
                return Err(
                    Failure::usage("this kind of source has keys already").hint("omit --split")
                );
            }
        };
        if !self.split {
            return Err(Failure::usage(format!("--from {format} needs --split"))
                .hint("add --split for a key for each value, or omit --from for an export"));
        }
        Ok(Some(format))
    }

    /// Looks into regular files only, because a pipe can be read only once.
    #[expect(
        clippy::disallowed_methods,
        reason = "the name may be that of a host, and reading a path reports its error"
    )]
    fn source_kind(&self) -> SourceKind {
        let name = self.source.first().map_or("", String::as_str);
        let path = Path::new(name);
        let is_local = name == "-" || path.exists();
        let is_snapshot = || {
            let file = if path.is_dir() { &path.join("member/snap/db") } else { path };
            let Ok(start) = read_start(file, "") else {
                // A database that cannot be read does not make its directory one of plain files.
                return path.is_dir() && lookup::may_exist(file);
            };
            EtcdSnapshot::is_start(&start) || remex::offline::is_snapshot(&start)
        };
        match self.from {
            _ if self.split => SourceKind::Keys(None),
            Some(Kind::EtcdSnapshot) => SourceKind::Snapshot,
            None | Some(Kind::Etcd) if is_snapshot() => SourceKind::Snapshot,
            None if !is_local && name.contains("://") => SourceKind::Etcd,
            None => SourceKind::Keys(None),
            // A directory can have the name of a host.
            Some(Kind::Etcd) if (is_local && !path.is_dir()) || name.ends_with(".json") => {
                SourceKind::Keys(Some(ImportFormat::Etcd))
            }
            Some(Kind::Etcd) => SourceKind::Etcd,
            Some(Kind::Consul) => SourceKind::Keys(Some(ImportFormat::Consul)),
            Some(Kind::Ndjson) => SourceKind::Keys(Some(ImportFormat::Ndjson)),
            Some(Kind::Env | Kind::Json | Kind::Yaml | Kind::Toml | Kind::Properties) => {
                SourceKind::Keys(None)
            }
        }
    }

    async fn move_etcd(
        self,
        source: SourceKind,
        format: Format,
        globals: &Globals,
    ) -> Result<(), Failure> {
        if self.prefix.is_some() || self.prune {
            return Err(Failure::usage("--prefix and --prune do not apply to a whole etcd").hint(
                "to copy some keys: etcdctl get --prefix P -w json | remex import - --prefix P",
            ));
        }
        if globals.message.is_some() {
            return Err(Failure::usage(
                "--message does not apply to a whole etcd, whose revisions are copied",
            )
            .hint("omit --message"));
        }
        check_name(self.name.as_deref())?;
        self.data_dir.as_deref().map_or(Ok(()), check_empty)?;
        self.data_dir.as_deref().map_or(Ok(()), remex_daemon::writable::check_writable)?;
        if self.replace && !self.dry_run && !globals.yes && io::stdin().is_terminal() {
            // The question names the context only after its selection.
            globals.target()?;
            let question =
                "Delete all keys of the cluster, and replace its users and roles? [y/N] ";
            output::confirm(question, &["y", "yes"], "nothing was changed").await?;
        }
        // Ctrl-C at a prompt must end the program, so the handlers come later.
        let etcd = match source {
            SourceKind::Etcd => {
                Some(etcd_source::open(&self.access, &self.source.join(",")).await?)
            }
            SourceKind::Snapshot | SourceKind::Keys(_) => None,
        };
        let etcd = match etcd {
            Some(etcd) if self.mirror => {
                let target = connect(globals).await?;
                version::check_mirror(globals).await?;
                return Box::pin(mirror::run(etcd, target, self.start(), globals)).await;
            }
            Some((link, name)) => {
                let failure = |status| report::failure(import::Error::Source(status), globals);
                Some((link.connected().await.map_err(failure)?, name))
            }
            None => None,
        };
        if self.dry_run {
            return Box::pin(self.preview(etcd.map(|(link, _)| link), globals)).await;
        }
        Box::pin(self.import_until_stop(etcd, format, globals)).await
    }

    /// Imports a whole etcd, and prints the summary.
    async fn import_until_stop(
        &self,
        etcd: Option<(Link, String)>,
        format: Format,
        globals: &Globals,
    ) -> Result<(), Failure> {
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
                    None if self.follow => "do not connect clients, because keys can be missing, and etcd's \
                             authentication is not enabled; to continue, repeat the command",
                    None => "do not connect clients, because keys can be missing, revisions can fall, and \
                             etcd's authentication is not enabled; repeat the command with --replace",
                };
                return Err(Failure::new(Exit::Interrupted, "the import is incomplete")
                    .hint(hint));
            }
        };
        drop(reporter);
        report::print(&summary, self.data_dir.as_deref(), format, globals)?;
        // etcd can change its accounts after the check, and the cluster can have accounts of its own.
        if summary.accounts.has_losses && !self.accept_account_loss {
            let message = "the keys are imported, but the accounts above are incomplete";
            return Err(Failure::new(Exit::CheckFailed, message)
                .hint("before clients connect, correct these accounts, or repeat the command with --replace"));
        }
        Ok(())
    }

    /// Prints warnings, and fails unless the target can keep the accounts of etcd. Returns the accepted losses.
    async fn check_snapshot(
        &self,
        snapshot: &EtcdSnapshot,
        globals: &Globals,
    ) -> Result<Vec<String>, Failure> {
        for warning in snapshot.list_warnings() {
            output::note_line(&format!("warning: {warning}"));
        }
        let accounts = KeptAccounts::of(snapshot);
        lost_accounts::check(&accounts.losses, self.accept_account_loss)?;
        if self.data_dir.is_none() {
            mirror::check_writable(globals).await?;
            let mut needed = accounts.cluster_version();
            if self.follow && version::allows_mirror(globals).await {
                needed = needed.max(ClusterVersion::MIRRORS);
            }
            version::check(needed, globals).await?;
        }
        Ok(accounts.losses)
    }

    /// Reads all data of etcd, and prints how many keys the import would copy and delete.
    async fn preview(&self, etcd: Option<Link>, globals: &Globals) -> Result<(), Failure> {
        let snapshot = match etcd {
            None => source::read_file(&self.source).await?,
            Some(mut etcd) => {
                let reporter = Reporter::new(globals);
                let downloaded =
                    import::download(&mut etcd, &|progress| reporter.show(progress)).await;
                downloaded.map_err(|error| report::failure(error, globals))?
            }
        };
        for loss in self.check_snapshot(&snapshot, globals).await? {
            output::note_line(&loss);
        }
        let mut cluster = self.connect(globals).await?;
        let checked = import::check_target(&snapshot, cluster.as_mut(), true).await;
        checked.map_err(|error| report::resumable_failure(error, globals))?;
        let continues =
            self.follow && cluster.is_some() && mirror::read_status(globals).await?.is_some();
        let mut removed = 0;
        if cluster.is_some() && !continues {
            let delete = DeletePrefix { all: true, dry_run: true, ..DeletePrefix::default() };
            removed =
                Requester::open(globals)?.send(&delete.call("")).await?.json::<Deleted>()?.deleted;
        }
        if removed > 0 && !self.replace {
            return Err(Failure::new(
                Exit::Protected,
                format!("the cluster has {}", counted(removed, "key")),
            )
            .hint("to delete all of its keys, and replace its users and roles, add --replace"));
        }
        let keys = snapshot.keys();
        let action = format!("delete {} and copy {keys}", counted(removed, "key"));
        if self.replace {
            globals.note("The import would also replace the users and roles by those of etcd.");
        }
        dry_run::print_with(
            globals,
            &[action],
            serde_json::json!({"keys": keys, "removed": removed}),
        )
    }

    async fn import(
        &self,
        mut etcd: Option<(Link, String)>,
        should_stop: &Cell<bool>,
        reporter: &Reporter<'_>,
        globals: &Globals,
    ) -> Result<Summary, Failure> {
        let progress = &|progress| reporter.show(progress);
        let failure = |error| report::failure(error, globals);
        let resumable = |error| report::resumable_failure(error, globals);
        // A wrong endpoint should fail before a long download, but a wrong file even earlier.
        let (snapshot, mut cluster) = match &mut etcd {
            None => (source::read_file(&self.source).await?, self.connect(globals).await?),
            Some((etcd, _)) => {
                let cluster = self.connect(globals).await?;
                (import::download(etcd, progress).await.map_err(resumable)?, cluster)
            }
        };
        self.check_snapshot(&snapshot, globals).await?;
        if self.follow && snapshot.needs_authentication() {
            reporter.note("etcd requires authentication. Remex enables it at the switch.");
        }
        if self.follow
            && version::allows_mirror(globals).await
            && let Some(((source, name), target)) = etcd.take().zip(cluster.take())
        {
            let mut mirror = Mirror::new(source, name.clone(), target, progress);
            match mirror.begin_move(&snapshot, self.start()).await {
                Ok(()) => {
                    drop(snapshot);
                    let unconfirmed = mirror.run(&|| should_stop.get()).await.map_err(resumable)?;
                    return mirror.switch(self.replace, unconfirmed).await.map_err(resumable);
                }
                // Such a cluster can still get the keys, but no history.
                Err(import::Error::Ahead { .. }) => {}
                Err(error) => return Err(resumable(error)),
            }
            let (source, target) = mirror.into_links();
            (etcd, cluster) = (Some((source, name)), Some(target));
        }
        let needs = snapshot.needs();
        let copy = async |target| {
            let mut importer = Importer::copy(snapshot, target, self.replace, progress).await?;
            if let Some((etcd, _)) = etcd {
                importer = importer.follow(etcd, &|| should_stop.get(), progress).await?;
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

    fn start(&self) -> Start {
        if self.replace { Start::Replace } else { Start::Empty }
    }

    /// Connects to the running cluster, unless the target is a directory.
    async fn connect(&self, globals: &Globals) -> Result<Option<Link>, Failure> {
        if self.data_dir.is_some() {
            return Ok(None);
        }
        let hint = "start a cluster and name it with -e URL, or create a data directory with \
                    --data-dir DIR";
        connect(globals).await.map(Some).map_err(|failure| match failure.exit {
            Exit::Unavailable => failure.hint(hint),
            _ => failure,
        })
    }
}

/// Connects to the running cluster.
async fn connect(globals: &Globals) -> Result<Link, Failure> {
    let endpoints = crate::options::without_prefix(globals.endpoints()?)?;
    let token = endpoints.iter().find_map(|endpoint| endpoint.token());
    let credentials = token.map_or(Credentials::None, |token| {
        Credentials::Authorization(token.authorization().to_owned())
    });
    let members = endpoints.iter().map(|it| (it.authority(), it.tls())).collect();
    Link::connect(members, credentials).await.map_err(|status| {
        Failure::new(Exit::Unavailable, import::Error::Target(status))
            .hint("start the cluster, and name it with -e URL")
    })
}
