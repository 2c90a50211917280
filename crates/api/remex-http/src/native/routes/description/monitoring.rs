//! The operations that show the health and the load of the cluster.

use serde_json::{Value, json};

use super::operation::{Api, stream_of, text};
use crate::native::routes::certificates::WithExtras;
use crate::native::routes::monitor::{DoctorBody, FindingsBody, LoadBody, SampleBody, SamplesBody};
use crate::native::watch::StreamEvent;
use crate::native::wire::{ClusterBody, MemberBody};

pub(super) fn describe(api: &mut Api) {
    api.add("diagnose_cluster", "Find problems that need an operator")
        .json::<DoctorBody>(200, "The findings, and the result of each check.");
    api.schemas.of::<LoadBody>();
    let events = [
        ("ClusterEvent", "cluster", live_cluster(api)),
        ("SamplesEvent", "samples", api.schemas.of::<SamplesBody>()),
        ("SampleEvent", "sample", api.schemas.of::<SampleBody<'_>>()),
        ("FindingsEvent", "findings", api.schemas.of::<FindingsBody>()),
    ];
    let mut events = Vec::from(events.map(|(name, kind, body)| {
        let kind = json!({ "type": { "type": "string", "enum": [kind] } });
        api.schemas.add(name, extended(&body, &kind))
    }));
    events.push(api.schemas.of::<StreamEvent<'_>>());
    api.add("watch_cluster", "Stream state, load and findings of the cluster")
        .details("The response stays open, also without a quorum. It has server-sent events, or one event per line with `Accept: application/x-ndjson`.")
        .response(200, "The events.", &stream_of(json!({ "anyOf": events })));
}

/// Returns the schema of the cluster with the fields that only its event has.
fn live_cluster(api: &mut Api) -> Value {
    let number = json!({ "type": ["integer", "null"] });
    let fields = json!({ "state": text(), "revision": number, "uptime_ms": number });
    let member = extended(&api.schemas.of::<MemberBody>(), &fields);
    let members = json!({ "type": "array", "items": api.schemas.add("LiveMember", member) });
    let fields =
        json!({ "node": text(), "summary": text(), "description": text(), "members": members });
    extended(&api.schemas.of::<WithExtras<ClusterBody>>(), &fields)
}

/// Adds required fields to the schema of an object.
fn extended(object: &Value, fields: &Value) -> Value {
    let names: Vec<_> = fields.as_object().expect("an object").keys().collect();
    json!({ "allOf": [object, { "properties": fields, "required": names }] })
}
