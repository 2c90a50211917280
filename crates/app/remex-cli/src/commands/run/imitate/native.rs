//! Finds the command line of `remex serve` that is equivalent to a command line of another store. Checks it against the
//! other settings of the server.

use std::path::Path;

use remex_daemon::settings::{self, Flags, Layers, cluster_file};
use remex_dialects::{JoinRequest, Plan, RunMode};
use remex_model::Limits;

use super::serve_options::ServeOptions;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::shell;

/// The command line of another store determines whether the node joins a cluster, creates one, or waits for an
/// invitation. Rejects options of `remex serve` that contradict this.
pub(super) fn check_cluster_options(
    plan: &Plan,
    Flags(options): &Flags,
    has_option: fn(&str) -> bool,
) -> Result<(), Failure> {
    let is_given = |name: &str| options.iter().any(|(known, _)| *known == name);
    let (rejected, why) = if plan.setting("wait").is_some() {
        (&["join", "expect"][..], "this node waits for an invitation")
    } else if plan.setting("join").is_some() {
        (&["wait"][..], "this node joins the nodes that its other options name")
    } else if has_option("join") && !is_given("cluster-file") {
        (&["expect", "first-start"][..], "this node creates a cluster of one node")
    } else {
        return Ok(());
    };
    let Some(name) = rejected.iter().find(|name| is_given(name)) else { return Ok(()) };
    Err(Failure::usage(format!("--{name} contradicts the other options: {why}"))
        .remedy(format!("leave --{name} out")))
}

/// Rejects ports that differ from the cluster file, because clients and the other nodes use the ports in the file. In
/// a container, different ports can be correct: the user must then add `--advertise` or `--peer-advertise`.
pub(super) fn check_ports(plan: &Plan, options: &ServeOptions) -> Result<(), Failure> {
    let path = plan.setting("cluster-file").unwrap_or_default();
    // The port check ignores an unreadable cluster file, because the server reports it when it starts.
    let text = cluster_file::load(path.as_ref()).unwrap_or_default();
    let nodes = cluster_file::parse(&text).unwrap_or_default();
    let Some(own) = nodes.iter().find(|node| plan.setting("name") == Some(&node.node_id)) else {
        return Ok(());
    };
    let Ok(given) = Layers::read(options.flags.clone(), options.config.as_deref()) else {
        return Ok(());
    };
    for (listen, advertise, scheme, field, address) in [
        ("listen", "advertise", "http://", "api_url", &own.api_url),
        ("peer-listen", "peer-advertise", "", "rpc_url", &own.rpc_url),
    ] {
        let port = |address: &str| address.rsplit(':').next().unwrap_or_default().to_owned();
        let own_port = plan.setting(listen).map(port).unwrap_or_default();
        if own_port == port(address) || given.is_given(listen) || given.is_given(advertise) {
            continue;
        }
        let message = format!(
            "port {own_port} differs from {address}, the {field} of {} in {path}",
            own.node_id
        );
        return Err(Failure::new(Exit::Failure, message).remedy(format!(
            "use the same port in {path} and on the command line. If {address} is forwarded to \
             port {own_port} of this node, add --{advertise} {scheme}{address}"
        )));
    }
    Ok(())
}

/// Sets the limits on keys and values to those of TailFeather, or else to the defaults of Remex, unless the user sets them.
pub(super) fn set_limits(plan: &mut Plan, has_limits: bool, config: Option<&Path>) {
    // Invalid settings are ignored here, because the server reports them when it starts.
    let layers = Layers::read(Flags(plan.settings.clone()), config);
    for (name, limit, ceiling) in [
        ("max-key-chars", 128, Limits::KEY_CHARS_CEILING),
        ("max-value-bytes", 16 * 1024, Limits::VALUE_BYTES_CEILING),
    ] {
        if !layers.as_ref().is_ok_and(|layers| layers.is_given(name)) {
            plan.set(name, if has_limits { limit } else { ceiling }.to_string());
        }
    }
}

/// Returns the options of `remex serve` that are equivalent to a command line of another store, quoted for a shell.
fn arguments(plan: &Plan) -> String {
    let is_switch = |name: &str| settings::find(name).is_some_and(|setting| setting.is_switch());
    let argument = |(name, text): &(&'static str, String)| match shell::quoted(text) {
        _ if is_switch(name) => format!("--{name}"),
        text if text.starts_with('-') => format!("--{name}={text}"),
        text => format!("--{name} {text}"),
    };
    plan.settings.iter().map(argument).collect::<Vec<_>>().join(" ")
}

/// Returns the lines that are printed before the node starts. With `quiet`, they are only warnings.
pub(super) fn notes(plan: &Plan, quiet: bool) -> Vec<String> {
    let remarks = plan.remarks.iter().map(|remark| format!("note: {remark}"));
    if quiet {
        return remarks.collect();
    }
    let program = shell::quoted(&shell::program());
    let mut lines = vec![format!("native: {program} serve {}", arguments(plan))];
    if let RunMode::ServeAndJoin(JoinRequest { node, path, body }) = &plan.run_mode {
        lines.push(format!("then: curl {node}{path} -d {}", shell::quoted(body)));
    }
    lines.extend(remarks);
    lines.extend(loopback_note(plan));
    lines
}

/// Returns what the user can do with a node of TailFeather that belongs to no cluster.
pub(super) fn invitation_notes(plan: &Plan) -> [String; 3] {
    let url = plan.setting("advertise").unwrap_or("URL");
    [
        "note: this node belongs to no cluster, and refuses writes until a member invites it".to_owned(),
        format!("  to invite it: curl -L 'http://MEMBER:PORT/tailfeather/admin/fly-with-us?url={url}'"),
        "  to create a new cluster: stop it, run the same command once with --Bootstrap, and start it again".to_owned(),
    ]
}

/// Returns a warning if nodes on other machines could not join this node, because it has a loopback address.
fn loopback_note(plan: &Plan) -> Option<String> {
    let (host, port) = plan.setting("peer-advertise")?.rsplit_once(':')?;
    let is_loopback = host == "localhost" || host.starts_with("127.");
    (is_loopback && plan.setting("join").is_none()).then(|| {
        format!(
            "nodes on other machines cannot connect to {host}:{port}; for such nodes add: --listen \
             0.0.0.0:{port} --advertise http://HOST:{port}"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_quoted_for_a_shell() {
        let mut plan = Plan::default();
        plan.set("name", "n1").set("data-dir", "My Data").set("advertise", "-x").switch_on("wait");
        assert_eq!(arguments(&plan), "--name n1 --data-dir 'My Data' --advertise=-x --wait");
    }

    #[test]
    fn notes_show_the_join_request() {
        let mut plan = Plan::default();
        let node = "localhost:11000".parse().unwrap();
        let body = r#"{"id":"node1"}"#.to_owned();
        plan.run_mode = RunMode::ServeAndJoin(JoinRequest { node, path: "/join", body });
        let lines = notes(&plan, false);
        assert_eq!(lines[1], r#"then: curl http://localhost:11000/join -d '{"id":"node1"}'"#);
    }
}
