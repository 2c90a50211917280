//! Golden scripts: `scripts/<topic>/<name>` contains commands, and after `---` their output.
//! `REMEX_GOLDEN=1 cargo test --workspace scripts::` rewrites the output.
//!
//! Each line of a golden script is a log entry or a query:
//!
//! ```text
//! options [history=BYTES] [age=MS] [requests=N]    first line only
//! write [time=MS] [term=N] [request=KEY] [if KEY TEST,]... : WRITE; WRITE
//!     TEST:  exists | absent | REVISION
//!     WRITE: put KEY VALUE [LEASE] | del KEY | delrange START [END] | lease KEY LEASE
//!            | grant LEASE MS | renew LEASE | revoke LEASE | set SETTING VALUE [PREFIX] | unset SETTING [PREFIX]
//! txn [COMPARISON,]... : OPERATION; OPERATION : OPERATION; OPERATION
//!     COMPARISON: KEY FIELD RELATION OPERAND, for example `a version = 0`; `a*` is a prefix
//!     OPERATION:  WRITE | read PREFIX [LIMIT] | txn{ as above, with ! instead of : and & instead of ; }
//! leases                                           all leases with their remaining time and keys
//! entry                                            an entry without commands
//! pass to=MS                                       empty batches until the log time is MS
//! get KEY [at=R]      list PREFIX [limit=N] [after=KEY] [at=R] [desc] [keys] [count]
//! changes R [max=N]   status                       rows (of the engine, by table)
//! drop                                             drops the history of this node
//! freeze, ingest, finish, flush (all three), crash (and apply the log again), compact
//! ```

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use remex_engine::{Direction, Engine, MemoryEngine};
use remex_model::{
    ClusterVersion, Command, Comparison, Condition, DeleteStep, Field, Index, Key, KeyRange, List,
    Operation, OperationResult, Order, Outcome, Predicate, ReadOptions, Record, Relation,
    RequestKey, Revision, SessionRequest, Setting, Term, Transaction, TransactionResult, Value,
    Write, WriteResult,
};
use remex_state::{FrozenBuffer, Options, State};

use crate::batch_of;

#[test]
#[expect(clippy::disallowed_methods, reason = "the runner reads scripts and may write them")]
fn scripts_print_the_expected_output() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts");
    let rewrite = std::env::var_os("REMEX_GOLDEN").is_some();
    let mut scripts = 0;
    for topic in std::fs::read_dir(folder).unwrap() {
        for script in std::fs::read_dir(topic.unwrap().path()).unwrap() {
            let path = script.unwrap().path();
            let text = std::fs::read_to_string(&path).unwrap();
            let actual = run(&text);
            if rewrite {
                std::fs::write(&path, actual).unwrap();
            } else {
                assert_eq!(actual, text, "{}", path.display());
            }
            scripts += 1;
        }
    }
    assert!(scripts >= 7, "only {scripts} scripts were found");
}

/// Runs the commands of a golden script. Returns the script with the current output of its
/// commands.
fn run(text: &str) -> String {
    let mut runner = Runner::new(Options::default());
    let mut out = String::new();
    for block in text.split("\n\n") {
        let input = block.split("---\n").next().unwrap().trim_end();
        if !out.is_empty() {
            out.push('\n');
        }
        writeln!(out, "{input}").unwrap();
        if input.lines().all(|line| line.starts_with('#')) {
            continue;
        }
        out.push_str("---\n");
        for line in input.lines().filter(|line| !line.starts_with('#')) {
            let result = runner.line(line);
            if !result.is_empty() {
                writeln!(out, "{result}").unwrap();
            }
        }
    }
    out
}

struct Runner {
    options: Options,
    engine: Arc<MemoryEngine>,
    state: State<MemoryEngine>,
    frozen: Option<FrozenBuffer<MemoryEngine>>,
    log: Vec<(Term, Bytes)>,
    term: Term,
    /// The time of the last write.
    time_ms: u64,
}

/// A command line: words, and settings of the form `name=value`.
struct Line<'a> {
    words: Vec<&'a str>,
    settings: BTreeMap<&'a str, &'a str>,
}

impl<'a> Line<'a> {
    fn parse(line: &'a str) -> Self {
        let (settings, words) = line.split_whitespace().partition::<Vec<_>, _>(|w| w.contains('='));
        let settings = settings.into_iter().map(|it| it.split_once('=').unwrap()).collect();
        Self { words, settings }
    }

    fn number(&self, name: &str) -> Option<u64> {
        self.settings.get(name).map(|text| text.parse().unwrap())
    }

    fn has(&self, word: &str) -> bool {
        self.words.contains(&word)
    }
}

impl Runner {
    fn new(options: Options) -> Self {
        let engine = Arc::new(MemoryEngine::new());
        let state = State::open(Arc::clone(&engine), options, None).unwrap();
        Self { options, engine, state, frozen: None, log: Vec::new(), term: Term(1), time_ms: 0 }
    }

    fn line(&mut self, text: &str) -> String {
        let line = if text.starts_with("txn") { Line::parse("") } else { Line::parse(text) };
        let at = line.number("at").map(Revision);
        match text.split_whitespace().next().unwrap() {
            "options" => {
                let mut options = Options::default();
                let retention = &mut options.retention;
                retention.history_bytes_max = line.number("history").unwrap_or(u64::MAX);
                retention.history_age_ms = line.number("age").unwrap_or(u64::MAX);
                options.request_keys_max =
                    line.number("requests").map_or(8, |number| usize::try_from(number).unwrap());
                *self = Self::new(options);
                String::new()
            }
            "write" => self.write(text),
            "txn" => self.transaction(text.strip_prefix("txn").unwrap()),
            "leases" => lines(self.state.leases().map(|lease| {
                let keys = self.state.first_lease_keys(lease.lease, usize::MAX).unwrap();
                let keys: Vec<_> = keys.iter().map(|key| String::from_utf8_lossy(key)).collect();
                let (remaining_ms, ttl_ms) = (lease.remaining_ms, lease.ttl_ms);
                format!("{}: {remaining_ms} of {ttl_ms} ms, {}", lease.lease, keys.join(" "))
            })),
            "entry" => self.append(Bytes::new()),
            "pass" => {
                let to_ms = line.number("to").unwrap();
                let step_ms = self.options.retention.history_age_ms / 128;
                while self.time_ms < to_ms {
                    self.time_ms = to_ms.min(self.time_ms + step_ms);
                    self.append(batch_of(ClusterVersion::LEASES, self.time_ms, &[]));
                }
                String::new()
            }
            "get" => match self.state.get(&Key::from(line.words[1]), at) {
                Ok(found) => format!(
                    "{} @{}",
                    found.record.map_or("none".to_owned(), |record| show(&record)),
                    found.revision
                ),
                Err(error) => error.to_string(),
            },
            "list" => self.list(&line),
            "changes" => {
                let after = Revision(line.words[1].parse().unwrap());
                let max =
                    line.number("max").map_or(usize::MAX, |max| usize::try_from(max).unwrap());
                match self.state.changes_within(&[KeyRange::all()], after, max, false) {
                    Ok(page) => lines(page.changes.iter().map(|change| {
                        let deleted = if change.is_expired { "expired" } else { "deleted" };
                        let record = change.record.as_ref().map_or(deleted.to_owned(), show);
                        format!("@{} {} {record}", change.revision, text_of(&change.key))
                    })),
                    Err(error) => error.to_string(),
                }
            }
            "status" => format!(
                "applied {} durable {} revision {} oldest {}",
                self.state.applied(),
                self.state.durable(),
                self.state.revision(),
                self.state.oldest_revision()
            ),
            "rows" => self.rows(),
            "drop" => {
                self.state.drop_history();
                String::new()
            }
            step => self.flush(step),
        }
    }

    fn flush(&mut self, step: &str) -> String {
        match step {
            "freeze" => {
                let frozen = self.state.freeze();
                let result = if frozen.is_some() { "frozen" } else { "nothing to freeze" };
                self.frozen = frozen.or(self.frozen.take());
                result.to_owned()
            }
            "ingest" => {
                self.frozen.as_ref().unwrap().write().unwrap();
                String::new()
            }
            "finish" => {
                drop(self.state.finish_flush(self.frozen.take().unwrap()));
                String::new()
            }
            "flush" => {
                self.flush("freeze");
                self.flush("ingest");
                self.flush("finish")
            }
            "crash" => {
                let hash = self.state.hash();
                self.frozen = None;
                self.engine = Arc::new(self.engine.image());
                self.state = State::open(Arc::clone(&self.engine), self.options, None).unwrap();
                let opened = self.state.applied();
                for (term, payload) in &self.log[usize::try_from(opened.get()).unwrap()..] {
                    let index = self.state.applied().next();
                    self.state.apply(index, *term, payload.clone()).unwrap();
                }
                assert_eq!(self.state.hash(), hash);
                format!("opened at {opened}, applied up to {}", self.state.applied())
            }
            "compact" => {
                self.engine.compact().unwrap();
                String::new()
            }
            other => panic!("unknown command {other}"),
        }
    }

    fn write(&mut self, text: &str) -> String {
        let (head, writes) = text.split_once(':').unwrap();
        let (head, conditions) = head.split_once(" if ").unwrap_or((head, ""));
        let line = Line::parse(head);
        let request = line.settings.get("request");
        let mut command = Command {
            request_key: request.map(|key| parse_request_key(key)),
            ..Command::default()
        };
        for condition in conditions.split(',').filter(|condition| !condition.trim().is_empty()) {
            let words: Vec<&str> = condition.split_whitespace().collect();
            let test = match words[1] {
                "exists" => Predicate::Exists,
                "absent" => Predicate::Absent,
                revision => Predicate::Revision(Revision(revision.parse().unwrap())),
            };
            command.conditions.push(Condition { key: words[0].into(), test });
        }
        command.writes =
            writes.split(';').filter(|it| !it.trim().is_empty()).map(parse_write).collect();
        command.delete_step = line.number("through").map(|through| DeleteStep {
            range: KeyRange::prefix(line.settings["prefix"].to_owned()),
            through: Revision(through),
            is_last: line.has("last"),
        });
        self.time_ms = line.number("time").unwrap_or(0);
        self.term = line.number("term").map_or(self.term, Term);
        self.append(batch_of(ClusterVersion::LEASES, self.time_ms, &[command]))
    }

    fn transaction(&mut self, text: &str) -> String {
        let transaction = parse_transaction(text, [":", ";"]);
        let writes = vec![Write::Transaction(Box::new(transaction))];
        let command = Command { writes, ..Command::default() };
        self.append(batch_of(ClusterVersion::LEASES, self.time_ms, &[command]))
    }

    fn append(&mut self, payload: Bytes) -> String {
        self.log.push((self.term, payload.clone()));
        let index = Index(self.log.len() as u64);
        let applied = self.state.apply(index, self.term, payload).unwrap();
        lines(applied.receipts.into_iter().map(|(_, it)| show_outcome(&it.into_outcome())))
    }

    fn list(&self, line: &Line<'_>) -> String {
        let prefix = line.words.get(1).filter(|word| **word != "*").copied().unwrap_or_default();
        let at = line.number("at").map(Revision);
        let result = self.state.list(&List {
            range: KeyRange::prefix(prefix.to_owned()),
            after: line.settings.get("after").map(|key| Key::from(*key)),
            limit: line.number("limit").map_or(100, |limit| usize::try_from(limit).unwrap()),
            order: if line.has("desc") { Order::Descending } else { Order::Ascending },
            keys_only: line.has("keys"),
            count_max: if line.has("count") { 100 } else { 0 },
            options: ReadOptions { at, ..ReadOptions::default() },
        });
        match result {
            Ok(page) => {
                let items = page
                    .items
                    .iter()
                    .map(|item| format!("{} {}", text_of(&item.key), show(&item.record)));
                let count = page.count.map_or(String::new(), |count| format!(" of {count}"));
                let more = if page.more { " and more" } else { "" };
                let summary = format!("{} keys{count}{more} @{}", page.items.len(), page.revision);
                lines(items.chain([summary]))
            }
            Err(error) => error.to_string(),
        }
    }

    fn rows(&self) -> String {
        let names = [
            "meta", "current", "history", "changes", "requests", "leases", "leased", "sessions",
            "settings", "prefixes",
        ];
        let mut counts = [0; 10];
        for row in self.engine.scan(Bound::Unbounded, Bound::Unbounded, Direction::Forward) {
            let (key, _) = row.unwrap();
            counts[usize::from(key[0])] += usize::from(!crate::format::is_stamp(&key));
        }
        let counts: Vec<String> = (0..)
            .zip(names.iter().zip(counts))
            .filter(|(table, (_, count))| *table <= 4 || *count > 0)
            .map(|(_, (name, count))| format!("{name} {count}"))
            .collect();
        counts.join(", ")
    }
}

/// Parses an idempotency key, or `LEASE/NUMBER/FIRST` for a request of a session.
fn parse_request_key(text: &str) -> RequestKey {
    let numbers: Vec<u64> = text.split('/').filter_map(|number| number.parse().ok()).collect();
    match numbers[..] {
        [lease, number, first_open] => {
            RequestKey::Session(SessionRequest { lease, number, first_open })
        }
        _ => RequestKey::Text(Bytes::copy_from_slice(text.as_bytes())),
    }
}

fn parse_write(text: &str) -> Write {
    let words: Vec<&str> = text.split_whitespace().collect();
    let bytes = |word: &str| Bytes::copy_from_slice(word.as_bytes());
    match words[0] {
        "put" => Write::Put {
            key: words[1].into(),
            value: Value::raw(bytes(words[2])),
            lease: words.get(3).map_or(0, |lease| lease.parse().unwrap()),
        },
        "del" => Write::Delete { key: words[1].into() },
        "delrange" => {
            let end = words.get(2).map(|word| bytes(word));
            Write::DeleteRange { range: KeyRange { start: bytes(words[1]), end } }
        }
        "lease" => Write::SetLease { key: words[1].into(), lease: words[2].parse().unwrap() },
        "grant" => Write::GrantLease {
            lease: words[1].parse().unwrap(),
            ttl_ms: words[2].parse().unwrap(),
        },
        "set" => Write::Set {
            setting: Setting::from_name(words[1]).unwrap(),
            prefix: words.get(3).map_or(Bytes::new(), |prefix| bytes(prefix)),
            value: Some(words[2].parse().unwrap()),
        },
        "unset" => Write::Set {
            setting: Setting::from_name(words[1]).unwrap(),
            prefix: words.get(2).map_or(Bytes::new(), |prefix| bytes(prefix)),
            value: None,
        },
        "renew" => Write::RenewLease { lease: words[1].parse().unwrap() },
        "revoke" => Write::RevokeLease { lease: words[1].parse().unwrap() },
        other => panic!("unknown write {other}"),
    }
}

/// Parses `COMPARISONS : OPERATIONS : OPERATIONS`. `separators` are the characters between the parts and
/// between the operations.
fn parse_transaction(text: &str, [parts, operations]: [&str; 2]) -> Transaction {
    let parts: Vec<&str> = text.split(parts).collect();
    let branch = |position: usize| {
        let text = parts.get(position).copied().unwrap_or_default();
        let operations = text.split(operations).map(str::trim).filter(|text| !text.is_empty());
        operations.map(parse_operation).collect()
    };
    let comparisons = parts[0].split(',').filter(|text| !text.trim().is_empty());
    Transaction {
        comparisons: comparisons.map(parse_comparison).collect(),
        then: branch(1),
        otherwise: branch(2),
    }
}

fn parse_operation(text: &str) -> Operation {
    if let Some(inner) = text.strip_prefix("txn{") {
        let inner = parse_transaction(inner.strip_suffix('}').unwrap(), ["!", "&"]);
        return Operation::Write(Write::Transaction(Box::new(inner)));
    }
    match text.strip_prefix("read") {
        Some(arguments) => {
            let mut words = arguments.split_whitespace();
            let range = KeyRange::prefix(words.next().unwrap_or_default().to_owned());
            let limit = words.next().map(|limit| limit.parse().unwrap());
            let count_max = if limit.is_some() { 100 } else { 0 };
            Operation::Read(List {
                range,
                limit: limit.unwrap_or(10),
                count_max,
                ..List::default()
            })
        }
        None => Operation::Write(parse_write(text)),
    }
}

fn parse_comparison(text: &str) -> Comparison {
    let words: Vec<&str> = text.split_whitespace().collect();
    let range = match words[0].strip_suffix('*') {
        Some(prefix) => KeyRange::prefix(prefix.to_owned()),
        None => KeyRange::single(&words[0].into()),
    };
    let relation = match words[2] {
        "=" => Relation::Equal,
        "!=" => Relation::NotEqual,
        "<" => Relation::Less,
        ">" => Relation::Greater,
        other => panic!("unknown relation {other}"),
    };
    let number = || words[3].parse().unwrap();
    let field = match words[1] {
        "value" => Field::Value(words[3].to_owned().into()),
        "create" => Field::CreateRevision(number()),
        "mod" => Field::ModRevision(number()),
        "version" => Field::Version(number()),
        "lease" => Field::Lease(number()),
        pointer => Field::Json { pointer: pointer.to_owned(), operand: words[3].to_owned().into() },
    };
    Comparison { range, relation, field }
}

fn show_outcome(outcome: &Outcome) -> String {
    match outcome {
        Outcome::KeyReused { revision } => format!("key reused @{revision}"),
        Outcome::Failed { revision, failure } => format!("failed @{revision}: {failure:?}"),
        Outcome::Refused(refusal) => format!(
            "refused @{}: condition {} found {}",
            refusal.revision,
            refusal.condition,
            refusal.current.map_or("none".to_owned(), |current| current.to_string())
        ),
        Outcome::Written(written) => {
            let results: Vec<String> = written.results.iter().map(show_result).collect();
            let repeated = if written.repeated { " repeated" } else { "" };
            format!("@{}{repeated}: {}", written.revision, results.join("; "))
        }
    }
}

fn show_result(result: &WriteResult) -> String {
    let was = |previous: &Option<Record>| {
        previous.as_ref().map_or(String::new(), |record| format!(", was {}", show(record)))
    };
    match result {
        WriteResult::Put { create_revision, version, previous } => {
            format!("put created @{create_revision} version {version}{}", was(previous))
        }
        WriteResult::Deleted { count, previous } => format!("deleted {count}{}", was(previous)),
        WriteResult::Set => "set".to_owned(),
        WriteResult::Lease { lease, ttl_ms } => format!("lease {lease} for {ttl_ms} ms"),
        WriteResult::Transaction(TransactionResult { succeeded, results }) => {
            let results = results.iter().map(|result| match result {
                OperationResult::Write(result) => show_result(result),
                OperationResult::Read(None) => "read again".to_owned(),
                OperationResult::Read(Some(page)) => {
                    let items = page.items.iter().map(|item| {
                        let value = String::from_utf8_lossy(&item.record.value.bytes);
                        format!("{}={value}", text_of(&item.key))
                    });
                    let items = items.collect::<Vec<_>>().join(" ");
                    let count = page.count.map_or(String::new(), |count| format!(" of {count}"));
                    let more = if page.more { " and more" } else { "" };
                    format!("read @{} [{items}]{count}{more}", page.revision)
                }
            });
            let branch = if *succeeded { "then" } else { "else" };
            format!("{branch} {{{}}}", results.collect::<Vec<_>>().join("; "))
        }
    }
}

fn show(record: &Record) -> String {
    format!(
        "{} (created @{} modified @{} version {} lease {} time {})",
        String::from_utf8_lossy(&record.value.bytes),
        record.create_revision,
        record.mod_revision,
        record.version,
        record.lease,
        record.time_ms
    )
}

fn text_of(key: &Key) -> &str {
    key.as_text().unwrap()
}

fn lines(lines: impl Iterator<Item = String>) -> String {
    lines.collect::<Vec<_>>().join("\n")
}
