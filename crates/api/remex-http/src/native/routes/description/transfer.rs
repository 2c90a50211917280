//! Export and import. `remex-ops` writes and reads their lines, so these schemas do not come from a type of this crate.

use remex_model::ErrorCode::{LeaseNotFound, ValueTooLarge};
use serde_json::{Value, json};

use super::operation::{Api, BYTES, JSON, KEY_ERRORS, bytes, text};
use super::parameters::Kind::{Opaque, Switch};
use super::parameters::{Parameter, REVISION};
use crate::native::routes::export::ImportBody;
use crate::native::wire::{KeyBody, RecordBody};

/// Returns the schema of a line of an export.
pub(super) fn export_line(api: &mut Api) -> Value {
    let fields = json!({
        "ttl_ms": { "type": "integer", "description": "The time to live of the lease." },
        "more": { "type": "boolean", "description": "Set in all lines except the last." },
        "count": { "type": "integer", "description": "In the last line: the number of lines." },
    });
    let record = json!({ "allOf": [api.schemas.of::<RecordBody<'_>>(), { "properties": fields }] });
    let error = json!({
        "type": "object",
        "description": "The last line of an incomplete export.",
        "required": ["error"],
        "properties": { "error": { "type": "object", "required": ["code", "detail"] } },
    });
    json!({ "anyOf": [api.schemas.add("ExportLine", record), api.schemas.add("ExportError", error)] })
}

pub(super) fn import(api: &mut Api) {
    let switch = json!({ "type": "boolean" });
    let line = json!({
        "type": "object",
        "description": "A key with its value as in a batch, or with `delete`. A line of an export is valid, too.",
        "required": ["key"],
        "properties": {
            "key": api.schemas.of::<KeyBody<'_>>(),
            "value": {},
            "text": text(),
            "base64": text(),
            "json": switch,
            "lease": text(),
            "ttl_ms": { "type": "integer", "minimum": 0 },
            "file": switch,
            "delete": switch,
        },
        "examples": [{ "key": "app/a", "value": 1 }],
    });
    let line = api.schemas.add("ImportLine", line);
    api.add("import_keys", "Write the lines of an export atomically")
        .details("The body has one key per line (NDJSON). The node accepts every media type, also `application/x-ndjson`.")
        .query(&[
            Parameter(
                "prefix",
                Opaque,
                "Put this prefix before the keys, unless all of them have it.",
            ),
            Parameter("prune", Switch, "Delete the other keys with the prefix."),
            Parameter("dry_run", Switch, "Check and count, but write nothing."),
            Parameter("diff", Switch, "Return the differences as `changes`."),
        ])
        .bodies(&[(JSON, line), (BYTES, bytes())])
        .idempotent().with_message()
        .json::<ImportBody<'_>>(200, "What the import has changed, or would change.")
        .response_headers(&[REVISION])
        .errors(KEY_ERRORS)
        .errors(&[ValueTooLarge, LeaseNotFound]);
}
