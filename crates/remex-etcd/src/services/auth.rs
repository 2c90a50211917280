//! PLACEHOLDER

use crate::context::Context;
use crate::status::Status;

pub(crate) async fn enable(
    _context: &Context,
    _request: crate::proto::Empty,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn disable(
    _context: &Context,
    _request: crate::proto::Empty,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn status(
    _context: &Context,
    _request: crate::proto::Empty,
) -> Result<crate::proto::AuthStatusResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn authenticate(
    _context: &Context,
    _request: crate::proto::AuthenticateRequest,
) -> Result<crate::proto::AuthenticateResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn user_add(
    _context: &Context,
    _request: crate::proto::UserAddRequest,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn user_get(
    _context: &Context,
    _request: crate::proto::NameRequest,
) -> Result<crate::proto::RolesResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn user_list(
    _context: &Context,
    _request: crate::proto::Empty,
) -> Result<crate::proto::UsersResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn user_delete(
    _context: &Context,
    _request: crate::proto::NameRequest,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn user_change_password(
    _context: &Context,
    _request: crate::proto::UserChangePasswordRequest,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn user_grant_role(
    _context: &Context,
    _request: crate::proto::UserGrantRoleRequest,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn user_revoke_role(
    _context: &Context,
    _request: crate::proto::UserRevokeRoleRequest,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn role_add(
    _context: &Context,
    _request: crate::proto::NameRequest,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn role_get(
    _context: &Context,
    _request: crate::proto::RoleRequest,
) -> Result<crate::proto::RoleGetResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn role_list(
    _context: &Context,
    _request: crate::proto::Empty,
) -> Result<crate::proto::RolesResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn role_delete(
    _context: &Context,
    _request: crate::proto::RoleRequest,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn role_grant_permission(
    _context: &Context,
    _request: crate::proto::RoleGrantPermissionRequest,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}

pub(crate) async fn role_revoke_permission(
    _context: &Context,
    _request: crate::proto::RoleRevokePermissionRequest,
) -> Result<crate::proto::HeaderResponse, Status> {
    Err(Status::new(crate::status::Code::Unimplemented, "PLACEHOLDER"))
}
