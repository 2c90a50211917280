//! The front page of the help.

/// The output of `remex --help`, which fits on one screen. A test compares it with the commands.
pub(crate) const FRONT_PAGE: &str = "\
Remex, a highly available key/value store: server, command line, benchmark.

Usage: remex COMMAND [OPTIONS]
Run:
  serve, dev         Run a node, or a whole cluster on this machine
  as                 Run a node with the options and the API of another store
Data:
  get, put, del      Read, write or delete a key
  cp, mv             Copy or rename a key or a prefix
  ls, tree, search   List keys, show them as a tree, or find a text in them
  edit, patch, incr  Edit a value, change a part of JSON, or add to a number
  watch, run         Follow changes, or pass values to a command as variables
  txn                Write and read several keys at once, with conditions
  lock, elect        Run a command while holding a lock, or elect a leader
  touch, lease       Set the time after which a key is deleted, or manage leases
  export, import     Copy keys to and from files, or from etcd and Consul
History:
  history, diff      Show who changed a key and when, or what has changed
  revert, forget     Undo changes, or erase earlier values such as a secret
  kube               Show what has changed in Kubernetes, and undo it
Cluster:
  status, top        Show the leader and the members, or watch the load
  console            Serve the web console here, with your certificate and token
  doctor, health     Find problems and their fixes, or check that nodes serve
  cluster            List, add and remove members, move the leader, or recover
  settings           Show or change settings that are equal on all nodes
  snapshot, backup   Save the store once or on a schedule; verify and restore it
  auth, quota        Manage users, roles and tokens, or limit a user or a prefix
  audit, cert        Show the audit log, or manage certificates for TLS
Other:
  context, config    Switch between clusters, or check a node's configuration
  bench, version     Measure the speed of a cluster, or print the version
  completions, man   Print a completion script, or write manual pages
Options of the data and cluster commands:
  -e, --endpoint URLS     Node URLs [env: REMEX_ENDPOINTS] [default: http://127.0.0.1:7480]
  -o, --output FORMAT     table, json, ndjson or value [env: REMEX_OUTPUT]
  --context NAME          Use saved nodes and credentials [env: REMEX_CONTEXT]
  --token-file FILE       Token of a user [env: REMEX_TOKEN_FILE or REMEX_TOKEN]
  --consistency LEVEL     Reads: linearizable (default), or stale, which needs no leader
  --timeout TIME          Time limit of the command [default: 5s per request]
  --retries N             Retries of a request, if they are safe [default: 8]
  --cacert FILE           Use TLS, and trust these CAs [env: REMEX_CACERT]
  --cert FILE --key FILE  Client certificate [env: REMEX_CERT, REMEX_KEY]
  --yes                   Do not ask for confirmation
Options of every command:
  -q, --quiet  -v, --verbose  Print less, or each request as a curl command
  --color WHEN                auto (default; obeys NO_COLOR), always or never
  -h, --help  -V, --version   Print the help with examples, or the version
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
