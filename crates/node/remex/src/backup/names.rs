//! The names of backups: `remex-CLUSTER-20261224T180000Z-JOB-rREVISION.snapshot`.

use jiff::Timestamp;
use remex_model::backup::BackupFile;
use remex_model::{ClusterId, Revision};

/// Describes a new backup.
pub(crate) fn new_file(
    cluster: ClusterId,
    job: u64,
    time_ms: u64,
    revision: Revision,
    bytes: u64,
) -> BackupFile {
    let time = i64::try_from(time_ms / 1000).ok().and_then(|s| Timestamp::from_second(s).ok());
    let (time, mut file) = (time.unwrap_or_default(), BackupFile::default());
    let text = time.strftime("%Y%m%dT%H%M%SZ");
    file.name = format!("remex-{cluster}-{text}-{job}-r{revision}.snapshot");
    file.time_ms = time.as_millisecond().cast_unsigned();
    (file.cluster, file.job, file.revision, file.bytes) = (cluster, job, revision, bytes);
    file
}

/// Describes the file with this name and size. Returns `None` unless a node would give exactly this name to a backup.
pub fn parse_name(name: &str, bytes: u64) -> Option<BackupFile> {
    let mut parts = name.strip_prefix("remex-")?.strip_suffix(".snapshot")?.split('-');
    let cluster = ClusterId(u64::from_str_radix(parts.next()?, 16).ok()?);
    let time_ms = parts.next()?.parse::<Timestamp>().ok()?.as_millisecond().try_into().ok()?;
    let job = parts.next()?.parse().ok()?;
    let revision = Revision(parts.next()?.strip_prefix('r')?.parse().ok()?);
    Some(new_file(cluster, job, time_ms, revision, bytes)).filter(|file| file.name == name)
}

/// Returns the name under which a storage keeps the unfinished upload of a file.
pub fn partial_name(name: &str) -> String {
    format!(".{name}.part")
}

/// Returns the backup whose unfinished upload has this name.
pub(super) fn parse_partial_name(name: &str) -> Option<BackupFile> {
    parse_name(name.strip_prefix('.')?.strip_suffix(".part")?, 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_names_are_backups() {
        let file = new_file(ClusterId(0xc1), 7, 1_798_135_200_999, Revision(41), 9);
        assert_eq!(file.name, "remex-00000000000000c1-20261224T180000Z-7-r41.snapshot");
        assert_eq!(parse_name(&file.name, 9).as_ref(), Some(&file));
        assert_eq!(parse_partial_name(&partial_name(&file.name)).unwrap().job, 7);
        let changes = [("-7-", "-07-"), ("r41", "r41-copy"), ("c1", "C1"), ("shot", "shot.gz")];
        for name in changes.map(|(from, to)| file.name.replace(from, to)) {
            assert_eq!(parse_name(&name, 9), None, "{name}");
        }
        assert_eq!(parse_name(&partial_name(&file.name), 9), None);
    }
}
