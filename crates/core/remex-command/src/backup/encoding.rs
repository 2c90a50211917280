//! The encoding of [`Backups`] and [`BackupWrite`]. `[…]` is optional, and starts with a `u8` that is 1 if it is present.
//!
//! ```text
//! state     u64 cluster, schedule, u8 is paused, u64 since, u64 last id, u32 jobs, each: job; [last ended job], [last success]
//! schedule  u8 0 none | u8 1, basics | from cluster version 7 on: u8 2, basics, calendar
//! basics    bytes destination, u64 interval in ms, u64 keep
//! calendar  [u32 second of the day, i32 offset in seconds], u64 days to keep, u64 weeks to keep
//! job       u64 id, u64 request, bytes destination, bytes member, u64 term, u64 start, [u64 time, end]
//! end       [bytes name, u64 cluster, u64 job, u64 time, u64 revision, u64 bytes], [bytes error]
//! write     u64 cluster, u8 position of the variant of `BackupChange`, its fields
//! ```

use super::{
    BackupChange, BackupFile, BackupWrite, Backups, Destination, Job, JobEnd, Schedule, TimeOfDay,
};
use crate::{ClusterId, DecodeError, Decoder, Encoder, Revision, Term};

/// Size of the shortest encoded job.
const JOB_BYTES_MIN: usize = 41;

const NO_SCHEDULE: u8 = 0;
const WITHOUT_CALENDAR: u8 = 1;
const WITH_CALENDAR: u8 = 2;

impl Backups {
    /// Appends the state.
    pub fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u64(self.cluster.get());
        encode_schedule(encoder, self.schedule.as_ref());
        encoder.bool(self.is_paused);
        encoder.u64(self.since_ms);
        encoder.u64(self.last_id);
        encoder.count(self.jobs.len());
        self.jobs.iter().for_each(|job| encode_job(encoder, job));
        encoder.option(self.last_ended.as_ref(), encode_job);
        encoder.option(self.last_success.as_ref(), encode_job);
    }

    /// Decodes the state.
    ///
    /// # Errors
    /// Fails if the input is not such a state.
    pub fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(Self {
            cluster: ClusterId(decoder.u64("cluster")?),
            schedule: decode_schedule(decoder)?,
            is_paused: decoder.bool("is paused")?,
            since_ms: decoder.u64("start of the schedule")?,
            last_id: decoder.u64("last job")?,
            jobs: decoder.list(JOB_BYTES_MIN, "number of jobs", |it| decode_job(it, "job"))?,
            last_ended: decoder.option("last ended job", decode_job)?,
            last_success: decoder.option("last successful job", decode_job)?,
        })
    }
}

impl BackupWrite {
    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u64(self.cluster.get());
        match &self.change {
            BackupChange::Schedule(schedule) => {
                encoder.u8(0);
                encode_schedule(encoder, schedule.as_ref());
            }
            BackupChange::Request(request, to) => {
                encoder.u8(1);
                encoder.u64(*request);
                encoder.option(to.as_ref().map(|to| to.0.as_bytes()), Encoder::bytes);
            }
            BackupChange::Start(id, term, member) => {
                encoder.u8(2);
                encoder.u64(*id);
                encoder.u64(term.get());
                encoder.bytes(member.as_bytes());
            }
            BackupChange::End(id, term, end) => {
                encoder.u8(3);
                encoder.u64(*id);
                encoder.u64(term.get());
                encode_end(encoder, end);
            }
        }
    }

    pub(crate) fn decode(it: &mut Decoder) -> Result<Self, DecodeError> {
        let cluster = ClusterId(it.u64("cluster")?);
        let change = match it.u8("kind of backup write")? {
            0 => BackupChange::Schedule(decode_schedule(it)?),
            1 => BackupChange::Request(it.u64("request")?, it.option("destination", decode_to)?),
            2 => BackupChange::Start(it.u64("job")?, Term(it.u64("term")?), it.text("member")?),
            3 => BackupChange::End(it.u64("job")?, Term(it.u64("term")?), decode_end(it)?),
            other => return Err(DecodeError::unknown("kind of backup write", other)),
        };
        Ok(Self { cluster, change })
    }
}

fn decode_to(decoder: &mut Decoder, field: &'static str) -> Result<Destination, DecodeError> {
    decoder.text(field).map(Destination)
}

fn encode_schedule(encoder: &mut Encoder<'_>, schedule: Option<&Schedule>) {
    let Some(schedule) = schedule else { return encoder.u8(NO_SCHEDULE) };
    encoder.u8(if schedule.has_calendar() { WITH_CALENDAR } else { WITHOUT_CALENDAR });
    encoder.bytes(schedule.to.0.as_bytes());
    encoder.u64(schedule.every_ms);
    encoder.u64(schedule.keep);
    if schedule.has_calendar() {
        encoder.option(schedule.at, |encoder, at| {
            encoder.u32(at.seconds);
            encoder.u32(at.offset_seconds.cast_unsigned());
        });
        encoder.u64(schedule.keep_daily);
        encoder.u64(schedule.keep_weekly);
    }
}

fn decode_schedule(it: &mut Decoder) -> Result<Option<Schedule>, DecodeError> {
    let kind = it.version("schedule", &[NO_SCHEDULE, WITHOUT_CALENDAR, WITH_CALENDAR])?;
    if kind == NO_SCHEDULE {
        return Ok(None);
    }
    let (to, every_ms, keep) =
        (decode_to(it, "destination")?, it.u64("interval")?, it.u64("keep")?);
    let (at, keep_daily, keep_weekly) = match kind {
        WITH_CALENDAR => (it.option("time of day", decode_at)?, it.u64("days")?, it.u64("weeks")?),
        _ => (None, 0, 0),
    };
    Ok(Some(Schedule { to, every_ms, keep, at, keep_daily, keep_weekly }))
}

fn decode_at(it: &mut Decoder, field: &'static str) -> Result<TimeOfDay, DecodeError> {
    Ok(TimeOfDay { seconds: it.u32(field)?, offset_seconds: it.u32("offset")?.cast_signed() })
}

fn encode_job(encoder: &mut Encoder<'_>, job: &Job) {
    encoder.u64(job.id);
    encoder.u64(job.request);
    encoder.bytes(job.to.0.as_bytes());
    encoder.bytes(job.member.as_bytes());
    encoder.u64(job.term.get());
    encoder.u64(job.started_ms);
    encoder.option(job.end.as_ref(), |encoder, (time_ms, end)| {
        encoder.u64(*time_ms);
        encode_end(encoder, end);
    });
}

fn decode_job(decoder: &mut Decoder, field: &'static str) -> Result<Job, DecodeError> {
    Ok(Job {
        id: decoder.u64(field)?,
        request: decoder.u64("request")?,
        to: decode_to(decoder, "destination")?,
        member: decoder.text("member")?,
        term: Term(decoder.u64("term")?),
        started_ms: decoder.u64("start")?,
        end: decoder.option("end", |it, field| Ok((it.u64(field)?, decode_end(it)?)))?,
    })
}

fn encode_end(encoder: &mut Encoder<'_>, end: &JobEnd) {
    encoder.option(end.file.as_ref(), |encoder, file| {
        encoder.bytes(file.name.as_bytes());
        let numbers = [file.cluster.get(), file.job, file.time_ms, file.revision.get(), file.bytes];
        numbers.into_iter().for_each(|number| encoder.u64(number));
    });
    encoder.option(end.error.as_deref().map(str::as_bytes), Encoder::bytes);
}

fn decode_end(decoder: &mut Decoder) -> Result<JobEnd, DecodeError> {
    let file = decoder.option("file", |it, field| {
        Ok(BackupFile {
            name: it.text(field)?,
            cluster: ClusterId(it.u64("cluster")?),
            job: it.u64("job")?,
            time_ms: it.u64("time")?,
            revision: Revision(it.u64("revision")?),
            bytes: it.u64("size")?,
        })
    })?;
    Ok(JobEnd { file, error: decoder.option("error", Decoder::text)? })
}
