//! Divides a snapshot for a [`Container`].

use std::collections::BTreeSet;
use std::io::Read;

use remex_model::container::{Container, Outline};
use remex_model::{Key, Record};

use super::writer::Writer;
use super::{Reader, SnapshotError};
use crate::layers::buffer::ChangeKind;
use crate::layers::record::StoredRecord;
use crate::layers::rows;
use crate::tables::lease::{Lease, Stage};
use crate::tables::{change_log, deletes, rules};

/// Passes the keys, the leases and the rest of a snapshot to a container. [`Reader::with_values`] is the inverse.
///
/// # Errors
/// Returns an error if the snapshot is damaged or cannot be read, or if the container fails.
pub fn unpack(
    mut reader: Reader<impl Read>,
    container: &mut dyn Container,
) -> Result<Outline, SnapshotError> {
    let header = reader.header().clone();
    let mut outline = Outline::default();
    outline.revision = header.revision;
    outline.entry = (header.index, header.term);
    outline.voters = header.membership.voters().collect();
    // The rest is a snapshot with all rows, but without the values that the container stores itself.
    let mut rest = Writer::new(container, header, reader.salt)?;
    for row in 0.. {
        let Some((key, mut value)) = reader.next_row()? else { break };
        let container = &mut *rest.out;
        match (key.first(), rows::number(&key)) {
            (Some(&rows::CURRENT), _) => {
                let record = Record::from(StoredRecord::decode("current", value.clone())?);
                let stores_value = container.add_key(row, &Key::new(key.slice(1..)), &record)?;
                if stores_value {
                    // The value is the last field of a stored record, so the metadata remains.
                    value.truncate(value.len() - record.value.bytes.len());
                }
            }
            (Some(&rows::CHANGES), Some(revision)) if revision == outline.revision.get() => {
                let changes = change_log::decode(value.clone())?.into_iter();
                let deletes = changes.filter(|(_, kind)| *kind != ChangeKind::Put);
                for key in deletes.map(|(key, _)| key).collect::<BTreeSet<_>>() {
                    container.add_deleted(outline.revision, &Key::new(key))?;
                }
            }
            (Some(&rows::LEASES), Some(id)) => {
                let Lease { ttl_ms, stage, .. } = Lease::decode(value.clone())?;
                // A container expects 0 for a lease that has ended but still has keys.
                let ttl_ms = if stage == Stage::Live { ttl_ms } else { 0 };
                container.add_lease(id, ttl_ms)?;
            }
            (Some(&rows::RULES), _) => rules::read_row(&mut outline.rules, &key, value.clone())?,
            (Some(&rows::DELETES), _) => {
                outline.is_deleting =
                    deletes::decode(value.clone())?.iter().any(|it| it.remaining.is_some());
            }
            _ => {}
        }
        rest.put(&key, &value)?;
    }
    rest.finish()?;
    Ok(outline)
}
