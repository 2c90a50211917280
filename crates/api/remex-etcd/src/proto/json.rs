//! The JSON form of messages.
//!
//! Bytes are Base64, numbers with 64 bits are strings, and enums are names. The output omits fields with their default value.
//! The input may have numbers in place of these strings, names in camel case, and unknown fields.

use std::io::Write;

use base64::Engine;
use base64::alphabet::{STANDARD, URL_SAFE};
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use serde_json::Value;

const ANY_PADDING: GeneralPurposeConfig = GeneralPurposeConfig::new()
    .with_decode_padding_mode(DecodePaddingMode::Indifferent)
    .with_decode_allow_trailing_bits(true);
const BASE64: GeneralPurpose = GeneralPurpose::new(&STANDARD, ANY_PADDING);
const BASE64_URL: GeneralPurpose = GeneralPurpose::new(&URL_SAFE, ANY_PADDING);

/// A message or a field. `names` are the names of its values if it is an enum, and empty otherwise.
pub trait Json {
    /// Returns whether the output omits a field with this value.
    fn is_default(&self) -> bool {
        false
    }

    fn write_json(&self, names: &[&str], out: &mut Vec<u8>);

    /// Replaces the value.
    ///
    /// # Errors
    /// Returns the field and the expected type.
    fn read_json(&mut self, names: &[&str], value: &Value) -> Result<(), String>;
}

pub(crate) fn write_object(out: &mut Vec<u8>, fields: &[(&str, &dyn Json, &[&str])]) {
    out.push(b'{');
    for (position, (name, field, names)) in
        fields.iter().filter(|it| !it.1.is_default()).enumerate()
    {
        out.extend_from_slice(if position == 0 { b"\"" } else { b",\"" });
        out.extend_from_slice(name.as_bytes());
        out.extend_from_slice(b"\":");
        field.write_json(names, out);
    }
    out.push(b'}');
}

pub(crate) fn read_object(
    value: &Value,
    fields: &mut [(&str, &mut dyn Json, &[&str])],
) -> Result<(), String> {
    fn letters(name: &str) -> impl Iterator<Item = u8> {
        name.bytes().filter(|&byte| byte != b'_').map(|byte| byte.to_ascii_lowercase())
    }
    for (key, value) in value.as_object().ok_or("expected an object")? {
        let found = fields.iter_mut().find(|(name, ..)| letters(name).eq(letters(key)));
        if let Some((name, field, names)) = found.filter(|_| !value.is_null()) {
            field.read_json(names, value).map_err(|error| format!("`{name}`: {error}"))?;
        }
    }
    Ok(())
}

fn write_text(out: &mut Vec<u8>, text: std::fmt::Arguments<'_>) {
    out.write_fmt(text).expect("a vector accepts all bytes");
}

/// Reads a whole number, also from a string or in a form such as `10.0`.
fn integer<T: TryFrom<i128>>(value: &Value) -> Result<T, String> {
    let number = value.as_number().map(ToString::to_string);
    let text = value.as_str().or(number.as_deref()).unwrap_or_default();
    let number = text.strip_suffix(".0").unwrap_or(text).parse::<i128>().ok();
    number
        .and_then(|number| T::try_from(number).ok())
        .ok_or_else(|| "expected a whole number in the range of the field".to_owned())
}

macro_rules! integers {
    ($($type:ty: $format:literal),*) => {$(
        impl Json for $type {
            fn is_default(&self) -> bool {
                *self == 0
            }

            fn write_json(&self, _names: &[&str], out: &mut Vec<u8>) {
                write_text(out, format_args!($format, self));
            }

            fn read_json(&mut self, _names: &[&str], value: &Value) -> Result<(), String> {
                integer(value).map(|number| *self = number)
            }
        }
    )*};
}

integers!(i64: "\"{}\"", u64: "\"{}\"", u32: "{}");

/// Only enums have this type.
impl Json for i32 {
    fn is_default(&self) -> bool {
        *self == 0
    }

    fn write_json(&self, names: &[&str], out: &mut Vec<u8>) {
        match usize::try_from(*self).ok().and_then(|number| names.get(number)) {
            Some(name) => write_text(out, format_args!("\"{name}\"")),
            None => write_text(out, format_args!("{self}")),
        }
    }

    fn read_json(&mut self, names: &[&str], value: &Value) -> Result<(), String> {
        let named = (0..).zip(names).find(|(_, name)| value.as_str() == Some(name));
        let number = named.map(|(number, _)| number).or_else(|| integer(value).ok());
        *self = number.ok_or_else(|| format!("expected one of {}", names.join(", ")))?;
        Ok(())
    }
}

impl Json for bool {
    fn is_default(&self) -> bool {
        !self
    }

    fn write_json(&self, _names: &[&str], out: &mut Vec<u8>) {
        write_text(out, format_args!("{self}"));
    }

    fn read_json(&mut self, _names: &[&str], value: &Value) -> Result<(), String> {
        *self = value.as_bool().ok_or("expected true or false")?;
        Ok(())
    }
}

impl Json for String {
    fn is_default(&self) -> bool {
        self.is_empty()
    }

    fn write_json(&self, _names: &[&str], out: &mut Vec<u8>) {
        serde_json::to_writer(out, self).expect("a vector accepts all bytes");
    }

    fn read_json(&mut self, _names: &[&str], value: &Value) -> Result<(), String> {
        value.as_str().ok_or("expected a string")?.clone_into(self);
        Ok(())
    }
}

impl Json for Bytes {
    fn is_default(&self) -> bool {
        self.is_empty()
    }

    fn write_json(&self, _names: &[&str], out: &mut Vec<u8>) {
        out.push(b'"');
        remex_ops::export::write_base64(out, self);
        out.push(b'"');
    }

    fn read_json(&mut self, _names: &[&str], value: &Value) -> Result<(), String> {
        // The program `base64` breaks long lines.
        let text = value.as_str().ok_or("expected a string in Base64")?.replace(['\r', '\n'], "");
        let decoded = BASE64.decode(&text).or_else(|error| BASE64_URL.decode(&text).or(Err(error)));
        *self = decoded.map_err(|error| format!("expected Base64: {error}"))?.into();
        Ok(())
    }
}

impl<T: Json + Default> Json for Option<T> {
    fn is_default(&self) -> bool {
        self.is_none()
    }

    fn write_json(&self, names: &[&str], out: &mut Vec<u8>) {
        match self {
            Some(message) => message.write_json(names, out),
            None => out.extend_from_slice(b"null"),
        }
    }

    fn read_json(&mut self, names: &[&str], value: &Value) -> Result<(), String> {
        self.insert(T::default()).read_json(names, value)
    }
}

impl<T: Json + Default> Json for Vec<T> {
    fn is_default(&self) -> bool {
        self.is_empty()
    }

    fn write_json(&self, names: &[&str], out: &mut Vec<u8>) {
        out.push(b'[');
        for (position, item) in self.iter().enumerate() {
            if position > 0 {
                out.push(b',');
            }
            item.write_json(names, out);
        }
        out.push(b']');
    }

    fn read_json(&mut self, names: &[&str], value: &Value) -> Result<(), String> {
        self.clear();
        match value {
            Value::Array(items) => {
                items.iter().try_for_each(|item| self.push_mut(T::default()).read_json(names, item))
            }
            // The JSON library of Lua writes an empty list as an empty object.
            Value::Object(fields) if fields.is_empty() => Ok(()),
            _ => Err("expected a list".to_owned()),
        }
    }
}
