//! The operations on the past of keys.

use remex_model::ErrorCode::{KeyNotFound, LeaseNotFound, RevisionMismatch, ValueTooLarge};

use super::operation::{Api, KEY_ERRORS, REVISION_ERRORS};
use super::parameters::Kind::{Opaque, Switch};
use super::parameters::{
    CONSISTENCY, CURSOR, LIMIT, LINK, Parameter, REPLAYED, REVISION, SHOW_SECRETS,
};
use crate::native::history::wire::{CompareBody, DetailBody, DiffBody, HistoryBody};
use crate::native::routes::forget::{ForgetBody, ForgottenBody};
use crate::native::routes::revert::{RevertBody, RevertRequestBody};
use crate::native::routes::revert_backup::BackupRevertBody;

const SELECTION: &[Parameter] = &[
    Parameter("key", Opaque, "Select this key."),
    Parameter("prefix", Opaque, "Select the keys with this prefix."),
    Parameter("from", Opaque, "The earlier moment."),
    Parameter("to", Opaque, "The later moment. The default is now."),
    LIMIT,
    CURSOR,
    CONSISTENCY,
];

pub(super) const FORMS: &[Parameter] = &[
    Parameter("lines", Switch, "Add `hunks` of the indented text to differences of JSON."),
    SHOW_SECRETS,
];

pub(super) fn describe(api: &mut Api) {
    api.group("history", "Earlier values of keys.");
    api.schemas.of::<DetailBody<'_>>();
    for (id, summary) in [
        ("list_changes", "List the changes of several keys"),
        ("get_history", "List the changes of a key"),
    ] {
        api.add(id, summary)
            .details("Only one of the path, `key` and `prefix` can select keys.")
            .query(SELECTION)
            .query(&[
                Parameter("keys", Switch, "Omit the values."),
                Parameter(
                    "diff",
                    Switch,
                    "Add the difference from the previous value to each change.",
                ),
            ])
            .query(FORMS)
            .json::<HistoryBody<'_>>(200, "A page of changes, newest first.")
            .response_headers(&[REVISION, LINK])
            .errors(KEY_ERRORS)
            .errors(REVISION_ERRORS);
    }
    api.add("revert_keys", "Give a key or a prefix its earlier state")
        .details("The request restores changed and deleted keys, and deletes newer keys, as one new revision.")
        .query(FORMS)
        .idempotent().with_message()
        .body::<RevertRequestBody>()
        .json::<RevertBody<'_>>(200, "The changes, and whether they were written.")
        .response_headers(&[REVISION, REPLAYED])
        .errors(KEY_ERRORS)
        .errors(REVISION_ERRORS)
        .errors(&[LeaseNotFound, RevisionMismatch, ValueTooLarge]);
    api.add("revert_to_backup", "Give a key or a prefix its state in a backup")
        .details(
            "The request is a revert whose earlier keys are in the body instead of the history.",
        )
        .query(FORMS)
        .idempotent()
        .with_message()
        .body::<BackupRevertBody>()
        .json::<RevertBody<'_>>(200, "The changes, and whether they were written.")
        .response_headers(&[REVISION, REPLAYED])
        .errors(KEY_ERRORS)
        .errors(REVISION_ERRORS)
        .errors(&[KeyNotFound, LeaseNotFound, RevisionMismatch, ValueTooLarge]);
    api.add("forget_key", "Erase the earlier values of a key")
        .details("The current value stays. The caller needs the permission `admin` for the key.")
        .body::<ForgetBody>()
        .json::<ForgottenBody<'_>>(200, "What the request has erased, or would erase.")
        .errors(KEY_ERRORS);
    describe_differences(api);
}

fn describe_differences(api: &mut Api) {
    api.add("diff_revisions", "Compare keys at two moments")
        .details("Without `from` and `to`, the response shows the last change.")
        .query(SELECTION)
        .query(&[Parameter(
            "with",
            Opaque,
            "Compare with this other key or prefix. Both moments are now by default.",
        )])
        .query(FORMS)
        .json::<DiffBody<'_>>(200, "A page of differences.")
        .response_headers(&[LINK])
        .errors(KEY_ERRORS)
        .errors(&[KeyNotFound])
        .errors(REVISION_ERRORS);
    api.add("diff_value", "Compare a stored value with another value")
        .details("The request writes nothing.")
        .query(&[CONSISTENCY])
        .query(FORMS)
        .body::<CompareBody>()
        .json::<DiffBody<'_>>(200, "The difference, or no item if the values are equal.")
        .errors(KEY_ERRORS)
        .errors(REVISION_ERRORS)
        .errors(&[ValueTooLarge]);
}
