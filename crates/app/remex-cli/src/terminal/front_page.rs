//! The front page of the help.

/// The output of `remex --help`, which fits on one screen. A test compares it with the commands.
pub(crate) const FRONT_PAGE: &str = "\
Remex, a highly available key/value store: server, command line, benchmark.

Usage: remex COMMAND [OPTIONS]
Run:
  serve, dev         Run a node, or a whole cluster on this machine
  as                 Run a node with the command line and the API of another store
Data:
  get, put, del      Read, write or delete a key
  ls, tree, search   List keys, show them as a tree, or find a text in keys and values
  edit, patch, incr  Change a value in an editor, change a part of JSON, or add to a number
  watch, run         Follow the changes of keys, or pass values to a command as variables
  txn                Write and read several keys at once, depending on conditions
  lock, elect        Run a command while holding a lock, or elect a leader among processes
  touch, lease       Set the time after which a key is deleted, or manage leases
  export, import     Copy keys to and from a file or a directory, or from etcd and Consul
History:
  history, diff      Show who changed a key and when, or what has changed
  revert             Undo the changes of a key or a prefix
  forget             Erase the earlier values of a key, such as a leaked secret
Cluster:
  status, top        Show the leader, the members and how many more may fail, or watch the load
  doctor, health     Find problems and their fixes, or check whether nodes accept requests
  cluster            Manage members and leadership: list, add, remove, promote, transfer, recover
  settings           Show or change settings that are equal on all nodes
  snapshot, backup   Save the whole store as a file, or on a schedule; verify and restore it
  auth, quota        Manage users, roles and tokens, or limit what a user or a prefix may use
  audit, cert        Show the audit log, or create, show and replace certificates for TLS
Other:
  context, config    Switch between clusters, or check and show the configuration of a node
  bench              Measure the speed of a cluster
  completions, man   Print the completion script for bash, zsh or fish, or write manual pages
  version            Print the version

Options of the data and cluster commands:
  -e, --endpoint URL[,URL]   Node URLs [env: REMEX_ENDPOINTS] [default: http://127.0.0.1:7480]
      --context NAME         Use the nodes and credentials of this context [env: REMEX_CONTEXT]
  -o, --output FORMAT        table, json, ndjson or value (see COMMAND --help) [env: REMEX_OUTPUT]
      --token-file FILE      File with the token of a user [env: REMEX_TOKEN_FILE, or REMEX_TOKEN]
      --consistency LEVEL    Reads: linearizable, or stale (needs no leader) [default: linearizable]
      --timeout TIME         Time limit of the whole command, such as 30s [default: 5s per request]
      --retries N            How often to retry a request that is safe to repeat [default: 8]
      --cacert FILE          Use TLS, and trust the CAs in this file [env: REMEX_CACERT]
      --cert FILE --key FILE Client certificate and its key [env: REMEX_CERT, REMEX_KEY]
      --yes                  Do not ask for confirmation
Options of every command:
  -q, --quiet  -v, --verbose Print fewer messages, or print each request as a curl command
      --color WHEN           Use colors: auto, always or never [default: auto; obeys NO_COLOR]
  -h, --help (-V, --version) Print the help of a command, which has examples (the version)
Exit codes: 0 success, 2 wrong usage, 3 not found, 4 condition not met, 5 denied, 6 unavailable and
nothing written, 7 write may have been applied, 8 check failed, 9 refused to protect data, 1 other.
";

/// Returns the names of the commands.
pub(crate) fn commands() -> impl Iterator<Item = &'static str> {
    let entries = FRONT_PAGE.lines().filter_map(|line| line.strip_prefix("  "));
    entries
        .filter(|entry| entry.starts_with(char::is_alphabetic))
        .filter_map(|entry| entry.split("  ").next())
        .flat_map(|names| names.split(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn front_page_fits_on_one_screen() {
        assert!(FRONT_PAGE.lines().count() <= 50);
        assert!(FRONT_PAGE.lines().all(|line| line.chars().count() <= 100));
    }
}
