//! The members that may keep a certificate for another address, because they have joined before addresses were checked.

use std::collections::BTreeMap;
use std::fmt;

/// One direction of the connections with a member, which can use another certificate and another address in each.
// Exhaustive: only the crate `remex` uses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Link {
    /// The node id of the member.
    pub id: u64,
    /// The random number of its data directory.
    pub incarnation: u64,
    /// Whether the member opens these connections.
    pub is_incoming: bool,
}

/// A certificate for another address. Neither text has control characters.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Mismatch {
    /// The common name, which a renewal keeps.
    pub(crate) owner: String,
    pub(crate) reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    Unchecked,
    Differs(Mismatch),
    /// The certificate has matched once. The entry stays, so that no other member can grant the exemption again.
    Ended,
}

/// The text form has one line for each link: `ID INCARNATION in|out unchecked|ended|differs OWNER<tab>REASON`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exemptions(BTreeMap<Link, State>);

impl Exemptions {
    /// Exempts a link, unless it is known. Returns whether that is a change.
    pub fn grant(&mut self, link: Link) -> bool {
        let is_new = !self.0.contains_key(&link);
        self.0.entry(link).or_insert(State::Unchecked);
        is_new
    }

    /// Forgets the other links.
    pub fn retain(&mut self, keeps: impl Fn(Link) -> bool) {
        self.0.retain(|link, _| keeps(*link));
    }

    /// Returns the links that are exempt now.
    pub fn links(&self) -> impl Iterator<Item = Link> {
        self.0.iter().filter(|(_, state)| **state != State::Ended).map(|(link, _)| *link)
    }

    /// Returns the links that have needed their exemption, with the reason.
    pub fn in_use(&self) -> impl Iterator<Item = (Link, &str)> {
        self.0.iter().filter_map(|(link, state)| match state {
            State::Differs(mismatch) => Some((*link, mismatch.reason.as_str())),
            State::Unchecked | State::Ended => None,
        })
    }

    /// Returns whether a link may use this certificate. The ids of a member are no secret, so the first use binds the exemption
    /// to the owner of the certificate.
    pub fn allow(&self, link: Link, mismatch: &Mismatch) -> bool {
        match self.0.get(&link) {
            Some(State::Unchecked) => true,
            Some(State::Differs(known)) => known.owner == mismatch.owner,
            Some(State::Ended) | None => false,
        }
    }

    /// Notes the result of a check, if the link is exempt. Returns whether that is a change.
    pub fn record(&mut self, link: Link, mismatch: Option<Mismatch>) -> bool {
        let Some(state) = self.0.get_mut(&link) else { return false };
        let new = mismatch.map_or(State::Ended, State::Differs);
        if *state == State::Ended || *state == new {
            return false;
        }
        *state = new;
        true
    }

    /// Reads the text form. A damaged line exempts no member.
    pub fn parse(text: &str) -> Self {
        Self(text.lines().filter_map(parse_line).collect())
    }
}

fn parse_line(line: &str) -> Option<(Link, State)> {
    let mut fields = line.splitn(4, ' ');
    let id = u64::from_str_radix(fields.next()?, 16).ok()?;
    let incarnation = u64::from_str_radix(fields.next()?, 16).ok()?;
    let is_incoming = match fields.next()? {
        "in" => true,
        "out" => false,
        _ => return None,
    };
    let state = match fields.next()? {
        "unchecked" => State::Unchecked,
        "ended" => State::Ended,
        other => {
            let (owner, reason) = other.strip_prefix("differs ")?.split_once('\t')?;
            State::Differs(Mismatch { owner: owner.to_owned(), reason: reason.to_owned() })
        }
    };
    Some((Link { id, incarnation, is_incoming }, state))
}

impl fmt::Display for Exemptions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (link, state) in &self.0 {
            let direction = if link.is_incoming { "in" } else { "out" };
            write!(formatter, "{:x} {:x} {direction} ", link.id, link.incarnation)?;
            match state {
                State::Unchecked => writeln!(formatter, "unchecked")?,
                State::Differs(it) => writeln!(formatter, "differs {}\t{}", it.owner, it.reason)?,
                State::Ended => writeln!(formatter, "ended")?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exemption_ends_permanently_with_the_first_match() {
        let text = "a b out unchecked\na b in differs n1\tsome reason\nc d in ended\n";
        let mut exemptions = Exemptions::parse(text);
        assert_eq!(exemptions.to_string(), text);
        let link = Link { id: 10, incarnation: 11, is_incoming: true };
        let of = |owner: &str| Mismatch { owner: owner.to_owned(), reason: String::new() };
        assert!(exemptions.allow(link, &of("n1")));
        assert!(!exemptions.allow(link, &of("client")));
        assert!(exemptions.record(link, None));
        assert!(!exemptions.grant(link));
        assert!(!exemptions.record(link, Some(of("n1"))));
        assert!(!exemptions.allow(link, &of("n1")));
        assert!(exemptions.links().eq([Link { is_incoming: false, ..link }]));
    }
}
