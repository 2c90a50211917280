//! Watches the workloads after an undo, because restored objects are not yet a working application.

use std::collections::BTreeMap;
use std::time::Duration;

use remex_client::{Call, KubeObjects};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::arguments::Arguments;
use super::report::{Named, Undone};
use crate::commands::cluster::backup::report::spinner;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, counted};
use crate::terminal::shell;

/// Enough for the old Pods to stop, which takes 30 seconds by default, and for the new ones to start.
const WAIT_DEFAULT: Duration = Duration::from_secs(90);
/// All objects must stay ready this long, because a container without a probe is ready at its start, even if it then crashes.
const STEADY_TIME: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The names of this many objects fit into one URL.
const OBJECTS_PER_REQUEST: usize = 24;
/// Above this number, the ready objects are only counted.
const READY_SHOWN_MAX: usize = 40;

/// The response to a request for the readiness of some objects.
#[derive(Deserialize)]
struct Page {
    lacks_nodes: bool,
    items: Vec<Item>,
}

#[derive(Deserialize)]
struct Item {
    #[serde(flatten)]
    name: Named,
    #[serde(flatten)]
    state: State,
}

#[derive(Deserialize)]
struct State {
    ready: bool,
    detail: String,
}

/// Why a watch has ended.
enum End {
    /// All objects are ready, or the time is up.
    Watched,
    /// The user has set `--wait 0`.
    Skipped,
    /// No Pod can start, so waiting is useless.
    LacksNodes,
    /// The last read has failed.
    Unseen(Failure),
}

/// The last known state of the workloads.
pub(super) struct Watched {
    states: BTreeMap<Named, State>,
    end: End,
}

/// Polls the workloads until all have been ready for `STEADY_TIME`, the time is up, or waiting is useless.
pub(super) async fn watch(
    workloads: &[Named],
    arguments: &Arguments,
    globals: &Globals,
) -> Watched {
    let wait = arguments.options.wait;
    if wait == Some(Duration::ZERO) {
        return Watched { states: BTreeMap::new(), end: End::Skipped };
    }
    let unseen = |name: &Named| {
        (name.clone(), State { ready: false, detail: "its state is unknown".to_owned() })
    };
    let mut watched = Watched { states: workloads.iter().map(unseen).collect(), end: End::Watched };
    let started = Instant::now();
    let mut ready_since = None;
    let progress = spinner("checking the workloads".to_owned(), globals);
    while !workloads.is_empty() {
        watched.end = match watched.poll(&arguments.objects, globals).await {
            // The cluster lacks Nodes. With an explicit `--wait`, the watch goes on anyway.
            Ok(true) if wait.is_none() => End::LacksNodes,
            Ok(_) => End::Watched,
            Err(failure) => {
                // What was ready before the failure may no longer be.
                watched.states = workloads.iter().map(unseen).collect();
                End::Unseen(failure)
            }
        };
        // A Remex node that restarts must not end the watch, but a missing permission stays missing.
        let is_hopeless = match &watched.end {
            End::Unseen(failure) => failure.exit == Exit::Denied,
            End::LacksNodes => true,
            End::Watched | End::Skipped => false,
        };
        if is_hopeless || started.elapsed() >= wait.unwrap_or(WAIT_DEFAULT) {
            break;
        }
        let open = watched.open();
        if let Some((name, state)) = open.first() {
            ready_since = None;
            let message = format!(
                "waiting for {} of {}, such as {}: {}",
                open.len(),
                workloads.len(),
                name.object,
                state.detail
            );
            progress.set_message(output::on_a_line(&message, 200));
        } else if ready_since.get_or_insert_with(Instant::now).elapsed() >= STEADY_TIME {
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    watched
}

impl Watched {
    /// Returns the objects that are not ready.
    fn open(&self) -> Vec<(&Named, &State)> {
        self.states.iter().filter(|(_, state)| !state.ready).collect()
    }

    /// Reads the state of all objects. Returns whether the cluster lacks Nodes.
    async fn poll(&mut self, selected: &KubeObjects, globals: &Globals) -> Result<bool, Failure> {
        let requester = Requester::open(globals)?;
        let names = Vec::from_iter(self.states.keys().cloned());
        let mut lacks_nodes = false;
        let namespaces = names.chunk_by(|one, other| one.namespace == other.namespace);
        for batch in namespaces.flat_map(|objects| objects.chunks(OBJECTS_PER_REQUEST)) {
            let mut objects = KubeObjects::default();
            objects.kind =
                Some(Vec::from_iter(batch.iter().map(|name| name.object.as_str())).join(","));
            objects.namespace.clone_from(&batch[0].namespace);
            objects.etcd_prefix.clone_from(&selected.etcd_prefix);
            let page: Page = requester
                .send_within(&Call::kube_readiness(&objects), REQUEST_TIMEOUT)
                .await?
                .json()?;
            lacks_nodes = page.lacks_nodes;
            self.states.extend(page.items.into_iter().map(|item| (item.name, item.state)));
        }
        Ok(lacks_nodes)
    }

    /// A workload that has lost the state of the undo is not ready, even if it now needs no Pod.
    pub(super) fn correct(&mut self, checked: &Undone) {
        for (name, state) in &mut self.states {
            if state.ready && checked.is_missing(name) {
                state.ready = false;
                state.detail.push_str("; it is no longer as the undo has written it");
            }
        }
    }

    pub(super) fn to_json(&self) -> Value {
        let to_item = |(name, state): (&Named, &State)| json!({"namespace": name.namespace, "object": name.object, "ready": state.ready, "detail": state.detail});
        self.states.iter().map(to_item).collect()
    }

    /// Prints the objects that are not ready last, where the user looks.
    pub(super) fn print(&self, selected_namespace: Option<&str>) -> Result<(), Failure> {
        let (ready, open): (Vec<_>, Vec<_>) =
            self.states.iter().partition(|(_, state)| state.ready);
        let print = |label: &str, (name, state): (&Named, &State)| {
            let line = format!("{label:11}{}: {}", name.describe(selected_namespace), state.detail);
            output::line(&output::on_a_line(&line, usize::MAX))
        };
        if ready.len() > READY_SHOWN_MAX {
            output::line(&format!("{:11}{}", "ready", counted(ready.len() as u64, "object")))?;
        } else {
            ready.into_iter().try_for_each(|object| print("ready", object))?;
        }
        open.into_iter().try_for_each(|object| print("not ready", object))
    }

    /// Returns the result of the command.
    pub(super) fn conclude(self, globals: &Globals) -> Result<(), Failure> {
        let open = self.open();
        let Some((first, _)) = open.first() else { return Ok(()) };
        let namespace = first.namespace.as_deref().unwrap_or("default");
        let hint = format!(
            "to see why: kubectl describe -n {} {}",
            shell::quoted(namespace),
            shell::quoted(&first.object)
        );
        let not_ready =
            format!("{} of {}", open.len(), counted(self.states.len() as u64, "object"));
        match self.end {
            End::Skipped => Ok(()),
            End::LacksNodes => {
                globals.note(
                    "the cluster has no Node, so no Pod can start, and the undo does not wait",
                );
                Ok(())
            }
            End::Watched => Err(Failure::new(
                Exit::CheckFailed,
                format!("the undo is written, but {not_ready} did not become ready"),
            )
            .hint(hint)),
            End::Unseen(cause) => {
                let message = format!(
                    "the undo is written, but its workloads cannot be seen: {}",
                    cause.message
                );
                Err(Failure::new(Exit::CheckFailed, message).hint(hint))
            }
        }
    }
}
