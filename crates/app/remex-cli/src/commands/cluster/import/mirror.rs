//! `remex import --mirror` and `--end-mirror`.

use remex_client::Call;
use remex_etcd::proto::MirrorResponse;
use remex_migrate::import::{Error, Link, Mirror, Start};

use super::report::{self, Reporter};
use crate::commands::cluster::status::mirror::{MirrorStatus, describe_time};
use crate::options::Globals;
use crate::requester::Requester;
use crate::stop::{Input, Stop};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Follows etcd until Ctrl-C, which leaves the mirror as it is.
pub(super) async fn run(
    (etcd, name): (Link, String),
    target: Link,
    start: Start,
    globals: &Globals,
) -> Result<(), Failure> {
    let mut stop = Stop::listen(Input::Ignored)?;
    let reporter = Reporter::new(globals);
    let progress = |progress| reporter.show(progress);
    let mut mirror = Mirror::new(etcd, name, target, &progress);
    let mut has_begun = false;
    let following = async {
        mirror.begin(start).await?;
        has_begun = true;
        mirror.run(&|| false).await
    };
    let result = tokio::select! {
        result = Box::pin(following) => result,
        () = stop.requested() => Ok(None),
    };
    match result {
        Ok(_) if has_begun => {
            let end = globals.suggest("import --end-mirror");
            reporter.note(&format!(
                "The importer has stopped, and the cluster stays read-only. To continue, repeat \
                 the command. To make it an ordinary store: {end}"
            ));
            Ok(())
        }
        Ok(_) => Err(Failure::silent(Exit::Interrupted)),
        Err(error @ Error::Ended { revision: 2.., .. }) => {
            reporter.note(&format!("The mirror has ended: {error}."));
            Ok(())
        }
        Err(error) => Err(report::mirror_failure(error, globals)),
    }
}

/// Returns `None` unless the cluster is known to follow etcd.
pub(super) async fn read_status(globals: &Globals) -> Result<Option<MirrorStatus>, Failure> {
    let response = Requester::open(globals)?.send(&Call::read("/v1/cluster")).await;
    Ok(response.ok().as_ref().and_then(MirrorStatus::read))
}

/// Fails if the cluster is known to be a mirror. Its own refusal would come with the advice to repeat the import.
pub(super) async fn check_writable(globals: &Globals) -> Result<(), Failure> {
    if !read_status(globals).await?.is_some_and(|it| it.read_only) {
        return Ok(());
    }
    Err(Failure::new(Exit::Protected, "this cluster is a read-only mirror of etcd").hint(format!(
        "to continue the mirror, use --mirror; to make it an ordinary store: {}",
        globals.suggest("import --end-mirror")
    )))
}

/// Makes a mirror an ordinary store.
pub(super) async fn end(target: Link, format: Format, globals: &Globals) -> Result<(), Failure> {
    let ended = Mirror::end(target, |state| check_end(state, globals)).await;
    let (before, revision) = ended.map_err(|error| report::mirror_failure(error, globals))??;
    let is_complete = before.position == before.revision;
    if format == Format::Json {
        output::json(&serde_json::json!({
            "etcd_revision": before.position,
            "lag_ms": before.lag_ms,
            "complete": is_complete,
            "revision": revision,
        }))?;
    } else {
        let etcd_revision = match is_complete {
            true => format!("{}, lag {}", before.position, describe_time(before.lag_ms)),
            false => "none, because the copy is incomplete".to_owned(),
        };
        let fields =
            [("revision of etcd", etcd_revision), ("revision of Remex", revision.to_string())];
        output::write(output::fields(fields).as_bytes())?;
    }
    globals.note(
        "The cluster now accepts writes. It lacks the later writes to etcd, and its users and \
         roles.",
    );
    Ok(())
}

fn check_end(state: &MirrorResponse, globals: &Globals) -> Result<(), Failure> {
    if !state.is_active {
        return Err(Failure::new(Exit::Failure, "the cluster is no mirror of etcd")
            .hint(format!("to see which cluster responds: {}", globals.suggest("status"))));
    }
    // A mirror that has never reached etcd has nothing to lose.
    if state.position != state.revision && state.revision > 1 && !globals.yes {
        let message = "the mirror is in the middle of a copy, so keys are missing or outdated";
        return Err(Failure::new(Exit::Protected, message)
            .hint("let the importer finish the copy; to end the mirror anyway, add --yes"));
    }
    Ok(())
}
