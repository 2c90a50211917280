//! [`Name`]: the name of a user, a role or a quota.

use std::fmt;

use crate::{ClusterVersion, Error, ErrorCode};

/// Enough for a host name or an email address.
const BYTES_MAX: usize = 255;
const PLAIN_BYTES_MAX: usize = 64;

/// The name of a user or a role. It is padded with zeros, so that a copy needs no allocation.
///
/// A name can contain spaces, slashes and quotes, so it must be encoded for a URL, a path or a shell.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name([u8; BYTES_MAX]);

impl Name {
    /// The role that allows everything, and the user that gets this role first.
    pub const ROOT: Self = Self::pad(b"root");

    /// Creates a name of 1 to 255 bytes without control characters.
    ///
    /// # Errors
    /// The error describes valid names.
    pub fn new(text: &str) -> Result<Self, Error> {
        let defect = if text.is_empty() {
            "is empty".to_owned()
        } else if text.len() > BYTES_MAX {
            format!("has {} bytes, and the limit is {BYTES_MAX}", text.len())
        } else if let Some(control) = text.chars().find(|it| it.is_control()) {
            format!("has the control character {}", control.escape_default())
        } else {
            return Ok(Self::pad(text.as_bytes()));
        };
        // The error omits the text, because users of etcd type NAME:PASSWORD.
        Err(Error::new(ErrorCode::BadRequest, format!("the name {defect}"))
            .hint(format!("use 1 to {BYTES_MAX} bytes of text without control characters")))
    }

    const fn pad(text: &[u8]) -> Self {
        let mut bytes = [0; BYTES_MAX];
        bytes.split_at_mut(text.len()).0.copy_from_slice(text);
        Self(bytes)
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        let length = self.0.partition_point(|byte| *byte != 0);
        str::from_utf8(&self.0[..length]).expect("a name was created from text without zeros")
    }

    /// Returns whether the name needs no quotes and no encoding. Releases before 0.5 know only such names.
    #[doc(hidden)]
    pub fn is_plain(&self) -> bool {
        let text = self.as_str();
        text.len() <= PLAIN_BYTES_MAX
            && text.starts_with(|first: char| first.is_ascii_alphanumeric())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._@-".contains(&byte))
    }

    /// Returns the first version whose nodes can decode this name.
    pub(crate) fn since(&self) -> ClusterVersion {
        if self.is_plain() { ClusterVersion::LEASES } else { ClusterVersion::WIDE_ACCOUNTS }
    }

    /// Returns the name for a sentence of the audit log, where `ada, role root` must not look like a user and a role.
    pub(super) fn quoted(&self) -> String {
        if self.is_plain() {
            self.to_string()
        } else {
            format!("`{}`", self.as_str().replace('`', "``"))
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), formatter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::AuditRecord;
    use crate::auth::{RuleChange, TokenHash};
    use crate::quota::{Quota, Scope};
    use crate::{AdminWrite, Caller, Op, Origin, Proposal};

    #[test]
    fn name_is_any_short_text_without_control_characters() {
        for text in
            ["system:node:a", " Jane Doe ", "..", "_a", "Jürgen", &"a".repeat(65), &"語".repeat(85)]
        {
            let name = Name::new(text).unwrap();
            assert_eq!(name.as_str(), text);
            assert!(!name.is_plain(), "{text}");
        }
        for text in ["", "root\0", "ada:secret\n", "\u{9b}", &"a".repeat(256)] {
            assert!(!Name::new(text).unwrap_err().detail.contains("secret"));
        }
    }

    fn proposals_with(name: Name) -> Vec<Proposal> {
        let root = Name::ROOT;
        let changes = [
            RuleChange::AddUser { user: name, password: None, roles: [].into() },
            RuleChange::AddUser { user: root, password: None, roles: [name].into() },
            RuleChange::RemoveUser(name),
            RuleChange::SetPassword { user: name, password: None },
            RuleChange::SetRole { user: name, role: root, is_granted: true },
            RuleChange::SetRole { user: root, role: name, is_granted: false },
            RuleChange::AddRole(name),
            RuleChange::RemoveRole(name),
            RuleChange::SetPermissions { role: name, permissions: Vec::new(), is_granted: true },
            RuleChange::AddToken {
                user: name,
                hash: TokenHash::of(b""),
                ttl_ms: 1,
                is_login: true,
            },
        ];
        let writes = [
            AdminWrite::SetQuota(Quota { name: root, scope: Scope::User(name), limits: [None; 5] }),
            AdminWrite::Audit(AuditRecord::of(None, Some(name))),
        ];
        let caller = Caller::Certificate(name);
        let origin =
            Origin { caller, address: None, request_id: String::new(), wants_previous: false };
        let mut all = vec![Proposal { origin: Some(origin.into()), ..Op::NOTHING.into() }];
        all.extend(changes.map(|it| Proposal::new(Op::Auth(it.into()), None)));
        all.extend(writes.map(|it| Proposal::new(Op::Admin(it.into()), None)));
        all
    }

    #[test]
    fn every_name_in_a_proposal_counts_for_its_cluster_version() {
        for (text, version) in [("a.b_c@d-e", 3), ("team:a", 8)] {
            for proposal in proposals_with(Name::new(text).unwrap()) {
                assert_eq!(proposal.since().0, version, "{proposal:?}");
            }
        }
    }
}
