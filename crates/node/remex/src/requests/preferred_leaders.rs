//! Checks a new value of the setting `preferred-leaders`. If the members change later, `remex doctor` reports it.

use remex_command::Op;
use remex_input::shell::quoted;
use remex_model::{Context, Error, ErrorCode, PreferredLeaders, SettingId};

use crate::peers::cluster::Cluster;
use crate::requests::handler::RequestHandler;

impl RequestHandler {
    /// Refuses a preferred leader that could not lead, because a typo would otherwise only show in a failure.
    pub(super) async fn check_preferred_leaders(
        &self,
        context: &Context<'_>,
        op: &Op,
    ) -> Result<(), Error> {
        let Op::Settings(changes) = op.regular() else { return Ok(()) };
        for change in changes {
            if change.setting != SettingId::PREFERRED_LEADERS || !change.has_text() {
                continue;
            }
            // The member may just have been added through another node.
            let replica = self.wait_linearizable(context).await?;
            for entry in PreferredLeaders::from_stored(&change.text).entries() {
                check_entry(&replica.cluster, entry)?;
            }
        }
        Ok(())
    }
}

fn check_entry(cluster: &Cluster, entry: &str) -> Result<(), Error> {
    let membership = cluster.membership();
    let found = membership
        .members()
        .find(|(member, _)| PreferredLeaders::matches(entry, member.id, &cluster.name(member.id)));
    let Some((member, role)) = found else {
        let mut voters: Vec<String> = membership.voters().map(|id| cluster.name(id)).collect();
        voters.sort();
        let detail = format!("the cluster has no member `{entry}`");
        let hint = format!("name some of these voters, separated by commas: {}", voters.join(","));
        return Err(Error::new(ErrorCode::BadRequest, detail).hint(hint));
    };
    // A new voter is a learner until it has caught up.
    if role.is_voter() || member.promote {
        return Ok(());
    }
    let detail = format!("{entry} is a learner, so it cannot become the leader");
    let hint = format!("promote this member first: remex cluster promote {}", quoted(entry));
    Err(Error::new(ErrorCode::BadRequest, detail).hint(hint))
}
