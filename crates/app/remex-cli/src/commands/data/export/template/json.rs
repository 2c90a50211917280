//! Converts between JSON and the values of a template. The library's own conversion would turn `1.10` into `1.1`, `true` into
//! `True`, and a missing field into `null`.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use minijinja::value::{Object, ObjectRepr, ValueKind};
use minijinja::{Error, ErrorKind, Value};
use serde_json::value::RawValue;

const DEPTH_MAX: usize = 64;

/// A number whose digits a machine number would change.
#[derive(Debug)]
struct Digits(String);

impl Object for Digits {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Plain
    }

    fn render(self: &Arc<Self>, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

pub(super) fn invalid(cause: impl fmt::Display) -> Error {
    Error::new(ErrorKind::InvalidOperation, cause.to_string())
}

fn descend(depth: usize) -> Result<usize, Error> {
    if depth < DEPTH_MAX {
        Ok(depth + 1)
    } else {
        Err(invalid(format!("a value has more than {DEPTH_MAX} levels")))
    }
}

pub(super) fn parse(text: &str) -> Result<Value, Error> {
    let json = serde_json::from_str(text)
        .map_err(|error| invalid(format!("a value is not JSON: {error}")))?;
    convert(json, 0)
}

fn convert(json: &RawValue, depth: usize) -> Result<Value, Error> {
    let depth = descend(depth)?;
    let text = json.get();
    Ok(match text.as_bytes() {
        [b'{', ..] => {
            let fields: BTreeMap<String, &RawValue> =
                serde_json::from_str(text).map_err(invalid)?;
            let fields = fields.into_iter().map(|(name, field)| Ok((name, convert(field, depth)?)));
            fields.collect::<Result<BTreeMap<_, _>, Error>>()?.into()
        }
        [b'[', ..] => {
            let items: Vec<&RawValue> = serde_json::from_str(text).map_err(invalid)?;
            items.into_iter().map(|item| convert(item, depth)).collect::<Result<_, _>>()?
        }
        [b'"', ..] => serde_json::from_str::<String>(text).map_err(invalid)?.into(),
        b"true" => true.into(),
        b"false" => false.into(),
        b"null" => ().into(),
        _ => {
            let number = text
                .parse::<i64>()
                .map(Value::from)
                .or_else(|_| text.parse::<f64>().map(Value::from));
            let exact = number.ok().filter(|number| number.to_string() == text);
            exact.unwrap_or_else(|| Value::from_object(Digits(text.to_owned())))
        }
    })
}

/// Returns a string as it is, and any other value as JSON.
pub(super) fn to_text(value: &Value) -> Result<String, Error> {
    match value.as_str() {
        Some(text) => Ok(text.to_owned()),
        None => write(value),
    }
}

pub(super) fn write(value: &Value) -> Result<String, Error> {
    write_at(value, 0)
}

fn write_at(value: &Value, depth: usize) -> Result<String, Error> {
    let depth = descend(depth)?;
    let quote = |value: &Value| serde_json::Value::from(value.to_string()).to_string();
    match value.kind() {
        ValueKind::Undefined => Err(ErrorKind::UndefinedError.into()),
        ValueKind::None => Ok("null".to_owned()),
        ValueKind::Bool => Ok(value.is_true().to_string()),
        ValueKind::Number => Ok(value.to_string()),
        ValueKind::Plain if value.downcast_object_ref::<Digits>().is_some() => {
            Ok(value.to_string())
        }
        ValueKind::String => Ok(quote(value)),
        ValueKind::Seq | ValueKind::Iterable => {
            let items = value.try_iter()?.map(|item| write_at(&item, depth));
            Ok(format!("[{}]", items.collect::<Result<Vec<_>, _>>()?.join(",")))
        }
        ValueKind::Map => {
            let field = |name| {
                Ok(format!("{}:{}", quote(&name), write_at(&value.get_item(&name)?, depth)?))
            };
            let fields = value.try_iter()?.map(field).collect::<Result<Vec<_>, Error>>()?;
            Ok(format!("{{{}}}", fields.join(",")))
        }
        _ => Err(invalid("a function is not a value; call it, as in key('db/host')")),
    }
}
