//! Checks and carries out the data requests of a node's clients.

use std::sync::Arc;

use bytes::Bytes;
use remex_model::auth::{Need, SettingNeed, Verb};
use remex_model::{
    ClusterSettings, Command, Context, Error, ErrorCode, ExtendedCommand, Get, GetResponse,
    HistoryPage, Key, KeyRange, LeasePage, Limits, List, ListResponse, LogTime, Outcome,
    ReadHistory, ReadLeases, RefusalCause, ResultFuture, Revision, SESSION_ID_MIN, Scan, Scanner,
    Service, SettingChange, SettingId, Settings, Watch, Watcher as WatcherPort, Write,
};

use crate::requests::bulk::may_be_bulk;
use crate::requests::cluster_settings::default_value;
use crate::requests::context::NodeContext;
use crate::requests::watcher::{Watcher, compacted};
use crate::unpoisoned::read;

/// Returns the setting and the prefix for which a write stores a value.
fn setting_value(write: &Write) -> Option<(SettingId, &Bytes)> {
    let Write::Set { setting, prefix, value: Some(_) } = write else { return None };
    Some((setting.id(), prefix))
}

impl NodeContext {
    /// Returns limits that allow a key which was stored before `max-key-chars` was lowered. Otherwise returns `error`.
    fn limits_for_stored_key(&self, key: &Key, error: Error) -> Result<Limits, Error> {
        if error.code == ErrorCode::KeyTooLong
            && key.chars() <= Limits::KEY_CHARS_CEILING
            && let Some(replica) = self.requests.ready_replica()
            && replica.check_running(read(&replica.state).get(key, None))?.record.is_some()
        {
            let limits = Limits::clone(&self.requests.limits.get());
            return Ok(Limits { key_chars_max: key.chars(), ..limits });
        }
        Err(error)
    }

    async fn open_watch(&self, context: &Context<'_>, watch: Watch) -> Result<Watcher, Error> {
        let requests = &self.requests;
        requests.check_open()?;
        if watch.ranges.is_empty() || watch.ranges.iter().any(|range| range.is_empty()) {
            return Err(Error::new(
                ErrorCode::BadRequest,
                "the range of the watch contains no keys",
            )
            .hint("the end of a range must be greater than its start"));
        }
        let replica = requests.wait_readable(context, None).await?;
        let need = Need::Ranges(Verb::Read, &watch.ranges);
        let identity = requests.admit(context, need).await?;
        let permit = requests.limits.quotas.open_watch(&identity, need);
        let permit = permit.map_err(|error| requests.limits.refusals.note(error))?;
        let (newest, end) = {
            let state = read(&replica.state);
            let ends = watch.ranges.iter().map(|range| state.history_end(range));
            (state.revision(), ends.max_by_key(|end| end.revision).unwrap_or_default())
        };
        let from = watch.from.unwrap_or(newest.next());
        let watcher = self.watch_ranges(watch.ranges, from).for_caller(context.caller, permit);
        if watcher.position() < end.revision {
            return Err(compacted(watcher.position(), &end));
        }
        self.check_position(watcher.position())?;
        Ok(watcher)
    }
}

impl Service for NodeContext {
    fn get<'a>(&'a self, context: &'a Context<'a>, get: Get) -> ResultFuture<'a, GetResponse> {
        let requests = &self.requests;
        self.count_read(context, get.key.as_bytes()).run(async move {
            requests.check_open()?;
            let need = Need::Key(Verb::Read, get.key.as_bytes());
            requests.admit(context, need).await?;
            if let Err(error) = requests.limits.get().admit_key(&get.key) {
                self.limits_for_stored_key(&get.key, error)?;
            }
            let replica = requests.wait_readable(context, get.options.min_revision).await?;
            let state = read(&replica.state);
            requests.clock.authorize(state.rules(), &context.caller, need)?;
            let found = state.get(&get.key, get.options.at);
            replica.check_running(found)
        })
    }

    fn list<'a>(&'a self, context: &'a Context<'a>, list: List) -> ResultFuture<'a, ListResponse> {
        let requests = &self.requests;
        self.count_read(context, &list.range.start).run(async move {
            requests.check_open()?;
            let need = Need::Range(Verb::Read, &list.range);
            requests.admit(context, need).await?;
            let replica = requests.wait_readable(context, list.options.min_revision).await?;
            let page = replica.list(context, list.clone()).await;
            replica.authorize_read(context, need).and(page)
        })
    }

    fn permitted<'a>(
        &'a self,
        context: &'a Context<'a>,
        verb: Verb,
        range: KeyRange,
    ) -> ResultFuture<'a, Vec<KeyRange>> {
        Box::pin(self.requests.permitted(context, verb, range))
    }

    fn scan<'a>(
        &'a self,
        context: &'a Context<'a>,
        scan: Scan,
    ) -> ResultFuture<'a, Box<dyn Scanner>> {
        self.count_read(context, &scan.range.start).run(self.requests.open_scan(context, scan))
    }

    fn history<'a>(
        &'a self,
        context: &'a Context<'a>,
        read: ReadHistory,
    ) -> ResultFuture<'a, HistoryPage> {
        self.count_read(context, &read.range.start).run(self.requests.history(context, read))
    }

    fn revision_at<'a>(
        &'a self,
        context: &'a Context<'a>,
        range: KeyRange,
        time_ms: u64,
    ) -> ResultFuture<'a, Revision> {
        Box::pin(self.requests.revision_at(context, range, time_ms))
    }

    fn forget<'a>(&'a self, context: &'a Context<'a>, key: Key) -> ResultFuture<'a, Revision> {
        Box::pin(self.requests.forget(context, key))
    }

    fn wait_for_capacity<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, ()> {
        self.measurements.traffic.follow_up().run(async move {
            self.requests.check_open()?;
            self.requests.wait_for_capacity(context).await
        })
    }

    fn record_refusal(&self, cause: RefusalCause, detail: &str) {
        self.requests.limits.refusals.record(cause, detail);
    }

    fn leases<'a>(
        &'a self,
        context: &'a Context<'a>,
        read: ReadLeases,
    ) -> ResultFuture<'a, LeasePage> {
        let requests = &self.requests;
        Box::pin(async move {
            requests.check_open()?;
            requests.admit(context, Need::User).await?;
            requests.wait_readable(context, None).await?.leases(context, &read)
        })
    }

    fn write<'a>(
        &'a self,
        context: &'a Context<'a>,
        mut command: Command,
    ) -> ResultFuture<'a, Outcome> {
        let requests = &self.requests;
        self.count_command(context, &command).run(async move {
            requests.check_open()?;
            // This check keeps forbidden commands out of the log. The check at apply time decides.
            let wants_previous = context.wants_previous;
            let need = Need::Command { command: &command, wants_previous };
            let identity = requests.admit(context, need).await?;
            let limits = requests.limits.get();
            if let Err(error) = limits.admit_command(&command) {
                let [Write::Delete { key }] = &command.writes[..] else { return Err(error) };
                self.limits_for_stored_key(key, error)?.admit_command(&command)?;
            }
            let values = command.writes.iter().filter_map(setting_value).collect();
            let _addition = requests.admit_prefixes(context, values).await?;
            if let Some(pause) = requests.limits.contested_keys.find_pause(&command.writes) {
                Box::pin(pause.wait(context.deadline)).await;
            }
            if let [Write::GrantLease { lease, .. }, ..] = command.writes[..] {
                requests.check_lease_share(&identity, lease)?;
            }
            // The boxes keep the future of a put small, which is copied several times.
            let _permit = match may_be_bulk(&command, &limits, &requests.limits.large_values) {
                true => Box::pin(requests.admit_bulk(context, &identity, &command)).await?,
                false => None,
            };
            match &mut command.writes[..] {
                [Write::Transaction(transaction)] if transaction.is_read_only() => {
                    let transaction = (**transaction).clone();
                    let replica = Box::pin(requests.wait_readable(context, None)).await?;
                    let outcome = Box::pin(replica.read_transaction(transaction)).await;
                    let need = Need::Command { command: &command, wants_previous };
                    replica.authorize_read(context, need).and(outcome)
                }
                [Write::DeleteRange { range }] => {
                    Box::pin(requests.delete_range(context, range.clone(), command.request_key))
                        .await
                }
                &mut [Write::RevokeLease { lease: lease @ ..SESSION_ID_MIN }] => {
                    Box::pin(requests.revoke_lease(context, &identity, lease, command)).await
                }
                [Write::Set { setting, prefix, value }] if prefix.is_empty() => {
                    // Without a stored value, each node would use its own option.
                    *value = value.or_else(|| default_value(*setting));
                    requests.commit(context, command).await
                }
                _ => requests.commit(context, command).await,
            }
        })
    }

    fn write_extended<'a>(
        &'a self,
        context: &'a Context<'a>,
        command: ExtendedCommand,
    ) -> ResultFuture<'a, Outcome> {
        if let Some(command) = command.to_released() {
            return self.write(context, command);
        }
        let requests = &self.requests;
        self.count_command(context, command.command()).run(async move {
            requests.check_open()?;
            if let Some(guard) = command.guard() {
                return Box::pin(requests.write_guarded(context, &command, guard)).await;
            }
            // This check keeps forbidden commands out of the log. The check at apply time decides.
            if command.is_privileged() {
                requests.admit(context, Need::Root).await?;
            }
            if command.as_update().is_some() {
                let need = Need::Command { command: command.command(), wants_previous: false };
                requests.admit(context, need).await?;
            }
            for SettingChange { setting, prefix, .. } in command.settings() {
                requests.admit(context, SettingNeed::of(*setting, prefix).need()).await?;
            }
            requests.limits.get().admit_extended(&command)?;
            let changes = command.settings().iter();
            let values =
                changes.filter_map(|it| it.value.map(|_| (it.setting, &it.prefix))).collect();
            let _addition = requests.admit_prefixes(context, values).await?;
            requests.commit(context, command).await
        })
    }

    fn watch<'a>(
        &'a self,
        context: &'a Context<'a>,
        watch: Watch,
    ) -> ResultFuture<'a, Box<dyn WatcherPort>> {
        Box::pin(async move {
            let watcher = self.open_watch(context, watch).await?;
            Ok(Box::new(watcher) as Box<dyn WatcherPort>)
        })
    }

    fn check_position(&self, position: Revision) -> Result<(), Error> {
        let Some(replica) = self.requests.ready_replica() else { return Ok(()) };
        let checked = read(&replica.state).check_position(position);
        checked.or_else(|error| replica.check_running(Err(error)))
    }

    fn settings<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, Arc<Settings>> {
        Box::pin(async move { Ok(self.cluster_settings(context).await?.released()) })
    }

    fn cluster_settings<'a>(
        &'a self,
        context: &'a Context<'a>,
    ) -> ResultFuture<'a, Arc<ClusterSettings>> {
        let requests = &self.requests;
        Box::pin(async move {
            requests.check_open()?;
            let replica = requests.wait_readable(context, None).await?;
            let settings = Arc::clone(read(&replica.state).settings());
            replica.authorize_read(context, Need::User)?;
            Ok(requests.visible_settings(context, &settings))
        })
    }

    fn log_time(&self) -> LogTime {
        self.requests.clock.now()
    }

    fn limits(&self) -> Arc<Limits> {
        self.requests.limits.get()
    }
}
