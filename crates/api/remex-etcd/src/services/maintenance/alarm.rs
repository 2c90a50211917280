//! Alarms.
//!
//! A client or the quota raises a replicated alarm, which stays until a client clears it. A full disk is reported as
//! `NOSPACE` too, but it is not replicated, and ends when the disk has space again.

use std::collections::BTreeSet;

use remex_model::{Alarm, AlarmKind, Consistency, MaintenanceWrite, NodeId};

use crate::context::Context;
use crate::proto::{AlarmMember, AlarmRequest, AlarmResponse, alarm_action, alarm_type};
use crate::status::{Code, Status};

pub(crate) async fn alarm(
    context: &Context,
    request: AlarmRequest,
) -> Result<AlarmResponse, Status> {
    let kind = match request.alarm {
        alarm_type::NONE => None,
        alarm_type::NOSPACE => Some(AlarmKind::NoSpace),
        alarm_type::CORRUPT => Some(AlarmKind::Corrupt),
        other => return Err(Status::new(Code::InvalidArgument, format!("unknown alarm {other}"))),
    };
    let named = kind.map(|kind| Alarm { kind, member: NodeId(request.member_id) });
    let alarms: Vec<Alarm> = match (request.action, named) {
        (alarm_action::GET, _) => {
            context.catch_up(Consistency::Linearizable).await?;
            raised(context)
                .into_iter()
                .filter(|it| kind.is_none_or(|kind| it.kind == kind))
                .collect()
        }
        (alarm_action::ACTIVATE, Some(alarm)) => {
            context.call.maintain(MaintenanceWrite::Raise(alarm)).await?;
            vec![alarm]
        }
        (alarm_action::DEACTIVATE, Some(alarm)) => {
            let written = context.call.maintain(MaintenanceWrite::Clear(alarm)).await?;
            written.results.iter().map(|_| alarm).collect()
        }
        (alarm_action::ACTIVATE | alarm_action::DEACTIVATE, None) => Vec::new(),
        (other, _) => {
            return Err(Status::new(
                Code::InvalidArgument,
                format!("unknown alarm action {other}"),
            ));
        }
    };
    let alarms = alarms.into_iter().map(to_message).collect();
    Ok(AlarmResponse { header: context.current_header(), alarms })
}

/// Returns the alarms that this node knows, including those of full disks.
pub(crate) fn raised(context: &Context) -> BTreeSet<Alarm> {
    let mut alarms = context.admin().maintenance().alarms;
    let members = context.admin().cluster().members.into_iter();
    let full = members.filter(|member| member.disk.is_some_and(|disk| disk.full));
    alarms.extend(full.map(|member| Alarm { kind: AlarmKind::NoSpace, member: member.id }));
    alarms
}

fn to_message(alarm: Alarm) -> AlarmMember {
    let kind = match alarm.kind {
        AlarmKind::NoSpace => alarm_type::NOSPACE,
        AlarmKind::Corrupt => alarm_type::CORRUPT,
    };
    AlarmMember { member_id: alarm.member.get(), alarm: kind }
}

/// Returns an alarm in the text format of protobuf, as the status of etcd has it.
pub(super) fn to_text(Alarm { kind, member }: Alarm) -> String {
    match member.get() {
        0 => format!("alarm:{} ", kind.as_str()),
        member => format!("memberID:{member} alarm:{} ", kind.as_str()),
    }
}
