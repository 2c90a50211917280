//! [`Plain`]: the check before JSON of a client becomes a `serde_json::Value`.

use std::fmt;

use serde::de::{Deserialize, Deserializer, Error, MapAccess, SeqAccess, Visitor};

/// `serde_json::Value` replaces an object that starts with this member by the JSON inside the member's string. Its limit of
/// depth starts again there, so a few kilobytes can overflow the stack.
const RESERVED: &str = "$serde_json::private::RawValue";

/// Deserializes from the same texts as `serde_json::Value`, except for those with the member name that the library reserves.
/// It builds no tree.
#[derive(Clone, Copy, Debug)]
pub struct Plain {
    is_reserved: bool,
}

impl<'de> Deserialize<'de> for Plain {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self { is_reserved: false })
    }
}

impl<'de> Visitor<'de> for Plain {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_i64<E>(self, _: i64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_str<E>(self, text: &str) -> Result<Self, E> {
        Ok(Self { is_reserved: text == RESERVED })
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        while items.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self, A::Error> {
        // A `Value` sorts its members, so any of them can come first when it is deserialized again.
        while let Some((name, _)) = members.next_entry::<Self, Self>()? {
            if name.is_reserved {
                return Err(A::Error::custom(format_args!("the name `{RESERVED}` is reserved")));
            }
        }
        Ok(self)
    }
}
