//! The hints of the command line for errors from a server.
//!
//! A user of the command line cannot follow a hint that names a request, a header or a field. The server marks such a hint,
//! and the [`TerminalHint`] for the code of the error replaces it.

use super::{shell, target};

remex_input::listed_enum! {
    /// What a user of the command line can do about an error of a server.
    pub(crate) enum TerminalHint {
        CheckCluster,
        CheckWrite,
        DeleteInSteps,
        FindVoters,
        ListKeys,
        ListMembers,
        LogIn,
        ReadCurrentValue,
        ReadHelp,
        SendFewerRequests,
        UseEarlierRevision,
        UsePrintableKey,
    }
    #[cfg(test)] ALL
}

impl TerminalHint {
    pub(crate) fn of_code(code: &str) -> Self {
        match code {
            "unauthenticated" => Self::LogIn,
            "key_not_found" => Self::ListKeys,
            "future_revision" => Self::UseEarlierRevision,
            "compacted" => Self::ReadCurrentValue,
            "invalid_key" => Self::UsePrintableKey,
            "member_not_found" | "member_exists" | "change_in_progress" => Self::ListMembers,
            "would_lose_quorum" => Self::FindVoters,
            "request_too_large" => Self::DeleteInSteps,
            "overloaded" => Self::SendFewerRequests,
            "timeout" | "no_leader" | "not_ready" | "draining" | "internal" => Self::CheckCluster,
            _ => Self::ReadHelp,
        }
    }

    /// Returns the text. Its command goes to the node at `endpoint`, which has sent the error.
    pub(crate) fn render(self, endpoint: &str) -> String {
        let options = match target::context() {
            // The name of a context is added when the hint is printed.
            Some(_) => String::new(),
            None => shell::endpoint_option(endpoint) + target::tls_arguments(),
        };
        let run = |what: &str, command: &str| format!("{what}: remex {command}{options}");
        match self {
            Self::CheckCluster => run("check the cluster", "status"),
            Self::CheckWrite => {
                "the write may have been applied: read the key before you repeat it".to_owned()
            }
            Self::DeleteInSteps => {
                run("split the request; to delete any amount of data in steps", "del --prefix P")
            }
            Self::FindVoters => run("find the voters that cannot take writes", "status"),
            Self::ListKeys => run("list the keys", "ls"),
            Self::ListMembers => run("list the members", "cluster members"),
            Self::LogIn => {
                run("use --token-file FILE or REMEX_TOKEN; to get a token", "auth login USER")
            }
            Self::ReadCurrentValue => "read the current value: omit --rev and --at".to_owned(),
            Self::ReadHelp => "repeat the command with --help to see its options".to_owned(),
            Self::SendFewerRequests => "retry later, or send fewer requests at a time".to_owned(),
            Self::UseEarlierRevision => "use an earlier revision".to_owned(),
            Self::UsePrintableKey => "use only printable characters in the key".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_of_hint_goes_to_the_same_node() {
        let hint = |endpoint| TerminalHint::of_code("key_not_found").render(endpoint);
        assert_eq!(hint("http://127.0.0.1:7480"), "list the keys: remex ls");
        assert_eq!(hint("http://h:1"), "list the keys: remex ls -e http://h:1");
    }
}
