//! The operations on the cluster, its settings and the responding node.

use remex_model::ErrorCode::{
    self, ChangeInProgress, Draining, MemberExists, MemberNotFound, NoSpace, NotFound, NotReady,
    OtherCluster, WouldLoseQuorum,
};
use remex_model::SettingId;
use serde_json::{Map, Value, json};

use super::monitoring;
use super::operation::{Api, BYTES, JSON, TEXT, bytes, text};
use super::parameters::Kind::{Opaque, Switch, Texts};
use super::parameters::{CONSISTENCY, LOCATION, PRETTY, Parameter, REVISION};
use crate::native::routes::certificates::{JoinTokenBody, TokenRequest, WithExtras};
use crate::native::wire::{
    AddMemberBody, ClusterBody, HealthBody, LeaderBody, LogLevelBody, MemberBody, MembersBody,
    NodeBody, StatusBody, TransferBody, VersionBody,
};

const CHANGE_ERRORS: &[ErrorCode] = &[MemberNotFound, ChangeInProgress, WouldLoseQuorum];
const FORCE: Parameter =
    Parameter("force", Switch, "Make the change even if the cluster would lose its quorum.");

pub(super) fn describe(api: &mut Api) {
    cluster(api);
    monitoring::describe(api);
    settings(api);
    node(api);
}

fn cluster(api: &mut Api) {
    api.group("cluster", "The cluster and its members.");
    api.schemas.of::<ClusterBody>();
    api.add("get_cluster", "Show leader, quorum and members")
        .json::<WithExtras<ClusterBody>>(200, "The cluster as this node sees it.");
    api.add("list_members", "List the members").json::<MembersBody>(200, "The members.");
    api.add("add_member", "Add a member")
        .query(&[FORCE])
        .body::<AddMemberBody>()
        .json::<MemberBody>(202, "The new member, which starts as a learner.")
        .response_headers(&[LOCATION])
        .errors(CHANGE_ERRORS)
        .errors(&[MemberExists, OtherCluster]);
    api.add("get_member", "Show a member")
        .json::<MemberBody>(200, "The member.")
        .errors(&[MemberNotFound]);
    for (id, summary) in [
        ("remove_member", "Remove a member"),
        ("promote_member", "Make a learner a voter"),
        ("demote_member", "Make a voter a learner"),
    ] {
        api.add(id, summary)
            .query(&[FORCE])
            .json::<MemberBody>(200, "The member.")
            .errors(CHANGE_ERRORS)
            .dry_run();
    }
    api.add("transfer_leadership", "Make another member the leader")
        .body::<TransferBody>()
        .or_no_body()
        .json::<LeaderBody>(200, "The new leader.")
        .errors(&[MemberNotFound, ChangeInProgress])
        .dry_run();
    api.add("create_join_token", "Create a token for a new node")
        .details("The cluster must use TLS.")
        .body::<TokenRequest>()
        .or_no_body()
        .json::<JoinTokenBody>(201, "The token.");
    api.add("download_snapshot", "Download all data of the store")
        .query(&[CONSISTENCY])
        .response(200, "The snapshot file.", &[(BYTES, bytes())])
        .response_headers(&[
            REVISION,
            Parameter("Repr-Digest", Opaque, "The SHA-256 of the file (RFC 9530)."),
        ])
        .errors(&[NoSpace])
        .dry_run();
}

fn settings(api: &mut Api) {
    api.group("settings", "Limits and retention, which are equal on all nodes.");
    let value = json!({ "type": ["string", "integer"], "examples": ["2h"] });
    let property = |setting: &SettingId| {
        let schema = json!({ "type": value["type"], "description": setting.help() });
        (setting.name().to_owned(), schema)
    };
    let properties: Map<String, Value> = SettingId::ALL.iter().map(property).collect();
    let values = json!({ "type": "object", "properties": properties, "examples": [{ "history-age": "2h" }] });
    let values = api.schemas.add("SettingValues", values);
    let definition = json!({
        "type": "object",
        "required": ["name", "description", "default", "for_prefix"],
        "properties": {
            "name": text(),
            "description": text(),
            "default": { "type": ["string", "integer", "null"] },
            "for_prefix": { "type": "boolean" },
        },
    });
    let definitions =
        json!({ "type": "array", "items": api.schemas.add("SettingDefinition", definition) });
    let all = json!({
        "type": "object",
        "required": ["settings", "prefixes"],
        "properties": {
            "settings": values,
            "prefixes": { "type": "object", "additionalProperties": values },
            "definitions": definitions,
        },
    });
    let violations = api.schemas.of::<crate::native::violations::ViolationsBody>();
    let fields = json!({ "name": text(), "value": value, "violations": violations });
    let one = json!({ "type": "object", "required": ["name", "value"], "properties": fields });
    let (all, one) = (api.schemas.add("Settings", all), api.schemas.add("Setting", one));
    let prefix = Parameter("prefix", Opaque, "Use the settings of the keys with this prefix.");
    api.add("list_settings", "List the settings")
        .query(&[Parameter("describe", Switch, "Also return the definitions of all settings.")])
        .response(200, "All settings that have a value.", &[(JSON, all)]);
    api.add("set_settings", "Change several settings atomically")
        .query(&[prefix])
        .bodies(&[(JSON, values.clone())])
        .idempotent()
        .response(200, "The new values.", &[(JSON, values)]);
    api.add("get_setting", "Show a setting").query(&[prefix]).response(
        200,
        "The setting.",
        &[(JSON, one.clone())],
    );
    api.add("set_setting", "Change a setting")
        .query(&[prefix, Parameter("cursor", Opaque, "Continue the `violations` of a dry run.")])
        .bodies(&[(JSON, value)])
        .idempotent()
        .response(200, "The setting.", &[(JSON, one)])
        .dry_run();
    api.add("reset_setting", "Restore the default of a setting")
        .query(&[prefix, PRETTY])
        .idempotent()
        .response(204, "The value was removed.", &[])
        .dry_run();
}

fn node(api: &mut Api) {
    api.group("node", "The node that responds.");
    api.add("get_node", "Show identity and addresses").json::<NodeBody>(200, "The node.");
    api.add("get_status", "Show role, log positions and sizes")
        .json::<StatusBody>(200, "The status.");
    api.add("get_version", "Show the versions of the program and its APIs")
        .json::<VersionBody<'_>>(200, "The versions.");
    api.add("get_log_level", "Show the log level")
        .json::<LogLevelBody>(200, "The log level.")
        .errors(&[NotFound]);
    api.add("set_log_level", "Change the log level until the node restarts")
        .body::<LogLevelBody>()
        .json::<LogLevelBody>(200, "The new log level.")
        .errors(&[NotFound]);
    for (id, summary) in [
        ("check_liveness", "Check whether the process can keep running"),
        ("check_readiness", "Check whether the node can serve clients"),
        ("run_readiness_check", "Run one check of the readiness"),
    ] {
        api.add(id, summary)
            .query(&[
                Parameter("verbose", Switch, "List all checks."),
                Parameter("exclude", Texts("draining"), "Skip these checks."),
            ])
            .json::<HealthBody<'_>>(200, "The checks pass.")
            .errors(&[NotReady, Draining]);
    }
    for (id, summary) in [
        ("get_metrics", "Return the metrics for Prometheus"),
        ("list_paths", "List the paths of the API"),
        ("list_errors", "List the error codes"),
        ("explain_error", "Explain cause and fix of an error"),
    ] {
        api.add(id, summary).response(200, "Plain text.", &[(TEXT, text())]);
    }
    api.add("get_console", "Open the web console").response(
        200,
        "The page, which loads further files below this path.",
        &[("text/html", text())],
    );
    api.add("get_openapi", "Return this document").response(
        200,
        "The document.",
        &[(JSON, json!({ "type": "object" }))],
    );
}
