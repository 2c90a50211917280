//! Converts the options with which a member finds its cluster. As in etcd, they cannot stop a member that has data.

use remex_dialects::Plan;

use super::given::{DISCOVERY_SECTION, Given};
use super::urls::Url;

/// Packages write this default into their files. etcd replaces it by the name and the URL of the member.
const DEFAULT_CLUSTER: &str = "default=http://localhost:2380";

const DISCOVERY_OPTIONS: [&str; 5] =
    ["discovery", "discovery-srv", "discovery-token", "discovery-endpoints", DISCOVERY_SECTION];

/// Decides whether the node creates a cluster or joins one, and which address it announces.
pub(super) fn plan(
    given: &Given,
    name: &str,
    listening: &Url,
    is_member: bool,
    plan: &mut Plan,
) -> Result<(), String> {
    let discovery = DISCOVERY_OPTIONS.into_iter().find(|option| given.get(option).is_some());
    if let Some(option) = discovery.filter(|_| !is_member) {
        let dashes = if option == DISCOVERY_SECTION { "" } else { "--" };
        return Err(given.locate(&[option], format!(
            "Remex does not support {dashes}{option} for a new member; list the members in --initial-cluster"
        )));
    }
    let members = members(given).filter(|entry| entry.is_ok() || !is_member);
    let members: Result<Vec<(&str, Url)>, String> = members.collect();
    let members = members.map_err(|why| given.locate(&["initial-cluster"], why))?;
    let listed: Vec<&Url> = members.iter().filter(|it| it.0 == name).map(|it| &it.1).collect();
    let advertised = Url::list(given, "initial-advertise-peer-urls", None)?;
    let own = advertised.first().or(listed.first().copied()).unwrap_or(listening);
    let is_existing = match given.get("initial-cluster-state") {
        None | Some("new") => false,
        Some("existing") => true,
        Some(other) => {
            return Err(given.locate(
                &["initial-cluster-state"],
                format!("--initial-cluster-state is {other}; use new or existing"),
            ));
        }
    };
    let is_own =
        |url: &&Url| *url == own || url.resolve().is_ok_and(|it| Some(it) == own.resolve().ok());
    if !is_member && !members.is_empty() && !listed.iter().any(is_own) {
        return Err(given.locate(
            &["initial-cluster"],
            format!(
                "--initial-cluster has no entry {name}={own}; add it, or correct --name or \
             --initial-advertise-peer-urls"
            ),
        ));
    }
    if !is_member && members.iter().any(|(_, url)| url.is_plain != listening.is_plain) {
        return Err(given.locate(
            &["initial-cluster"],
            format!(
                "--initial-cluster has another scheme than {listening}; all members must use \
             http://, or all https://"
            ),
        ));
    }
    if own.port != 0 {
        plan.set("peer-advertise", own.reachable().authority());
    }
    // Otherwise, the node would stop for another cluster at these addresses, or wait for them after a restore.
    if is_member && given.is_on("force-new-cluster") {
        return Ok(());
    }
    let is_first = |position: usize, member: &str| {
        member.is_empty() || members[..position].iter().all(|(other, _)| *other != member)
    };
    let others = members.iter().enumerate().filter(|(at, it)| it.0 != name && is_first(*at, it.0));
    let mut join: Vec<String> = others.map(|(_, (_, url))| url.authority()).collect();
    if join.is_empty() {
        return match is_existing && !is_member {
            true => Err(given.locate(
                &["initial-cluster-state"],
                "--initial-cluster-state is existing, but --initial-cluster has no other \
                member; use the variables that `etcdctl member add` has printed",
            )),
            false => Ok(()),
        };
    }
    join.push(own.reachable().authority());
    plan.set("join", join.join(","));
    if !is_existing && !is_member {
        plan.switch_on("first-start");
    }
    Ok(())
}

/// Reads the entries of `--initial-cluster`.
fn members(given: &Given) -> impl Iterator<Item = Result<(&str, Url), String>> {
    let is_default = given.get("initial-cluster") == Some(DEFAULT_CLUSTER);
    given.list("initial-cluster").filter(move |_| !is_default).map(|entry| {
        // `etcdctl member add` prints no name for a member that has not started.
        let (member, url) = entry.split_once('=').ok_or_else(|| {
            format!("--initial-cluster has the entry {entry}; write it as NAME=URL")
        })?;
        Ok((member, Url::parse("initial-cluster", url)?))
    })
}
