//! `remex cluster members`, and the table of members that `remex status` shows too.

use std::collections::BTreeMap;

use clap::Args;
use remex_client::{Call, Member, Members as List, Response};
use serde_json::Value;

use crate::commands::cluster::status::mirror::describe_time;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};
use crate::version;

/// List the members
#[derive(Debug, Args)]
#[command(after_help = "\
The columns MATCH (last replicated log entry) and LAG (missing log entries) need a response of the
leader. `remex status` sends its request to the leader.

Output formats: table (default on a terminal), json (default otherwise, the object of the API).

Examples:
  remex cluster members
  remex cluster members -o json | jq -r '.members[] | select(.role == \"learner\").name'")]
pub(crate) struct Members {}

impl Members {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Table, Format::Json])?;
        let response = Requester::open(globals)?.send(&Call::read("/v1/cluster/members")).await?;
        if format == Format::Json {
            return output::document(&response.body);
        }
        let list: List = response.json()?;
        output::write(table(&list.members, &read_commits(&response)).as_bytes())
    }
}

/// The Git commit of each member's program, by the id of the member. The released type [`Member`] cannot get this field.
pub(crate) type Commits = BTreeMap<String, String>;

pub(crate) fn read_commits(response: &Response) -> Commits {
    let body: Value = response.json().unwrap_or_default();
    let members = body["members"].as_array().into_iter().flatten();
    let text = |value: &Value| value.as_str().map(str::to_owned);
    members.filter_map(|member| text(&member["id"]).zip(text(&member["commit"]))).collect()
}

/// Formats the members in columns.
pub(crate) fn table(members: &[Member], commits: &Commits) -> String {
    let heading = [
        "MEMBER",
        "ID",
        "ROLE",
        "CLIENTS",
        "PEERS",
        "MATCH",
        "LAG",
        "LAST CONTACT",
        "DISK USED",
        "FREE",
        "VERSION",
    ];
    output::table(&heading, members.iter().map(|member| row(member, commits)).collect())
}

fn row(member: &Member, commits: &Commits) -> Vec<String> {
    let commit = commits.get(&member.id).map(String::as_str);
    let text = |text: &str| match text {
        "" => "-".to_owned(),
        text => output::on_a_line(text, 80),
    };
    let number = |number: Option<u64>| number.map_or("-".to_owned(), |number| number.to_string());
    let free = |disk: remex_client::Disk| {
        format!("{}{}", output::size(disk.free_bytes), if disk.full { " FULL" } else { "" })
    };
    vec![
        text(&member.name),
        text(&member.id),
        text(if member.leader { "leader" } else { &member.role }),
        text(&member.client_url),
        text(&member.peer_address),
        number(member.match_index),
        number(member.lag),
        match member.last_contact_ms {
            None if member.pending => "pending".to_owned(),
            None => "never".to_owned(),
            Some(ms) => ago(ms),
        },
        member.disk.map_or("-".to_owned(), |disk| output::size(disk.used_bytes)),
        member.disk.map_or("-".to_owned(), free),
        text(&version::describe(member.version.as_deref().unwrap_or_default(), commit)),
    ]
}

/// Formats how long ago something happened.
pub(crate) fn ago(ms: u64) -> String {
    match ms {
        0..1_000 => format!("{ms} ms ago"),
        1_000..120_000 => format!("{} s ago", ms / 1_000),
        _ => format!("{} ago", describe_time(ms)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_shows_roles_disks_and_missing_values() {
        let members: Vec<Member> = serde_json::from_value(serde_json::json!([
            {"id": "a1", "name": "n1", "role": "voter", "leader": true,
             "client_url": "http://h:1", "peer_address": "h:2", "version": "0.1.0",
             "match_index": 90, "lag": 0, "last_contact_ms": 0,
             "disk": {"used_bytes": 67108864, "free_bytes": 1024, "full": true}},
            {"id": "a2", "name": "n2", "role": "learner", "leader": false, "client_url": "",
             "peer_address": "h:4", "version": null, "match_index": 80, "lag": 10,
             "last_contact_ms": null, "disk": null},
            {"id": "a3", "name": "n3", "role": "learner", "auto_promote": true, "awaited": true,
             "peer_address": "h:6"},
        ]))
        .unwrap();
        assert_eq!(
            table(&members, &[("a1".to_owned(), "1a2b3c4d".to_owned())].into()),
            "\
MEMBER  ID  ROLE     CLIENTS     PEERS  MATCH  LAG  LAST CONTACT  DISK USED  FREE          VERSION
n1      a1  leader   http://h:1  h:2    90     0    0 ms ago      64.0 MiB   1.0 KiB FULL  0.1.0 (1a2b3c4d)
n2      a2  learner  -           h:4    80     10   never         -          -             -
n3      a3  learner  -           h:6    -      -    pending       -          -             -
"
        );
    }
}
