//! Checks writes of keys without sending them.

use remex_client::{Call, Get, Lease};
use remex_http::mount::key_text;
use remex_model::auth::{Need, Verb};
use remex_model::{ClusterSettings, Command, Limits, SettingId, Write};
use serde_json::Value;

use super::refused;
use super::rules::Access;
use crate::session::Session;
use crate::terminal::exit::{Exit, Failure};

/// The state of a key before a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::commands) enum Found {
    Absent,
    Present {
        revision: u64,
        bytes: u64,
    },
    /// The user may write the key, but not read it.
    Hidden,
}

/// The condition of a write of one key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::commands) struct Expected {
    pub(in crate::commands) revision: Option<u64>,
    pub(in crate::commands) is_absent: bool,
}

/// Reads the settings of the cluster.
pub(in crate::commands) async fn settings(
    session: &Session<'_>,
) -> Result<ClusterSettings, Failure> {
    let all: Value = session.send(&Call::settings()).await?.json()?;
    let prefixes = all["prefixes"].as_object().into_iter().flatten();
    let prefixes = prefixes.map(|(prefix, values)| (prefix.as_str(), values));
    let mut settings = ClusterSettings::default();
    for (prefix, values) in prefixes.chain([("", &all["settings"])]) {
        for &setting in SettingId::ALL {
            let value = setting.unit().parse(values[setting.name()].to_string().trim_matches('"'));
            settings.set(setting, prefix.to_owned().into(), value.ok());
        }
    }
    Ok(settings)
}

/// Checks the quorum, the limits of the cluster and the permissions for a write.
pub(in crate::commands) async fn check(
    session: &Session<'_>,
    write: Write,
) -> Result<Access, Failure> {
    let access = Access::read(session).await?;
    let command = Command { writes: vec![write], ..Command::default() };
    let limits = settings(session).await?.released().limits(&Limits::default());
    // The commands for keys have this exit code for every invalid request.
    let admitted = limits.admit_command(&command);
    admitted.map_err(|error| Failure { exit: Exit::Failure, ..refused(error) })?;
    access.check(Need::Command { command: &command, wants_previous: false })?;
    Ok(access)
}

/// Checks a write of one key and its condition. Returns the present state of the key.
pub(in crate::commands) async fn check_key(
    session: &Session<'_>,
    key: &str,
    write: Write,
    expected: Expected,
) -> Result<Found, Failure> {
    key_text(key.as_bytes()).map_err(refused)?;
    let read = Get::default().call(key)?;
    match check(session, write).await?.check(Need::Key(Verb::Read, key.as_bytes())) {
        Err(_) if expected == Expected::default() => return Ok(Found::Hidden),
        result => result?,
    }
    let (revision, bytes) = match session.send(&read).await {
        Ok(response) => (response.number("etag"), response.body.len() as u64),
        Err(error) if error.is_not_found() => (None, 0),
        Err(error) => return Err(error.into()),
    };
    let is_other = expected.revision.is_some() && expected.revision != revision;
    if is_other || expected.is_absent && revision.is_some() {
        let state =
            revision.map_or("does not exist".to_owned(), |it| format!("has the revision {it}"));
        let message = format!("the condition does not hold: the key '{key}' {state}");
        return Err(Failure::new(Exit::ConditionFailed, message));
    }
    Ok(revision.map_or(Found::Absent, |revision| Found::Present { revision, bytes }))
}

/// Checks that a lease exists, and that the user may use it.
pub(in crate::commands) async fn check_lease(
    session: &Session<'_>,
    id: &str,
) -> Result<(), Failure> {
    // The id 0 stands for no lease.
    if u64::from_str_radix(id, 16) != Ok(0) {
        session.send(&Lease::read_call(id, None)).await?;
    }
    Ok(())
}
