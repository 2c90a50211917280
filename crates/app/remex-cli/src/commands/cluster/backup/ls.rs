//! `remex backup ls`: lists the complete backups in a destination.

use std::collections::BTreeMap;

use clap::Args;
use futures_util::future::join_all;
use remex_client::{BackupFile, Call, Cluster, Member};
use serde::Serialize;

use super::report::{api_time, local_time};
use super::source::{Found, Source, contact, no_schedule, read_backups, without_cluster};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// List the stored backups, oldest first
#[derive(Debug, Args)]
#[command(after_help = "\
Without PLACE, the members list the destination of the schedule. Each one has its own directory, so
the column ON names the members that have a backup. With PLACE, the command needs no cluster: it
reads a directory of this machine, or S3 with the AWS_* variables of this shell.

Output formats: table (default on a terminal), json (default otherwise), value (paths or URLs).

Examples:
  remex backup ls
  remex backup ls /var/backups/remex
  remex backup ls s3://backups/remex -o json | jq '.files[-1]'")]
pub(crate) struct Ls {
    #[command(flatten)]
    source: Source,
}

#[derive(Serialize)]
struct Listing {
    to: String,
    files: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    #[serde(flatten)]
    file: BackupFile,
    /// The members in whose directory the file is.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    members: Vec<String>,
}

impl Ls {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Table, Format::Json, Format::Value])?;
        let mut listing = match self.source.is_default() {
            true => ask_members(&Requester::open(globals)?).await?,
            false => self.source.find(globals).await?.into(),
        };
        let cluster = self.source.cluster.unwrap_or_default();
        listing.files.retain(|row| row.file.cluster_id.starts_with(&cluster));
        let Listing { to, files } = &listing;
        let has_members = files.iter().any(|row| !row.members.is_empty());
        match format {
            Format::Json => output::json(&listing)?,
            Format::Table if !files.is_empty() => {
                output::write(table(files, has_members).as_bytes())?
            }
            _ => {
                let line =
                    |row: &Row| output::on_a_line(&format!("{to}/{}", row.file.name), usize::MAX);
                files.iter().try_for_each(|row| output::line(&line(row)))?;
            }
        }
        if files.is_empty() {
            globals.note(&format!("{to} has no backups"));
        }
        if to.starts_with('/') && (files.is_empty() || has_members) {
            globals
                .note(&format!("each backup is in {to} on the machine of the member that made it"));
        }
        Ok(())
    }
}

impl From<Found> for Listing {
    fn from(Found { to, files }: Found) -> Self {
        let row = |found: remex::backup::BackupFile| {
            let mut file = BackupFile::default();
            (file.cluster_id, file.time) = (found.cluster.to_string(), api_time(found.time_ms));
            (file.name, file.job, file.bytes) = (found.name, found.job, found.bytes);
            file.revision = found.revision.get();
            Row { file, members: Vec::new() }
        };
        Self { to: to.to_string(), files: files.into_iter().map(row).collect() }
    }
}

/// Lists the destination of the schedule through one member, or a directory through all members.
async fn ask_members(requester: &Requester<'_>) -> Result<Listing, Failure> {
    let backups = read_backups(requester).await.map_err(without_cluster)?.0;
    let to = backups.schedule.ok_or_else(no_schedule)?.to;
    if !to.starts_with('/') {
        let files = requester.client.backup_files().await?.into_iter();
        return Ok(Listing {
            to,
            files: files.map(|file| Row { file, members: Vec::new() }).collect(),
        });
    }
    let response = requester.send(&Call::read("/v1/cluster")).await?;
    let own = requester.client.node().await?.id;
    let members = response.json::<Cluster>()?.members;
    let ask = async |member: &Member| {
        // The URL of this command can differ from the URL that the member announces.
        if member.id == own {
            return Ok(requester.client.backup_files().await?);
        }
        let down = || Failure::new(Exit::Unavailable, "it does not respond");
        let node = contact(member, requester).await.ok_or_else(down)?;
        Ok::<_, Failure>(node.client.backup_files().await?)
    };
    let mut rows = BTreeMap::new();
    for (member, listed) in members.iter().zip(join_all(members.iter().map(ask)).await) {
        let files = listed.unwrap_or_else(|Failure { message, .. }| {
            output::note_line(&format!(
                "warning: the backups of {} are missing: {message}",
                member.name
            ));
            Vec::new()
        });
        for file in files {
            let key = (file.cluster_id.clone(), file.job, file.name.clone());
            rows.entry(key)
                .or_insert(Row { file, members: Vec::new() })
                .members
                .push(member.name.clone());
        }
    }
    Ok(Listing { to, files: rows.into_values().collect() })
}

fn table(files: &[Row], has_members: bool) -> String {
    let heading = &["TIME", "REVISION", "SIZE", "NAME", "ON"][..if has_members { 5 } else { 4 }];
    let cells = |Row { file, members }: &Row| {
        let (time, size) = (local_time(&file.time), output::size(file.bytes));
        let cells = [time, file.revision.to_string(), size, file.name.clone(), members.join(",")];
        cells.iter().take(heading.len()).map(|cell| output::on_a_line(cell, 200)).collect()
    };
    output::table(heading, files.iter().map(cells).collect())
}
