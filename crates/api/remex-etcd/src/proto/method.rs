//! The RPCs: their names in gRPC, their paths in the JSON gateway, and the types of their messages.

use std::marker::PhantomData;

use super::auth::*;
use super::cluster::*;
use super::header::*;
use super::import::*;
use super::kv::*;
use super::lease::*;
use super::lock::*;
use super::maintenance::*;
use super::watch::*;

/// The names of an RPC, and the types of its messages.
#[derive(Debug)]
pub struct Method<Request, Response> {
    /// The path in gRPC.
    pub path: &'static str,
    /// The paths in the JSON gateway, after `/v3/`.
    pub gateway: &'static [&'static str],
    types: PhantomData<fn(Request) -> Response>,
}

impl<Request, Response> Clone for Method<Request, Response> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<Request, Response> Copy for Method<Request, Response> {}

macro_rules! methods {
    ($($name:ident: $request:ty => $response:ty, $path:literal $gateway:tt;)*) => {
        $(pub const $name: Method<$request, $response> = Method { path: $path, gateway: &$gateway, types: PhantomData };)*
    };
}

methods! {
    RANGE: RangeRequest => RangeResponse, "/etcdserverpb.KV/Range" ["kv/range"];
    RANGE_STREAM: RangeRequest => RangeStreamResponse, "/etcdserverpb.KV/RangeStream" [];
    PUT: PutRequest => PutResponse, "/etcdserverpb.KV/Put" ["kv/put"];
    DELETE_RANGE: DeleteRangeRequest => DeleteRangeResponse, "/etcdserverpb.KV/DeleteRange" ["kv/deleterange"];
    TXN: TxnRequest => TxnResponse, "/etcdserverpb.KV/Txn" ["kv/txn"];
    COMPACT: CompactionRequest => HeaderResponse, "/etcdserverpb.KV/Compact" ["kv/compaction"];

    WATCH: WatchRequest => WatchResponse, "/etcdserverpb.Watch/Watch" ["watch"];

    LEASE_GRANT: LeaseGrantRequest => LeaseResponse, "/etcdserverpb.Lease/LeaseGrant" ["lease/grant"];
    LEASE_REVOKE: LeaseId => HeaderResponse, "/etcdserverpb.Lease/LeaseRevoke" ["lease/revoke", "kv/lease/revoke"];
    LEASE_KEEP_ALIVE: LeaseId => LeaseResponse, "/etcdserverpb.Lease/LeaseKeepAlive" ["lease/keepalive"];
    LEASE_TIME_TO_LIVE: LeaseTimeToLiveRequest => LeaseTimeToLiveResponse, "/etcdserverpb.Lease/LeaseTimeToLive" ["lease/timetolive", "kv/lease/timetolive"];
    LEASE_LEASES: Empty => LeaseLeasesResponse, "/etcdserverpb.Lease/LeaseLeases" ["lease/leases", "kv/lease/leases"];

    MEMBER_ADD: MemberAddRequest => MemberAddResponse, "/etcdserverpb.Cluster/MemberAdd" ["cluster/member/add"];
    MEMBER_REMOVE: MemberId => MembersResponse, "/etcdserverpb.Cluster/MemberRemove" ["cluster/member/remove"];
    MEMBER_UPDATE: MemberUpdateRequest => MembersResponse, "/etcdserverpb.Cluster/MemberUpdate" ["cluster/member/update"];
    MEMBER_LIST: MemberListRequest => MembersResponse, "/etcdserverpb.Cluster/MemberList" ["cluster/member/list"];
    MEMBER_PROMOTE: MemberId => MembersResponse, "/etcdserverpb.Cluster/MemberPromote" ["cluster/member/promote"];

    ALARM: AlarmRequest => AlarmResponse, "/etcdserverpb.Maintenance/Alarm" ["maintenance/alarm"];
    STATUS: Empty => StatusResponse, "/etcdserverpb.Maintenance/Status" ["maintenance/status"];
    DEFRAGMENT: Empty => HeaderResponse, "/etcdserverpb.Maintenance/Defragment" ["maintenance/defragment"];
    HASH: Empty => HashResponse, "/etcdserverpb.Maintenance/Hash" ["maintenance/hash"];
    HASH_KV: HashKvRequest => HashKvResponse, "/etcdserverpb.Maintenance/HashKV" ["maintenance/hashkv"];
    SNAPSHOT: Empty => SnapshotResponse, "/etcdserverpb.Maintenance/Snapshot" ["maintenance/snapshot"];
    MOVE_LEADER: MoveLeaderRequest => HeaderResponse, "/etcdserverpb.Maintenance/MoveLeader" ["maintenance/transfer-leadership"];
    DOWNGRADE: DowngradeRequest => DowngradeResponse, "/etcdserverpb.Maintenance/Downgrade" ["maintenance/downgrade"];

    AUTH_ENABLE: Empty => HeaderResponse, "/etcdserverpb.Auth/AuthEnable" ["auth/enable"];
    AUTH_DISABLE: Empty => HeaderResponse, "/etcdserverpb.Auth/AuthDisable" ["auth/disable"];
    AUTH_STATUS: Empty => AuthStatusResponse, "/etcdserverpb.Auth/AuthStatus" ["auth/status"];
    AUTHENTICATE: AuthenticateRequest => AuthenticateResponse, "/etcdserverpb.Auth/Authenticate" ["auth/authenticate"];
    USER_ADD: UserAddRequest => HeaderResponse, "/etcdserverpb.Auth/UserAdd" ["auth/user/add"];
    USER_GET: NameRequest => RolesResponse, "/etcdserverpb.Auth/UserGet" ["auth/user/get"];
    USER_LIST: Empty => UsersResponse, "/etcdserverpb.Auth/UserList" ["auth/user/list"];
    USER_DELETE: NameRequest => HeaderResponse, "/etcdserverpb.Auth/UserDelete" ["auth/user/delete"];
    USER_CHANGE_PASSWORD: UserChangePasswordRequest => HeaderResponse, "/etcdserverpb.Auth/UserChangePassword" ["auth/user/changepw"];
    USER_GRANT_ROLE: UserGrantRoleRequest => HeaderResponse, "/etcdserverpb.Auth/UserGrantRole" ["auth/user/grant"];
    USER_REVOKE_ROLE: UserRevokeRoleRequest => HeaderResponse, "/etcdserverpb.Auth/UserRevokeRole" ["auth/user/revoke"];
    ROLE_ADD: NameRequest => HeaderResponse, "/etcdserverpb.Auth/RoleAdd" ["auth/role/add"];
    ROLE_GET: RoleRequest => RoleGetResponse, "/etcdserverpb.Auth/RoleGet" ["auth/role/get"];
    ROLE_LIST: Empty => RolesResponse, "/etcdserverpb.Auth/RoleList" ["auth/role/list"];
    ROLE_DELETE: RoleRequest => HeaderResponse, "/etcdserverpb.Auth/RoleDelete" ["auth/role/delete"];
    ROLE_GRANT_PERMISSION: RoleGrantPermissionRequest => HeaderResponse, "/etcdserverpb.Auth/RoleGrantPermission" ["auth/role/grant"];
    ROLE_REVOKE_PERMISSION: RoleRevokePermissionRequest => HeaderResponse, "/etcdserverpb.Auth/RoleRevokePermission" ["auth/role/revoke"];

    LOCK: LockRequest => LockResponse, "/v3lockpb.Lock/Lock" ["lock/lock"];
    UNLOCK: UnlockRequest => HeaderResponse, "/v3lockpb.Lock/Unlock" ["lock/unlock"];

    CAMPAIGN: CampaignRequest => CampaignResponse, "/v3electionpb.Election/Campaign" ["election/campaign"];
    PROCLAIM: ProclaimRequest => HeaderResponse, "/v3electionpb.Election/Proclaim" ["election/proclaim"];
    LEADER: LeaderRequest => LeaderResponse, "/v3electionpb.Election/Leader" ["election/leader"];
    OBSERVE: LeaderRequest => LeaderResponse, "/v3electionpb.Election/Observe" ["election/observe"];
    RESIGN: ResignRequest => HeaderResponse, "/v3electionpb.Election/Resign" ["election/resign"];

    PREPARE_IMPORT: PrepareImportRequest => PrepareImportResponse, "/remex.Import/Prepare" [];
    IMPORT: ImportRequest => HeaderResponse, "/remex.Import/Step" [];
    MIRROR: MirrorRequest => MirrorResponse, "/remex.Import/Mirror" [];
    MIRROR_KEYS: MirrorKeysRequest => MirrorKeysResponse, "/remex.Import/Keys" [];

    HEALTH_CHECK: HealthCheckRequest => HealthCheckResponse, "/grpc.health.v1.Health/Check" [];
    HEALTH_WATCH: HealthCheckRequest => HealthCheckResponse, "/grpc.health.v1.Health/Watch" [];
}
