//! What `remex dev` prints once the cluster serves.

use super::launch::Cluster;
use super::sample::{self, Sample};
use crate::terminal::shell;
use crate::version::DEBUG_BUILD_REMEDY;

/// Describes nodes that run until Ctrl-C. `data_note` tells the user what happens to the data.
pub(super) fn describe(
    cluster: &Cluster,
    process_ids: &[u32],
    data_note: &str,
    sample: &Sample,
) -> String {
    let Cluster { layout, directory, .. } = cluster;
    let mut text = String::from("The cluster serves:\n");
    for (member, process_id) in layout.members.iter().zip(process_ids) {
        let url = directory.url(member.client_port);
        let peers = member.peer_address();
        text.push_str(&format!("  {}  {url}  (peers {peers})  pid {process_id}\n", member.name));
        for (dialect, port) in &member.dialects {
            text.push_str(&format!("      {dialect} on {}\n", directory.url(*port)));
        }
    }
    text.push_str(&format!("Data: {} ({data_note})\n", directory.path));
    if cfg!(debug_assertions) {
        text.push_str(&format!("This is a slow debug build; {DEBUG_BUILD_REMEDY}\n"));
    }
    let first = directory.url(layout.members[0].client_port);
    text.push_str(&format!("Console: {first}/console/\n"));
    text.push_str(&next_commands(cluster, sample));
    text.push_str("Ctrl-C stops the cluster.\n");
    text
}

/// Returns the commands that the user can try.
pub(super) fn next_commands(cluster: &Cluster, sample: &Sample) -> String {
    let Cluster { layout, directory, .. } = cluster;
    let members = &layout.members;
    let first = directory.url(members[0].client_port);
    let other = directory.url(members[1 % members.len()].client_port);
    let cacert = shell::cacert_option(directory.cacert().as_deref());
    let program = shell::quoted(&shell::program());
    let endpoint = shell::endpoint_option(&first);
    let remex = |command: &str| format!("{program} {command}{endpoint}{cacert}");

    let mut commands = match sample {
        Sample::Added { bad_rollout } => vec![
            format!("curl{cacert} {first}/v1/kv/{}", sample::CONFIG_KEY),
            remex(&format!("history {}", sample::CONFIG_KEY)),
            remex("kube log -n shop"),
            remex(&format!("kube undo {bad_rollout}")),
        ],
        Sample::NotWanted | Sample::Skipped => vec![
            format!("curl{cacert} -X PUT {first}/v1/kv/hello -d '\"world\"'"),
            format!("curl{cacert} -i {other}/v1/kv/hello"),
            remex("status"),
        ],
    };
    for (dialect, port) in &members[0].dialects {
        let example = (dialect.protocol().example)(&directory.url(*port));
        commands.push(format!("{example}{cacert}"));
    }
    let note = match sample {
        Sample::Skipped => "The cluster already has data, so --sample has added nothing.\n",
        Sample::NotWanted | Sample::Added { .. } => "",
    };
    format!("{note}Try:\n  {}\n", commands.join("\n  "))
}
