//! Calls of `Admin` with a deadline.

use std::time::Instant;

use remex_input::hint::for_http;
use remex_model::{Admin, Error, ErrorCode, MemberRequest, MemberView};
use remex_ops::Call;

/// Changes the membership.
pub(crate) async fn change_members(
    admin: &dyn Admin,
    call: &Call,
    request: MemberRequest,
    deadline: Instant,
) -> Result<MemberView, Error> {
    call.check_writable()?;
    within(deadline, admin.change_members(&call.context_until(deadline), request)).await
}

/// Returns the result of `call`, which is a call of [`Admin`]. Waits for the result only until `deadline`.
///
/// # Errors
/// [`ErrorCode::Timeout`] if the call ignores its deadline.
pub async fn within<T>(
    deadline: Instant,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    remex_ops::within(deadline, call, || {
        Error::new(ErrorCode::Timeout, "the node did not complete the change in time")
            .effect_unknown()
            .hint(for_http(
                "the change may still be made: check GET /v1/cluster before you repeat the request",
            ))
    })
    .await
}
