//! The parts of a range that the permissions of a caller cover.

use super::{Need, Rules, Verb};
use crate::{Caller, Error, KeyRange};

impl Rules {
    /// Returns the parts of a range to which a caller has access at this time. They are in ascending order, and do not touch.
    ///
    /// # Errors
    /// Returns the error of [`Rules::authorize`] for the whole range if the caller has access to no part.
    pub fn permitted(
        &self,
        caller: &Caller,
        now_ms: u64,
        verb: Verb,
        range: &KeyRange,
    ) -> Result<Vec<KeyRange>, Error> {
        let Err(denial) = self.authorize(caller, now_ms, Need::Range(verb, range)) else {
            return Ok(vec![range.clone()]);
        };
        let user = self.identify(caller, now_ms).user.and_then(|name| self.users.get(&name));
        let mut parts: Vec<KeyRange> = (user.into_iter().flat_map(|user| self.permissions(user)))
            .filter(|(_, permission)| permission.verb.includes(verb))
            .map(|(_, permission)| permission.range.intersection(range))
            .filter(|part| !part.is_empty())
            .collect();
        parts.sort_by(|a, b| a.start.cmp(&b.start));
        parts.dedup_by(|next, part| {
            let touches = part.end.as_ref().is_none_or(|end| next.start <= *end);
            if touches {
                part.end = part.end.take().zip(next.end.take()).map(|(a, b)| a.max(b));
            }
            touches
        });
        if parts.is_empty() { Err(denial) } else { Ok(parts) }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::ErrorCode;
    use crate::auth::{Name, Permission, User};

    #[test]
    fn permitted_merges_and_clips_the_permissions_for_a_verb() {
        let name = Name::new("ann").unwrap();
        let prefix = |start: &'static str| KeyRange::prefix(start);
        let granted = [(Verb::Read, "d/x/"), (Verb::Write, "c/"), (Verb::Admin, "d/")];
        let granted = granted.into_iter().chain([(Verb::Read, "b"), (Verb::Read, "a")]);
        let granted = granted.map(|(verb, start)| Permission { verb, range: prefix(start) });
        let mut rules = Rules { is_enabled: true, ..Rules::default() };
        rules.roles.insert(name, Arc::new(granted.collect()));
        rules.users.insert(name, Arc::new(User { id: 1, roles: [name].into(), password: None }));
        let parts = |caller, start| {
            rules.permitted(&caller, 0, Verb::Read, &prefix(start)).map_err(|error| error.code)
        };
        let (ann, merged) =
            (Caller::Certificate(name), KeyRange { start: "a".into(), end: Some("c".into()) });
        assert_eq!(parts(ann, ""), Ok(vec![merged, prefix("d/")]));
        assert_eq!(parts(ann, "d"), Ok(vec![prefix("d/")]));
        assert_eq!(parts(ann, "a/b"), Ok(vec![prefix("a/b")]));
        assert_eq!(parts(ann, "c"), Err(ErrorCode::Denied));
        assert_eq!(parts(Caller::Anonymous, ""), Err(ErrorCode::Unauthenticated));
    }
}
