//! Reads members from the paths and bodies of requests.
#![warn(clippy::wildcard_enum_match_arm, clippy::indexing_slicing)]

use remex_input::hint::for_http;
use remex_model::{ClusterView, Error, ErrorCode, MemberAction, MemberRole, MemberView};

use super::wire::AddMemberBody;
use crate::parse::{PlusSign, decode, peer_address};

pub(crate) const ADD_HINT: &str =
    r#"the body is {"peer_url":"10.0.0.4:7481"}; "name" and "role":"learner" are optional"#;

/// Returns the name or id of the member in a segment of a path.
pub(crate) fn named(segment: &str) -> Result<String, Error> {
    let name = decode(segment, PlusSign::Literal)?;
    match std::str::from_utf8(&name) {
        Ok(name) if !name.is_empty() => Ok(name.to_owned()),
        _ => Err(Error::new(ErrorCode::BadRequest, "the path does not name a member")
            .hint(for_http("add a name or an id, as in /v1/cluster/members/n2"))),
    }
}

/// Returns the member with this id or name. An id takes precedence over a name.
pub(crate) fn find(view: ClusterView, named: &str) -> Result<MemberView, Error> {
    let mut members = view.members;
    let has_id = |member: &MemberView| named.eq_ignore_ascii_case(&member.id.to_string());
    let by_id = members.iter().position(has_id);
    match by_id.or_else(|| members.iter().position(|member| member.name == named)) {
        Some(position) => Ok(members.swap_remove(position)),
        None => {
            let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
            let detail = format!("the cluster has no member `{named}`");
            Err(Error::new(ErrorCode::MemberNotFound, detail)
                .hint(format!("the members are {}", names.join(", "))))
        }
    }
}

/// Converts the body of a request that adds a member.
///
/// # Errors
/// Returns an error if the address, the name or the role is invalid.
pub(crate) fn add(body: AddMemberBody) -> Result<MemberAction, Error> {
    let role = match body.role.as_deref() {
        None | Some("voter") => MemberRole::Voter,
        Some("learner") => MemberRole::Learner,
        Some(other) => {
            let detail = format!("`role` is `{other}`; it must be `voter` or `learner`");
            return Err(Error::new(ErrorCode::BadRequest, detail).hint(for_http(ADD_HINT)));
        }
    };
    if body.name.as_deref() == Some("") {
        let detail = "`name` is empty; omit it to accept the name of the node";
        return Err(Error::new(ErrorCode::BadRequest, detail).hint(for_http(ADD_HINT)));
    }
    let peer_address =
        peer_address("peer_url", &body.peer_url).map_err(|error| error.hint(for_http(ADD_HINT)))?;
    Ok(MemberAction::Add { peer_address, name: body.name, role, allow_pending: false })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_returns_decoded_path_segment() {
        assert_eq!(named("n2").unwrap(), "n2");
        assert_eq!(named("a%2Fb").unwrap(), "a/b");
        for path in ["", "%FF", "%2"] {
            assert_eq!(named(path).unwrap_err().code, ErrorCode::BadRequest, "{path}");
        }
    }

    #[test]
    fn new_member_is_voter_by_default() {
        let body = |role: Option<&str>| AddMemberBody {
            name: Some("n4".to_owned()),
            peer_url: "n4:1".to_owned(),
            role: role.map(str::to_owned),
        };
        let action = |role| MemberAction::Add {
            peer_address: "n4:1".to_owned(),
            name: Some("n4".to_owned()),
            role,
            allow_pending: false,
        };
        assert_eq!(add(body(None)).unwrap(), action(MemberRole::Voter));
        assert_eq!(add(body(Some("learner"))).unwrap(), action(MemberRole::Learner));
        assert!(add(body(Some("boss"))).unwrap_err().detail.contains("boss"));
        assert!(add(AddMemberBody { name: Some(String::new()), ..body(None) }).is_err());
    }
}
