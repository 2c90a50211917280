//! Checks that the table of limits has the numbers of the code.
//!
//! Most limits are private constants, so the check reads their definitions as text. A row must have the default and the
//! maximum of each setting of the cluster that it names, and the value of each of its [`CONSTANTS`].

use super::{Finding, Tree};

const PAGE: &str = "docs/reference/limits.md";
const SETTINGS: &str = "crates/remex-model/src/settings/definitions.rs";

/// The start of a row, a folder or file below `crates`, and the constants or fields there that the row shows.
const CONSTANTS: &[(&str, &str, &[&str])] = &[
    ("data that one write", "remex-model/src/command", &["WORK_BYTES_MAX"]),
    ("keys in the ranges", "remex-model/src/command", &["LARGE_RANGE_KEYS_MAX"]),
    ("keys of a page", "remex-model/src/settings", &["list_keys_max"]),
    ("request headers", "remex-server/src", &["HEAD_BYTES_MAX"]),
    ("idempotency keys", "remex-state/src", &["request_keys_max"]),
    ("leases", "remex-model/src/kv", &["LEASES_MAX", "SESSIONS_MAX"]),
    ("users", "remex-model/src/auth", &["USERS_MAX", "ROLES_MAX", "TOKENS_MAX"]),
    ("roles per", "remex-model/src/auth", &["ROLES_PER_USER_MAX", "PERMISSIONS_PER_ROLE_MAX"]),
    ("user or role name", "remex-model/src/auth", &["NAME_BYTES_MAX"]),
    ("user or role name", "remex/src/requests", &["PASSWORD_BYTES_MIN", "PASSWORD_BYTES_MAX"]),
    ("lifetime", "remex-http/src/native", &["TOKEN_DAYS_MAX", "LOGIN_DAYS_MAX"]),
    ("logins", "remex-model/src/auth", &["LOGINS_PER_USER_MAX", "SLIDING_TOKENS_MAX"]),
    ("quotas", "remex-model/src/settings/quota.rs", &["QUOTAS_MAX", "PREFIXES_MAX"]),
    ("prefixes with settings", "remex-http/src/native/routes/settings.rs", &["PREFIXES_MAX"]),
    ("connections", "remex-server/src/config.rs", &["connections_max"]),
    ("watches", "remex-server/src/config.rs", &["streams_max"]),
    ("etcd watches", "remex-etcd/src", &["WATCHES_MAX"]),
    ("etcd watches", "remex-server/src", &["streams_max * SUBSTREAMS_PER_STREAM"]),
    ("requests of an HTTP/2", "remex-server/src", &["REQUESTS_MAX"]),
    ("memory for bodies", "remex-server/src/config.rs", &["memory_bytes_max"]),
    ("memory for bodies", "remex/src/config", &["pending_bytes_max"]),
    ("reserve", "remex-replica/src", &["RESERVE_BYTES"]),
];

/// Units in the table, with their size in bytes or milliseconds.
const UNITS: &[(&str, u64)] = &[
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
    ("hours", 3_600_000),
    ("days", 86_400_000),
];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let lines = tree.text(PAGE).unwrap_or_default().lines();
    let table = lines.skip_while(|line| !line.starts_with("|---")).skip(1);
    let rows: Vec<&str> = table.map_while(|line| line.strip_prefix("| ")).collect();
    let mut findings = Vec::new();
    let mut unchecked = rows.clone();
    let mut compare = |row: Option<&str>, name: &str, value: Option<u64>| {
        unchecked.retain(|other| Some(*other) != row);
        findings.extend(match (row, value) {
            (None, _) => Some(format!("{PAGE}: no row has the limit {name}")),
            (_, None) => Some(format!("{PAGE}: cannot find the value of {name} in the code")),
            (Some(row), Some(value)) => (!numbers(row).contains(&value))
                .then(|| format!("{PAGE}: {name} is {value}, but its row is: {row}")),
        });
    };
    for (start, folder, names) in CONSTANTS {
        let row = rows.iter().copied().find(|row| row.starts_with(start));
        let folder = format!("crates/{folder}");
        for name in *names {
            let files = || tree.files().filter(|(path, _)| path.starts_with(&folder));
            let value = |factor| files().find_map(|(_, text)| value_of(text, factor));
            compare(row, name, name.split(" * ").map(value).product());
        }
    }
    for (name, value) in settings(tree.text(SETTINGS).unwrap_or_default()) {
        compare(rows.iter().copied().find(|row| row.contains(&format!("`{name}`"))), name, value);
    }
    let unchecked = unchecked.iter().map(|row| format!("{PAGE}: add this row to CONSTANTS: {row}"));
    findings.into_iter().chain(unchecked).collect()
}

/// Returns the default and the maximum of each setting that is a limit, unless they are unlimited.
fn settings(file: &str) -> Vec<(&str, Option<u64>)> {
    let mut values = Vec::new();
    for definition in file.split("\n        name: \"").skip(1) {
        let field = |name: &str| Some(definition.split_once(name)?.1.split_once(',')?.0);
        let name = definition.split('"').next().unwrap_or_default();
        if field(" unit: ") == Some("Unit::Switch") {
            continue;
        }
        let limited = [field(" default: "), field("..=")].into_iter();
        for expression in limited.filter(|expression| *expression != Some("u64::MAX")) {
            values.push((name, expression.and_then(|expression| evaluate(file, expression))));
        }
    }
    values.dedup();
    values
}

/// Returns the value of `const NAME: TYPE = VALUE;` or `name: VALUE,`.
fn value_of(file: &str, name: &str) -> Option<u64> {
    let start = format!(" {name}: ");
    file.lines().find_map(|line| {
        let rest = line.split_once(&start)?.1.strip_suffix([';', ','])?;
        evaluate(file, rest.rsplit(" = ").next()?)
    })
}

/// Evaluates numbers and constants of the file, joined by `*`, `/` and `<<`, from left to right.
fn evaluate(file: &str, expression: &str) -> Option<u64> {
    let Some((left, right)) = expression.rsplit_once(' ') else {
        let is_constant = expression.starts_with(|first: char| first.is_ascii_uppercase());
        let number = expression.replace('_', "").parse().ok();
        return if is_constant { value_of(file, expression) } else { number };
    };
    let (left, operator) = left.rsplit_once(' ')?;
    let (left, right) = (evaluate(file, left)?, evaluate(file, right)?);
    match operator {
        "*" => left.checked_mul(right),
        "/" => left.checked_div(right),
        "<<" => left.checked_shl(right.try_into().ok()?),
        _ => None,
    }
}

/// Returns the numbers of a row. A number with a unit counts both with and without it.
fn numbers(row: &str) -> Vec<u64> {
    let row = row.replace([',', ';'], "");
    let words: Vec<&str> = row.split(' ').collect();
    let mut numbers = Vec::new();
    for (word, next) in words.iter().zip(&words[1..]) {
        let (whole, tenths) = word.split_once('.').unwrap_or((word, "0"));
        let Ok(tenths) = format!("{whole}{tenths}").parse::<u64>() else { continue };
        let unit = UNITS.iter().find(|(name, _)| name == next);
        numbers.push(tenths / 10);
        numbers.extend(unit.map(|(_, size)| tenths.saturating_mul(*size) / 10));
    }
    numbers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_limits_and_unknown_rows_are_found() {
        let real = Tree::read(&crate::commands::root()).unwrap();
        let findings = |old: &str, new: &str| {
            let page = real.text(PAGE).unwrap().replacen(old, new, 1);
            check(&Tree::of(&real.files().chain([(PAGE, &*page)]).collect::<Vec<_>>()))
        };
        assert_eq!(findings("", ""), Vec::<Finding>::new());
        for (old, new, expected) in [
            ("1.5 MiB", "1.6 MiB", "max-value-bytes is 1572864"),
            ("to 8 MiB", "to 9 MiB", "max-request-bytes is 8388608"),
            ("640 MiB", "640 KiB", "RESERVE_BYTES is 671088640"),
            ("`audit-age`", "", "no row has the limit audit-age"),
            ("| key |", "| other | 7 | fixed | 400 |\n| key |", "add this row"),
        ] {
            let findings = findings(old, new);
            assert!(findings.len() == 1 && findings[0].contains(expected), "{findings:?}");
        }
    }
}
