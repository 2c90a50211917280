//! The encoding of [`Backups`] and [`BackupWrite`]. `[…]` is optional, and starts with a `u8` that is 1 if it is present.
//!
//! ```text
//! state     u64 cluster, [schedule], u8 is paused, u64 since, u64 last id, u32 jobs, each: job; [last ended job], [last success]
//! schedule  bytes destination, u64 interval in ms, u64 keep
//! job       u64 id, u64 request, bytes destination, bytes member, u64 term, u64 start, [u64 time, end]
//! end       [bytes name, u64 cluster, u64 job, u64 time, u64 revision, u64 bytes], [bytes error]
//! write     u64 cluster, u8 position of the variant of `BackupChange`, its fields
//! ```

use super::{BackupChange, BackupFile, BackupWrite, Backups, Destination, Job, JobEnd, Schedule};
use crate::{ClusterId, DecodeError, Decoder, Encoder, Revision, Term};

/// Size of the shortest encoded job.
const JOB_BYTES_MIN: usize = 41;

impl Backups {
    /// Appends the state.
    pub fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u64(self.cluster.get());
        encoder.option(self.schedule.as_ref(), encode_schedule);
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
            schedule: decoder.option("schedule", decode_schedule)?,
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
                encoder.option(schedule.as_ref(), encode_schedule);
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
            0 => BackupChange::Schedule(it.option("schedule", decode_schedule)?),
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

fn encode_schedule(encoder: &mut Encoder<'_>, schedule: &Schedule) {
    encoder.bytes(schedule.to.0.as_bytes());
    encoder.u64(schedule.every_ms);
    encoder.u64(schedule.keep);
}

fn decode_schedule(it: &mut Decoder, field: &'static str) -> Result<Schedule, DecodeError> {
    Ok(Schedule { to: decode_to(it, field)?, every_ms: it.u64("interval")?, keep: it.u64("keep")? })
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
