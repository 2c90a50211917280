//! Describes what a write would do to keys.

use std::time::Duration;

use remex_input::{size, time};
use remex_model::auth::describe_range;
use remex_model::{
    Consistency, Error, ErrorCode, Get, Key, KeyRange, List, Operation, ReadLeases, ReadOptions,
    Transaction, Value, Write,
};
use remex_ops::Call;

use super::words::{counted, quoted};
use crate::native::lease;
use crate::native::wire::DryRunBody;

/// The state of a key before a write.
enum Found {
    Absent,
    /// Has the size and the revision of the value as text.
    Present(String),
    /// The caller may write the key, but not read it.
    Hidden,
}

fn unless_denied<T>(read: Result<T, Error>) -> Result<Option<T>, Error> {
    match read {
        Err(error) if error.code == ErrorCode::Denied => Ok(None),
        read => read.map(Some),
    }
}

async fn find(call: &Call, key: &Key) -> Result<Found, Error> {
    // The check of the write has just brought this node up to date.
    let get =
        call.get(Get { key: key.clone(), options: ReadOptions::default() }, Consistency::Stale);
    let Some(found) = unless_denied(get.await)? else { return Ok(Found::Hidden) };
    Ok(found.record.map_or(Found::Absent, |it| {
        let size = size::format(it.value.bytes.len() as u64);
        Found::Present(format!("{size} of revision {}", it.mod_revision))
    }))
}

pub(super) async fn put(call: &Call, key: &Key, value: &Value) -> Result<String, Error> {
    let (name, size) = (quoted(key), size::format(value.bytes.len() as u64));
    Ok(match find(call, key).await? {
        Found::Absent => format!("create {name} with {size}"),
        Found::Present(old) => format!("replace {name} ({old}) with {size}"),
        Found::Hidden => format!("create or replace {name} with {size}"),
    })
}

pub(super) async fn delete(call: &Call, key: &Key) -> Result<DryRunBody, Error> {
    let name = quoted(key);
    let (deleted, action) = match find(call, key).await? {
        Found::Absent => (Some(0), format!("delete 0 keys, because {name} does not exist")),
        Found::Present(old) => (Some(1), format!("delete 1 key: {name} ({old})")),
        Found::Hidden => (None, format!("delete {name} if it exists")),
    };
    Ok(DryRunBody { deleted, ..action.into() })
}

pub(super) fn set_lease(key: &Key, id: u64, grant: &[Write]) -> String {
    let name = quoted(key);
    match grant {
        [Write::GrantLease { ttl_ms, .. }] => {
            format!("delete {name} after {}", time::format(Duration::from_millis(*ttl_ms)))
        }
        _ if id == 0 => format!("keep {name} without a time limit"),
        _ => format!("delete {name} when the lease {} ends", lease::text(id)),
    }
}

pub(super) async fn revoke(call: &Call, id: u64) -> Result<DryRunBody, Error> {
    let deleted = unless_denied(count_leased(call, id).await)?;
    let keys = deleted.map_or("its keys".to_owned(), |count| counted(count, "key"));
    let action = format!("end the lease {}, and delete {keys}", lease::text(id));
    Ok(DryRunBody { deleted, ..action.into() })
}

/// The deadline of the call limits the number of pages.
async fn count_leased(call: &Call, lease: u64) -> Result<u64, Error> {
    let (limit, mut count, mut after) = (call.service().limits().list_keys_max, 0, None);
    loop {
        let read = ReadLeases::One { lease, after, limit };
        let mut page = call.leases(read, Consistency::Linearizable).await?;
        let mut keys = page.leases.pop().map(|lease| lease.keys).unwrap_or_default();
        count += keys.len() as u64;
        after = keys.pop().filter(|_| page.more);
        if after.is_none() {
            return Ok(count);
        }
    }
}

/// Lists the operations in the branches that the node has selected.
pub(super) async fn transaction<'a>(
    call: &Call,
    transaction: &'a Transaction,
    branches: &[bool],
) -> Result<DryRunBody, Error> {
    let succeeded = branches.first() == Some(&true);
    let mut would = vec![match succeeded {
        true => "apply `then`, because all conditions hold".to_owned(),
        false => "apply `else`, because a condition does not hold".to_owned(),
    }];
    let mut branches = branches.iter();
    let mut select = |it: &'a Transaction| match branches.next() {
        Some(true) => it.then.iter().rev(),
        _ => it.otherwise.iter().rev(),
    };
    let mut remaining: Vec<&Operation> = select(transaction).collect();
    while let Some(operation) = remaining.pop() {
        match operation {
            Operation::Read(List { range, .. }) => {
                let keys = range.as_key().map_or_else(|| describe_range(range), |key| quoted(&key));
                would.push(format!("read {keys}"));
            }
            Operation::Write(write) => match write {
                Write::Put { key, .. } => would.push(format!("write {}", quoted(key))),
                Write::Delete { key } => would.push(format!("delete {}", quoted(key))),
                Write::DeleteRange { range } => would.push(delete_range(call, range).await?),
                Write::Transaction(inner) => remaining.extend(select(inner)),
                // A transaction of this API has no other writes.
                _ => {}
            },
        }
    }
    Ok(DryRunBody { succeeded: Some(succeeded), ..would.into() })
}

async fn delete_range(call: &Call, range: &KeyRange) -> Result<String, Error> {
    let list = List {
        range: range.clone(),
        limit: 1,
        keys_only: true,
        count_max: u64::MAX,
        ..List::default()
    };
    if *range == KeyRange::prefix(range.start.clone())
        && let Some(page) = unless_denied(call.list(list, Consistency::Stale).await)?
        && let Some(count) = page.count
    {
        let prefix = String::from_utf8_lossy(&range.start);
        return Ok(format!("delete {} under '{prefix}'", counted(count, "key")));
    }
    Ok(format!("delete {}", describe_range(range)))
}
