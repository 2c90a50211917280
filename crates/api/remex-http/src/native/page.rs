//! The JSON of a page of a plain listing. Its items have the fields of [`RecordBody`](super::wire::RecordBody).

use std::io::Write;

use remex_model::ListResponse;
use remex_ops::export::{estimate_bytes, write_item};
use serde_json::json;

/// Other requests run each time this much of a page is written.
const TURN_BYTES: usize = 256 * 1024;

/// Size of the JSON around the items, without the cursor.
const OUTLINE_BYTES_MAX: usize = 128;

/// Encodes a page. `next` is the cursor of the next page.
pub(crate) async fn encode(page: ListResponse, keys_only: bool, next: Option<&str>) -> Vec<u8> {
    let ListResponse { revision, items, count, .. } = page;
    let bytes = OUTLINE_BYTES_MAX + estimate_bytes(&items) + next.map_or(0, str::len);
    let (mut out, mut turn_end) = (Vec::with_capacity(bytes), TURN_BYTES);
    write!(out, r#"{{"revision":{},"items":["#, revision.get())
        .expect("a vector accepts all bytes");
    for (position, item) in items.into_iter().enumerate() {
        if position > 0 {
            out.push(b',');
        }
        write_item(&mut out, &item, keys_only);
        if out.len() > turn_end {
            turn_end = out.len() + TURN_BYTES;
            tokio::task::yield_now().await;
        }
    }
    let (count, next) = (json!(count), json!(next));
    write!(out, r#"],"count":{count},"next":{next}}}"#).expect("a vector accepts all bytes");
    out
}

#[cfg(test)]
mod tests {
    use remex_model::{Item, Key, Record, Revision, Value};

    use super::*;
    use crate::native::wire::RecordBody;

    #[tokio::test]
    async fn items_equal_the_records_of_other_responses() {
        let texts = ["", "ü€", " 1.50\n", r#"{"a":[1,"b\n"]}"#, "{\r\n\"a\": 1}", "{", r#""\/""#];
        let mut samples: Vec<Vec<u8>> = texts.map(Vec::from).into();
        // Each byte appears at the start of a long text, in its middle and at its end.
        for (byte, position) in (0..=u8::MAX).flat_map(|it| [0, 77, 200].map(|at| (it, at))) {
            let mut bytes = vec![b'a'; 200];
            bytes.insert(position, byte);
            samples.extend([[b"\"", &bytes[..], b"\""].concat(), bytes]);
        }
        let item = |(number, bytes): (u64, &Vec<u8>), json| Item {
            key: Key::new(bytes.clone()),
            record: Record {
                create_revision: Revision(number),
                mod_revision: Revision(u64::MAX - number),
                version: number * number,
                lease: number % 3 * 0xabc,
                owner: 7,
                time_ms: number.pow(4) * 987,
                value: Value { bytes: bytes.clone().into(), json },
            },
        };
        let items = (0..).zip(&samples).flat_map(|it| [item(it, false), item(it, true)]).collect();
        let page = ListResponse { revision: Revision(9), items, more: false, count: Some(3) };
        for keys_only in [false, true] {
            let record = if keys_only { RecordBody::without_value } else { RecordBody::new };
            let records: Vec<_> = page.items.iter().map(|it| record(&it.key, &it.record)).collect();
            let items = serde_json::to_string(&records).unwrap();
            let expected = format!(r#"{{"revision":9,"items":{items},"count":3,"next":"c"}}"#);
            assert!(encode(page.clone(), keys_only, Some("c")).await == expected.as_bytes());
        }
    }
}
