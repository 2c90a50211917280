//! The lines of `remex status` about the preferred leaders and the round trips. They are no columns of the table of members,
//! because scripts may read that.

use std::collections::BTreeMap;

use remex_client::Response;
use serde::Deserialize;

use crate::terminal::output;

#[derive(Default, Deserialize)]
struct Placement {
    members: Vec<PlacedMember>,
}

/// The fields that the released type [`remex_client::Member`] cannot get.
#[derive(Deserialize)]
struct PlacedMember {
    id: String,
    name: String,
    #[serde(default)]
    preferred_leader: bool,
    round_trips: Option<RoundTrips>,
}

#[derive(Deserialize)]
struct RoundTrips {
    majority_ms: Option<f64>,
    voters_ms: BTreeMap<String, f64>,
}

/// Returns the label and the text of each line. The labels are no longer than the others, so that those lines do not shift.
pub(super) fn fields(response: &Response) -> Vec<(&'static str, String)> {
    let Placement { mut members } = response.json().unwrap_or_default();
    for member in &mut members {
        member.name = output::on_a_line(&member.name, 80);
    }
    let mut fields = Vec::new();
    let preferred: Vec<&str> =
        members.iter().filter(|it| it.preferred_leader).map(|it| &*it.name).collect();
    if !preferred.is_empty() {
        fields.push(("prefers", preferred.join(", ")));
    }
    for member in &members {
        if let Some(trips) = &member.round_trips {
            fields.push((
                "network",
                format!("{}: round trip {}", member.name, describe(trips, &members)),
            ));
        }
    }
    fields
}

fn describe(trips: &RoundTrips, members: &[PlacedMember]) -> String {
    let mut parts =
        Vec::from_iter(trips.majority_ms.map(|ms| format!("{} to a majority", format_ms(ms))));
    for voter in members {
        if let Some(ms) = trips.voters_ms.get(&voter.id) {
            parts.push(format!("{} to {}", format_ms(*ms), voter.name));
        }
    }
    parts.join(", ")
}

fn format_ms(ms: f64) -> String {
    match ms {
        ..1.0 => format!("{ms:.2} ms"),
        1.0..10.0 => format!("{ms:.1} ms"),
        _ => format!("{ms:.0} ms"),
    }
}
