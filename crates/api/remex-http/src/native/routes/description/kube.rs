//! The operations on the objects of Kubernetes.

use remex_model::ErrorCode::{KeyNotFound, RevisionMismatch, ValueTooLarge};

use super::operation::{Api, KEY_ERRORS, REVISION_ERRORS};
use super::parameters::Kind::{Opaque, Switch, Text};
use super::parameters::{CONSISTENCY, CURSOR, LIMIT, Parameter, SHOW_SECRETS};
use crate::native::objects::ObjectIdBody;
use crate::native::routes::kube::changes::{DiffBody, LogBody};
use crate::native::routes::kube::objects::ObjectPageBody;
use crate::native::routes::kube::readiness::ReadinessBody;
use crate::native::routes::kube::undo::request::UndoRequestBody;
use crate::native::routes::kube::undo::response::{ManifestsBody, UndoBody};

const SELECTION: &[Parameter] = &[
    Parameter(
        "kind",
        Text("deployment"),
        "Select this kind, with the same names as in `kubectl`. A list with commas can contain `KIND`, `KIND/NAME` and `all`.",
    ),
    Parameter("name", Opaque, "Select this object of the kind."),
    Parameter(
        "namespace",
        Text("shop"),
        "Select this namespace. Without it, a name is in `default`, and other requests cover all namespaces.",
    ),
    Parameter("labels", Text("app=web"), "Select the objects that match this label selector."),
    Parameter("release", Text("web"), "Select the objects of this Helm release of the namespace."),
    Parameter("etcd_prefix", Text("/registry"), "The option `--etcd-prefix` of the API server."),
    SHOW_SECRETS,
    LIMIT,
    CURSOR,
    CONSISTENCY,
];

const ALL: Parameter =
    Parameter("all", Switch, "Include heartbeats, events, `status` and `managedFields`.");

pub(super) fn describe(api: &mut Api) {
    api.group("kubernetes", "The objects that a Kubernetes API server has stored.");
    api.schemas.of::<ObjectIdBody<'_>>();
    api.add("get_kube_objects", "Read Kubernetes objects as JSON and YAML")
        .details("The request needs either `kind` or `key`. Send a cursor together with the other parameters.")
        .query(SELECTION)
        .query(&[
            Parameter(
                "key",
                Opaque,
                "Select this key. If its value is no object, the page is empty.",
            ),
            Parameter("at", Opaque, "Read at this moment."),
            Parameter("managed_fields", Switch, "Keep `metadata.managedFields`."),
            Parameter("without_status", Switch, "Omit `status` and `metadata.generation`."),
        ])
        .json::<ObjectPageBody<'_>>(200, "A page of objects.")
        .errors(KEY_ERRORS)
        .errors(REVISION_ERRORS)
        .errors(&[KeyNotFound]);
    api.add("list_kube_changes", "List the changes of Kubernetes objects")
        .details("A page can be short or empty, and still have `next`. Send the cursor together with the other parameters.")
        .query(SELECTION)
        .query(&[
            Parameter("since", Opaque, "Omit the changes before this moment."),
            Parameter("until", Opaque, "Omit the changes after this moment."),
            ALL,
            Parameter("fold", Switch, "Count the changes of controllers in the row of their cause. `all` turns this off."),
            Parameter("deleted", Switch, "List only deletions, and requests for them."),
            Parameter("manager", Text("helm"), "List only the changes of this field manager, or those of `undo`."),
            Parameter("after", Opaque, "List only the changes after this revision. The consequences of earlier ones stay folded."),
            Parameter("cause", Opaque, "List the changes that are folded into the row with this revision."),
        ])
        .json::<LogBody<'_>>(200, "A page of changes, newest first.")
        .errors(KEY_ERRORS)
        .errors(REVISION_ERRORS)
        .errors(&[KeyNotFound]);
    describe_undo(api);
    api.add("diff_kube_objects", "Compare Kubernetes objects at two moments")
        .details("Without `from`, the response shows the last change of the log. Send a cursor together with the other parameters.")
        .query(SELECTION)
        .query(&[
            Parameter("from", Opaque, "The earlier moment."),
            Parameter("to", Opaque, "The later moment. The default is now."),
            ALL,
            Parameter("fold", Switch, "Without `from`, show the last row of the folded log."),
        ])
        .json::<DiffBody<'_>>(200, "A page of differences.")
        .errors(KEY_ERRORS)
        .errors(REVISION_ERRORS)
        .errors(&[KeyNotFound]);
}

fn describe_undo(api: &mut Api) {
    api.add("undo_kube_changes", "Give objects their earlier state, or take back one change")
        .details("The request bypasses admission and RBAC, writes several revisions, and can take minutes.")
        .body::<UndoRequestBody>()
        .with_message()
        .json::<UndoBody<'_>>(200, "The changes, and whether they were written.")
        .errors(KEY_ERRORS)
        .errors(REVISION_ERRORS)
        .errors(&[KeyNotFound, RevisionMismatch, ValueTooLarge]);
    api.add("get_kube_manifests", "Get an undo as manifests for kubectl")
        .details("The request has the body of an undo, and writes nothing.")
        .body::<UndoRequestBody>()
        .json::<ManifestsBody<'_>>(200, "The manifests, and what they cannot do.")
        .errors(KEY_ERRORS)
        .errors(REVISION_ERRORS)
        .errors(&[KeyNotFound]);
    api.add("get_kube_readiness", "Check whether the workloads in a namespace run")
        .query(&[
            Parameter("namespace", Text("shop"), "The namespace. It is required."),
            Parameter(
                "kind",
                Text("deployment"),
                "Select these workloads, Pods or claims. The default is all workloads.",
            ),
            Parameter("name", Opaque, "Select this object of the kind."),
            Parameter(
                "etcd_prefix",
                Text("/registry"),
                "The option `--etcd-prefix` of the API server.",
            ),
        ])
        .json::<ReadinessBody<'_>>(200, "The state of each object.")
        .errors(KEY_ERRORS);
}
