//! The operations on leases, locks and sessions.

use remex_model::ErrorCode::{LeaseNotFound, LockHeld, ValueTooLarge};

use super::operation::{Api, KEY_ERRORS, REVISION_ERRORS};
use super::parameters::Kind::{Number, Opaque, Switch};
use super::parameters::{
    CONSISTENCY, CURSOR, LIMIT, LOCATION, NAME, Parameter, REPLAYED, REVISION,
};
use crate::native::lock::{HeldBody, LockBody, RequestBody};
use crate::native::routes::sessions::{OpenBody, SessionBody};
use crate::native::wire::{DeleteBody, GrantBody, LeaseBody, LeaseKeysBody, LeasesBody};

pub(super) fn describe(api: &mut Api) {
    leases(api);
    locks(api);
    sessions(api);
}

fn leases(api: &mut Api) {
    api.group("leases", "Time limits for keys.");
    api.schemas.of::<LeaseKeysBody<'_>>();
    api.add("list_leases", "List the leases")
        .query(&[LIMIT, CURSOR, CONSISTENCY])
        .json::<LeasesBody<'_>>(200, "A page of leases.")
        .response_headers(&[REVISION]);
    api.add("grant_lease", "Create a lease")
        .body::<GrantBody>()
        .idempotent()
        .json::<LeaseBody<'_>>(201, "The new lease.")
        .response_headers(&[LOCATION, REVISION, REPLAYED]);
    api.add("get_lease", "Show a lease and its keys")
        .query(&[LIMIT, CURSOR, CONSISTENCY])
        .json::<LeaseBody<'_>>(200, "The lease with a page of its keys.")
        .response_headers(&[REVISION])
        .errors(&[LeaseNotFound]);
    api.add("revoke_lease", "End a lease and delete its keys")
        .idempotent()
        .with_message()
        .json::<DeleteBody<'_>>(200, "The number of deleted keys.")
        .response_headers(&[REVISION, REPLAYED])
        .errors(&[LeaseNotFound])
        .dry_run();
    api.add("renew_lease", "Start the time to live of a lease again")
        .json::<LeaseBody<'_>>(200, "The lease.")
        .response_headers(&[REVISION])
        .errors(&[LeaseNotFound]);
}

fn locks(api: &mut Api) {
    api.group("locks", "Locks and elections.");
    api.add("get_lock", "Show the holder of a lock and the waiting clients")
        .query(&[
            Parameter("wait", Opaque, "Wait for a holder for this duration of at most `10m`."),
            Parameter("after", Number(0), "With `wait`: the holder must have a higher `revision`."),
            NAME,
        ])
        .json::<LockBody<'_>>(200, "The lock.")
        .response_headers(&[REVISION])
        .errors(KEY_ERRORS)
        .errors(REVISION_ERRORS);
    api.add("acquire_lock", "Take a lock")
        .details("The lock ends with its lease, so renew the lease in time.")
        .query(&[NAME])
        .body::<RequestBody>()
        .or_no_body()
        .json::<HeldBody<'_>>(200, "The client holds the lock.")
        .response_headers(&[REVISION])
        .errors(KEY_ERRORS)
        .errors(&[LockHeld, LeaseNotFound, ValueTooLarge]);
    api.add("release_lock", "Release a lock")
        .details("The request needs either `lease` or `key`.")
        .query(&[
            Parameter("lease", Opaque, "Revoke this lease with all its keys."),
            Parameter("key", Opaque, "Delete only this key of the lock."),
            NAME,
        ])
        .json::<DeleteBody<'_>>(200, "The number of deleted keys.")
        .response_headers(&[REVISION])
        .errors(KEY_ERRORS)
        .errors(&[LeaseNotFound]);
}

fn sessions(api: &mut Api) {
    api.group("sessions", "In a session, the cluster applies each numbered write at most once.");
    api.add("open_session", "Open a session")
        .query(&[Parameter("keep_version", Switch, "Fail instead of raising the cluster version.")])
        .body::<OpenBody>()
        .or_no_body()
        .json::<SessionBody>(201, "The new session.")
        .response_headers(&[REVISION]);
    api.add("close_session", "Close a session").response(204, "The session has ended.", &[]);
}
