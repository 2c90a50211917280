//! The operation that restores an earlier state.

use remex_model::ErrorCode::{LeaseNotFound, RevisionMismatch, ValueTooLarge};

use super::operation::{Api, KEY_ERRORS, REVISION_ERRORS};
use super::parameters::{REPLAYED, REVISION};
use crate::native::routes::revert::{RevertBody, RevertRequestBody};

pub(super) fn describe(api: &mut Api) {
    api.add("POST /v1/revert", "revert_keys", "Give a key or a prefix its earlier state")
        .details("The request restores changed and deleted keys, and deletes newer keys, as one new revision.")
        .idempotent()
        .body::<RevertRequestBody>()
        .json::<RevertBody<'_>>(200, "The changes, and whether they were written.")
        .response_headers(&[REVISION, REPLAYED])
        .errors(KEY_ERRORS)
        .errors(REVISION_ERRORS)
        .errors(&[LeaseNotFound, RevisionMismatch, ValueTooLarge]);
}
