//! The front page of the help.

/// The output of `remex --help`, which fits on one screen. A test compares it with the commands.
pub(crate) const FRONT_PAGE: &str = "\
Remex, a highly available key/value store: server, command line, benchmark.

Usage: remex COMMAND [OPTIONS]
Run:
  serve      Run a node
  dev        Run a whole cluster on this machine
  as         Run a node with the command line and the API of another store
Data:
  get        Read a key
  put        Write a key
  del        Delete a key, or all keys under a prefix
  ls         List keys
  watch      Print the changes of keys, or run a command for each change
  txn        Write and read several keys at once, depending on conditions
  lock       Run a command while holding a lock
  elect      Become the leader of a group of processes, or follow its leaders
  touch      Set the time after which a key is deleted
  lease      Manage leases, which delete keys after a time
Cluster:
  status     Show the leader, the members, and how many more may fail
  health     Check whether nodes accept requests
  cluster    Manage members and leadership: list, add, remove, promote, transfer, recover
  settings   Show or change settings that are equal on all nodes
  snapshot   Save, verify and restore the whole store as a file
  import     Copy the data of etcd, from a snapshot or while etcd runs
  auth       Manage users, roles and tokens
  audit      Show who changed what, and when
  quota      Limit what a user or a prefix may use
  cert       Create, show and replace certificates for TLS
Other:
  bench      Measure the speed of a cluster
  version    Print the version

Options of the data and cluster commands:
  -e, --endpoint URL[,URL]   Node URLs [env: REMEX_ENDPOINTS] [default: http://127.0.0.1:7480]
  -o, --output FORMAT        table, json, ndjson or value (see COMMAND --help) [env: REMEX_OUTPUT]
      --token-file FILE      File with the token of a user [env: REMEX_TOKEN_FILE, or REMEX_TOKEN]
      --consistency LEVEL    Reads: linearizable, or stale (needs no leader) [default: linearizable]
      --timeout TIME         Time limit of the whole command, such as 30s [default: 5s per request]
      --retries N            How often to retry a request that is safe to repeat [default: 8]
      --cacert FILE          Use TLS, and trust the CAs in this file [env: REMEX_CACERT]
      --cert FILE --key FILE Client certificate and its key [env: REMEX_CERT, REMEX_KEY]
      --yes                  Do not ask for confirmation
Options of every command:
  -q, --quiet                Print fewer messages
  -v, --verbose              Print each request as a curl command on standard error
      --color WHEN           Color messages: auto, always or never [default: auto; obeys NO_COLOR]
  -h, --help (-V, --version) Print the help of a command, which has examples (the version)
Exit codes: 0 success, 2 wrong usage, 3 not found, 4 condition not met, 5 denied, 6 unavailable and
nothing written, 7 write may have been applied, 8 check failed, 9 refused to protect data, 1 other.
";

/// Returns the names of the commands.
pub(crate) fn commands() -> impl Iterator<Item = &'static str> {
    let entries = FRONT_PAGE.lines().filter_map(|line| line.strip_prefix("  "));
    entries
        .filter_map(|entry| entry.split_whitespace().next())
        .filter(|name| !name.starts_with('-'))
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
