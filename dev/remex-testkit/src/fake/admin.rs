//! The `Admin` of the fake node, with three members. Membership changes take effect at once.

use std::io::{self, Cursor};

use remex_model::auth::Users;
use remex_model::backup::{BackupAdmin, Backups};
use remex_model::{
    Admin, ClusterId, ClusterView, Context, DiskUsage, EngineUsage, Error, ErrorCode, HealthCheck,
    Incarnation, Index, LogUsage, MemberAction, MemberRequest, MemberRole, MemberView, Metric,
    NodeId, NodeInfo, NodeRole, NodeStatus, QuorumView, ResultFuture, SnapshotSource, Term,
};

use super::Fake;

/// State of the fake cluster.
#[derive(Debug)]
pub struct Cluster {
    /// The role of the fake node.
    pub role: NodeRole,
    /// The leader that it knows.
    pub leader: Option<NodeId>,
    /// Its check of liveness, which also counts for readiness.
    pub check: HealthCheck,
    /// Error of the next membership change, transfer or snapshot.
    pub failure: Option<Error>,
    /// Content of a snapshot.
    pub snapshot: Vec<u8>,
    pub(super) backups: Backups,
    members: Vec<MemberView>,
    metrics: Vec<Metric>,
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            role: NodeRole::Follower,
            members: vec![
                member(1, MemberRole::Voter, Some(0)),
                member(2, MemberRole::Voter, Some(15)),
                member(3, MemberRole::Learner, None),
            ],
            failure: None,
            leader: Some(NodeId(2)),
            check: HealthCheck { name: "leader", ok: true, detail: "n2 leads".to_owned() },
            snapshot: b"RMXSNAP: all there is".to_vec(),
            metrics: vec![Metric::gauge("remex_term", "The node's term.", 7.0)],
            backups: Backups::default(),
        }
    }
}

fn member(id: u64, role: MemberRole, last_contact_ms: Option<u64>) -> MemberView {
    let disk = DiskUsage { used_bytes: 1 << 20, free_bytes: 9 << 30, full: false };
    MemberView {
        id: NodeId(id),
        name: format!("n{id}"),
        role,
        auto_promote: role == MemberRole::Learner,
        pending: false,
        leader: false,
        client_url: format!("http://127.0.0.1:{}", 7470 + 10 * id),
        peer_address: format!("127.0.0.1:{}", 7471 + 10 * id),
        version: Some("0.1.0".to_owned()),
        match_index: None,
        lag: None,
        last_contact_ms,
        disk: last_contact_ms.map(|_| disk),
    }
}

impl Cluster {
    fn fail(&mut self) -> Result<(), Error> {
        self.failure.take().map_or(Ok(()), Err)
    }

    fn position(&self, named: &str) -> Result<usize, Error> {
        let is_named = |member: &MemberView| member.name == named || member.id.to_string() == named;
        self.members.iter().position(is_named).ok_or_else(|| {
            Error::new(ErrorCode::MemberNotFound, format!("no member is called {named}"))
        })
    }

    fn change(&mut self, request: MemberRequest) -> Result<MemberView, Error> {
        self.fail()?;
        let (named, role) = match request.action {
            MemberAction::Add { peer_address, name, .. } => {
                let id = 1 + self.members.len() as u64;
                let mut added = member(id, MemberRole::Learner, None);
                added.peer_address = peer_address;
                added.name = name.unwrap_or(added.name);
                self.members.push(added.clone());
                return Ok(added);
            }
            MemberAction::Remove(named) => {
                let position = self.position(&named)?;
                return Ok(self.members.remove(position));
            }
            MemberAction::Promote(named) => (named, MemberRole::Voter),
            MemberAction::Demote(named) => (named, MemberRole::Learner),
        };
        let position = self.position(&named)?;
        self.members[position].role = role;
        self.members[position].auto_promote = false;
        Ok(self.members[position].clone())
    }
}

impl Admin for Fake {
    fn backups(&self) -> Option<&dyn BackupAdmin> {
        Some(self)
    }

    fn users(&self) -> Option<&dyn Users> {
        self.state().only_caller.map(|_| self as _)
    }

    fn leader(&self) -> Option<NodeId> {
        self.state().cluster.leader
    }

    fn node(&self) -> NodeInfo {
        NodeInfo {
            id: NodeId(1),
            name: "n1".to_owned(),
            incarnation: Incarnation(0xabc),
            cluster_id: Some(ClusterId(0xc1)),
            client_url: "http://127.0.0.1:7480".to_owned(),
            peer_address: "127.0.0.1:7481".to_owned(),
            version: "0.1.0",
            host_name: String::new(),
        }
    }

    fn status(&self) -> NodeStatus {
        let state = self.state_for_call();
        NodeStatus {
            role: state.cluster.role,
            term: Term(7),
            leader: state.cluster.leader,
            commit_index: Index(12),
            applied_index: Index(11),
            revision: state.store.revision,
            oldest_revision: state.store.oldest,
            uptime_ms: 61_000,
            pending: 0,
            log: LogUsage { first_index: Index(1), last_index: Index(12), disk_bytes: 67_108_864 },
            engine: EngineUsage { disk_bytes: 4_096, buffer_bytes: 512, durable_index: Index(3) },
            disk: DiskUsage { used_bytes: 67_112_960, free_bytes: 9 << 30, full: false },
        }
    }

    fn cluster(&self) -> ClusterView {
        let state = self.state_for_call();
        let mut members = state.cluster.members.clone();
        for member in &mut members {
            member.leader = state.cluster.leader == Some(member.id);
        }
        ClusterView {
            id: Some(ClusterId(0xc1)),
            term: Term(7),
            leader: state.cluster.leader,
            version: remex_model::ClusterVersion::FIRST,
            changing: false,
            quorum: QuorumView { voters: 2, reachable: 2, needed: 2 },
            members,
        }
    }

    fn readiness(&self) -> Vec<HealthCheck> {
        let disk = HealthCheck { name: "disk", ok: true, detail: "9 GiB free".to_owned() };
        vec![self.state_for_call().cluster.check.clone(), disk]
    }

    fn liveness(&self) -> Vec<HealthCheck> {
        vec![self.state_for_call().cluster.check.clone()]
    }

    fn metrics(&self) -> Vec<Metric> {
        self.state_for_call().cluster.metrics.clone()
    }

    fn change_members<'a>(
        &'a self,
        context: &'a Context<'a>,
        request: MemberRequest,
    ) -> ResultFuture<'a, MemberView> {
        Box::pin(async move {
            self.begin(context).await;
            self.state().cluster.change(request)
        })
    }

    fn transfer_leadership<'a>(
        &'a self,
        context: &'a Context<'a>,
        to: Option<String>,
    ) -> ResultFuture<'a, (NodeId, Term)> {
        Box::pin(async move {
            self.begin(context).await;
            let mut state = self.state();
            state.cluster.fail()?;
            let position = state.cluster.position(to.as_deref().unwrap_or("n1"))?;
            let leader = state.cluster.members[position].id;
            state.cluster.leader = Some(leader);
            Ok((leader, Term(8)))
        })
    }

    fn snapshot<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, SnapshotSource> {
        Box::pin(async move {
            self.begin(context).await;
            let mut state = self.state();
            state.cluster.fail()?;
            let bytes = state.cluster.snapshot.clone();
            let read: Box<dyn io::Read + Send> = Box::new(Cursor::new(bytes.clone()));
            Ok(SnapshotSource {
                cluster_id: ClusterId(0xc1),
                index: Index(11),
                revision: state.store.revision,
                bytes: bytes.len() as u64,
                sha256: [0xab; 32],
                read,
            })
        })
    }
}
