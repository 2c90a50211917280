//! The operations on keys.

use remex_model::ErrorCode::{
    AlreadyExists, FutureRevision, KeyNotFound, LeaseNotFound, RevisionMismatch, ValueTooLarge,
};
use remex_model::Reason;
use serde_json::json;

use super::history::FORMS;
use super::operation::{
    Api, BYTES, JSON, KEY_ERRORS, NDJSON, Operation, REVISION_ERRORS, TEXT, bytes, stream_of, text,
};
use super::parameters::Kind::{Choice, Number, Opaque, Switch, Text, Texts};
use super::parameters::{
    CONSISTENCY, CURSOR, LIMIT, LINK, NAME, PREFIX, Parameter, REPLAYED, REVISION, SHOW_SECRETS,
};
use super::transfer;
use crate::native::routes::browse::BrowseBody;
use crate::native::routes::copy::{CopiedBody, CopyBody};
use crate::native::routes::patch::PatchBody;
use crate::native::routes::sizes::SizesBody;
use crate::native::transaction::{ResponseBody, TransactionBody};
use crate::native::value::ValueFields;
use crate::native::watch::{DeleteEvent, PutEvent, StreamEvent};
use crate::native::wire::{BatchBody, BatchOperation, DeleteBody, PutBody, RecordBody};

const READ: &[Parameter] = &[
    Parameter("rev", Number(1), "Read the data as it was at this revision."),
    Parameter("at", Opaque, "Read the data as it was at this moment."),
    Parameter("min_revision", Number(1), "Wait until this node has this revision."),
    CONSISTENCY,
];
const RANGE: &[Parameter] = &[
    Parameter("start", Opaque, "The first key of a range."),
    Parameter("end", Opaque, "The end of the range, which is excluded."),
];
const LEASE: &[Parameter] = &[
    Parameter("ttl", Opaque, "Give the key a new lease with this time to live, such as `30s`."),
    Parameter("lease", Opaque, "Attach the key to this lease. `0` means no lease."),
];
const PREV: Parameter = Parameter("prev", Switch, "Also return the replaced or deleted record.");

const ETAG: Parameter =
    Parameter("ETag", Opaque, "The revision of the last write to the key, in quotes.");
const KEY_LEASE: Parameter =
    Parameter("Remex-Lease", Opaque, "The lease of the key, if it has one.");

pub(super) fn describe(api: &mut Api) {
    api.group("keys", "Keys and their values.");
    api.schemas.of::<ValueFields<'_>>();
    read_key(api);
    write_key(api);
    patch_key(api);
    many_keys(api);
    transaction(api);
    sizes(api);
    transfer::import(api);
    watch(api);
}

fn read_key(api: &mut Api) {
    let value = json!({ "anyOf": [{}, api.schemas.of::<RecordBody<'_>>()] });
    api.add("get_key", "Read a key")
        .details("The body is the value, and its media type depends on the value. With `meta`, it is always a `Record`.")
        .query(READ)
        .query(&[
            Parameter("meta", Switch, "Return a `Record` with the value and its revisions."),
            Parameter("path", Opaque, "Return only this part of a JSON value, such as `/replicas` (JSON Pointer)."),
            Parameter("wait", Opaque, "Respond after the next change of the key, or after this duration of at most `10m`."),
            Parameter("after", Number(1), "With `wait`: respond at once if the key has changed after this revision."),
            NAME,
        ])
        .headers(&[Parameter("If-None-Match", Opaque, "The `ETag` of a value that the client has.")])
        .response(200, "The value.", &[(JSON, value), (TEXT, text()), (BYTES, bytes())])
        .response(304, "The key has the `ETag` in `If-None-Match`.", &[])
        .response_headers(&[
            ETAG,
            REVISION,
            KEY_LEASE,
            Parameter("Remex-Create-Revision", Number(1), "The revision that created the key."),
            Parameter("Remex-Version", Number(1), "The number of writes since the creation of the key."),
        ])
        .errors(KEY_ERRORS)
        .errors(REVISION_ERRORS)
        .errors(&[KeyNotFound])
        .reason(Reason::PathNotFound);
}

fn write_key(api: &mut Api) {
    conditional(&mut api.add("put_key", "Write a key"))
        .details("The body is the value. With another media type than `application/json`, such as `text/plain` or `application/octet-stream`, it can be any text or bytes.")
        .query(LEASE)
        .query(&[Parameter("from_rev", Number(1), "Write the value that the key had at this revision. The body must be empty.")])
        .bodies(&[(JSON, json!({})), ("*/*", bytes())])
        .or_no_body()
        .json::<PutBody<'_>>(200, "The value was replaced.")
        .json::<PutBody<'_>>(201, "The key was created.")
        .response_headers(&[ETAG, REVISION, REPLAYED, KEY_LEASE])
        .errors(REVISION_ERRORS)
        .errors(&[KeyNotFound, LeaseNotFound, ValueTooLarge]).dry_run();
    conditional(&mut api.add("delete_key", "Delete a key"))
        .json::<DeleteBody<'_>>(200, "The key was deleted, or did not exist.")
        .response_headers(&[REVISION, REPLAYED])
        .dry_run();
}

fn patch_key(api: &mut Api) {
    let merge = json!({
        "type": "object",
        "description": "The fields to set (RFC 7396). `null` removes a field.",
        "examples": [{ "replicas": 5 }],
    });
    let operation = json!({
        "type": "object",
        "description": "An operation of a JSON patch (RFC 6902).",
        "required": ["op", "path"],
        "properties": {
            "op": { "type": "string", "enum": ["add", "remove", "replace", "move", "copy", "test"] },
            "path": { "type": "string", "examples": ["/replicas"] },
            "from": text(),
            "value": {},
        },
    });
    let merge = api.schemas.add("MergePatch", merge);
    let list =
        json!({ "type": "array", "items": api.schemas.add("JsonPatchOperation", operation) });
    // With a plain array beside another media type, `openapi-python-client` generates code that fails for both.
    let list = json!({ "allOf": [list] });
    conditional(&mut api.add("patch_key", "Change a part of a JSON value, or the lease"))
        .details("The request has a patch as its body, or `incr`, or one of `ttl` and `lease`. The change is atomic.")
        .query(&[
            Parameter("incr", Opaque, "Add this number to the value, or to its part at `path`."),
            Parameter("path", Opaque, "With `incr`: the JSON Pointer of the number."),
        ])
        .query(LEASE)
        .bodies(&[("application/merge-patch+json", merge), ("application/json-patch+json", list)])
        .or_no_body()
        .json::<PatchBody<'_>>(200, "The key was changed. After an increment, `value` is the new number.")
        .response_headers(&[ETAG, REVISION, REPLAYED, KEY_LEASE])
        .errors(&[KeyNotFound, LeaseNotFound, ValueTooLarge])
        .reason(Reason::PatchFailed).dry_run();
}

/// Adds what all writes of one key have.
fn conditional<'a, 'b>(operation: &'a mut Operation<'b>) -> &'a mut Operation<'b> {
    operation
        .query(&[PREV, NAME])
        .headers(&[
            Parameter("If-Match", Opaque, "Write only if the key has this `ETag`, such as `\"42\"`. With `*`, the key must exist."),
            Parameter("If-None-Match", Choice(&["*"]), "Write only if the key does not exist."),
        ])
        .idempotent().with_message()
        .errors(KEY_ERRORS)
        .errors(&[RevisionMismatch, AlreadyExists])
}

fn sizes(api: &mut Api) {
    api.add("get_sizes", "Count the keys and bytes of each folder")
        .details("A page counts a part of the keys that the caller may read, so add the figures of all pages. All pages show the data at the revision of the first page.")
        .query(&[PREFIX, Parameter("depth", Number(1), "The number of levels of folders."), CURSOR])
        .query(READ)
        .json::<SizesBody<'_>>(200, "The figures for a part of the keys.")
        .response_headers(&[REVISION])
        .errors(KEY_ERRORS)
        .errors(REVISION_ERRORS);
}

fn many_keys(api: &mut Api) {
    let media = [(JSON, api.schemas.of::<BrowseBody<'_>>()), (NDJSON, transfer::export_line(api))];
    api.add("list_keys", "List keys")
        .details("All pages show the data at the revision of the first page. With `Accept: application/x-ndjson`, the response is an export of the whole range instead, which supports only the parameters for the range and the revision, `consistency` and `keys`.")
        .query(&[PREFIX])
        .query(RANGE)
        .query(&[
            LIMIT,
            CURSOR,
            Parameter("order", Choice(&["asc", "desc"]), "The order of the keys."),
            Parameter("delimiter", Text("/"), "Return each folder once, in `prefixes`, instead of its keys."),
            Parameter("depth", Number(1), "With `delimiter`: the number of levels to list."),
            Parameter("q", Opaque, "Return the keys that contain this text, ignoring case. A page can be empty and have `next`."),
            Parameter("values", Switch, "With `q`: also search the values."),
            SHOW_SECRETS,
            Parameter("keys", Switch, "Omit the values."),
            Parameter("count", Switch, "With `false`, do not count the keys of the range."),
        ])
        .query(READ)
        .response(200, "A page of keys, or an export.", &media)
        .response_headers(&[REVISION, LINK])
        .errors(KEY_ERRORS)
        .errors(REVISION_ERRORS);
    api.add("delete_keys", "Delete all keys with a prefix")
        .query(&[
            PREFIX,
            Parameter("all", Switch, "Delete every key. Needed if there is no prefix."),
            Parameter("dry_run", Switch, "Only count the keys."),
        ])
        .idempotent()
        .with_message()
        .json::<DeleteBody<'_>>(200, "The number of keys.")
        .response_headers(&[REVISION, REPLAYED])
        .errors(KEY_ERRORS);
    let operations = json!({
        "type": "array",
        "items": api.schemas.of::<BatchOperation<'_>>(),
        "examples": [[{ "put": { "key": "app/a", "value": 1 } }, { "delete": { "key": "app/b" } }]],
    });
    api.add("write_batch", "Put and delete several keys atomically")
        .details("The body can also have one operation per line (NDJSON).")
        .bodies(&[(JSON, operations)])
        .idempotent()
        .with_message()
        .json::<BatchBody<'_>>(200, "One result for each operation.")
        .response_headers(&[REVISION, REPLAYED])
        .errors(KEY_ERRORS)
        .errors(&[ValueTooLarge]);
    for (id, summary) in
        [("copy_keys", "Copy a key or a prefix"), ("move_keys", "Rename a key or a prefix")]
    {
        api.add(id, summary)
            .details("All keys change in one revision. Keys that have the new names are replaced.")
            .query(FORMS)
            .idempotent()
            .with_message()
            .body::<CopyBody>()
            .json::<CopiedBody<'_>>(200, "The keys, and whether they were written.")
            .response_headers(&[REVISION, REPLAYED])
            .errors(KEY_ERRORS)
            .errors(&[KeyNotFound, LeaseNotFound, RevisionMismatch, ValueTooLarge]);
    }
}

fn transaction(api: &mut Api) {
    api.add("run_transaction", "Run operations that depend on conditions")
        .body::<TransactionBody<'_>>()
        .idempotent()
        .with_message()
        .json::<ResponseBody<'_>>(
            200,
            "The results of `then`, or of `else` if a condition did not hold.",
        )
        .response_headers(&[REVISION, REPLAYED])
        .errors(KEY_ERRORS)
        .errors(&[ValueTooLarge, LeaseNotFound])
        .dry_run();
}

fn watch(api: &mut Api) {
    let of_stream = api.schemas.of::<StreamEvent<'_>>();
    let events =
        [api.schemas.of::<PutEvent<'_>>(), api.schemas.of::<DeleteEvent<'_>>(), of_stream.clone()];
    let event = api.schemas.add("WatchEvent", json!({ "anyOf": events }));
    api.add("watch_keys", "Stream the changes of keys")
        .details("The response stays open. It has server-sent events, or one event per line with `Accept: application/x-ndjson`. Without `key`, `prefix` and `start`, it covers all keys.")
        .query(&[
            Parameter("key", Texts("app/config"), "Watch these keys."),
            Parameter("prefix", Texts("app/"), "Watch the keys with these prefixes."),
        ])
        .query(RANGE)
        .query(&[
            Parameter("from", Number(1), "Begin with the changes of this revision."),
            Parameter("initial", Switch, "Begin with an event `put` for each existing key."),
            PREV,
            Parameter("types", Text("put,delete,expire"), "The kinds of changes, separated by commas."),
            Parameter("heartbeat", Text("15s"), "The duration between two events `progress`."),
        ])
        .headers(&[Parameter("Last-Event-ID", Number(0), "Continue after this revision.")])
        .response(200, "The events.", &stream_of(event))
        .response_headers(&[REVISION])
        .response(410, "The first changes are no longer stored. The only event is `compacted`.", &stream_of(of_stream))
        .errors(KEY_ERRORS)
        .errors(&[FutureRevision]);
}
