//! The macros that define a message once, for protobuf and for JSON.

/// Defines a module with the values of an enum. They must count from 0. A field holds any number, because the sender
/// may know more values.
macro_rules! enumeration {
    ($module:ident: $($name:ident = $number:literal),*) => {
        pub mod $module {
            $(pub const $name: i32 = $number;)*
            pub(crate) const NAMES: &[&str] = &[$(stringify!($name)),*];
        }
    };
}

/// Defines a message. A field is `number name: type`, with its JSON name after `name` if they differ. The type is a scalar
/// of protobuf, `(enum module)` or `(one Message)`. Square brackets make a list.
macro_rules! message {
    ($name:ident $($number:tt $field:ident $($json:literal)?: $kind:tt,)*) => {
        message!(@fields $name {} $($number $field $kind)*);

        impl $crate::proto::json::Json for $name {
            fn write_json(&self, _names: &[&str], out: &mut Vec<u8>) {
                $crate::proto::json::write_object(out, &[$((
                    message!(@json_name $field $($json)?),
                    &self.$field,
                    message!(@names $kind),
                )),*]);
            }

            fn read_json(&mut self, _names: &[&str], value: &serde_json::Value) -> Result<(), String> {
                $crate::proto::json::read_object(value, &mut [$((
                    message!(@json_name $field $($json)?),
                    &mut self.$field,
                    message!(@names $kind),
                )),*])
            }
        }
    };

    (@json_name $field:ident) => { stringify!($field) };
    (@json_name $field:ident $json:literal) => { $json };
    (@names (enum $module:ident)) => { $module::NAMES };
    (@names [enum $module:ident]) => { $module::NAMES };
    (@names $kind:tt) => { &[] };

    (@fields $name:ident { $($done:tt)* }) => {
        #[derive(Clone, PartialEq, Eq, prost::Message)]
        pub struct $name { $($done)* }
    };
    (@fields $name:ident $done:tt $number:tt $field:ident $kind:tt $($rest:tt)*) => {
        message!(@kind $kind ($name $done $number $field $($rest)*));
    };
    (@kind bytes $state:tt) => { message!(@add $state (bytes = "bytes") bytes::Bytes); };
    (@kind string $state:tt) => { message!(@add $state (string) String); };
    (@kind bool $state:tt) => { message!(@add $state (bool) bool); };
    (@kind int64 $state:tt) => { message!(@add $state (int64) i64); };
    (@kind uint64 $state:tt) => { message!(@add $state (uint64) u64); };
    (@kind uint32 $state:tt) => { message!(@add $state (uint32) u32); };
    (@kind (enum $module:ident) $state:tt) => { message!(@add $state (int32) i32); };
    (@kind (one $type:ident) $state:tt) => { message!(@add $state (message, optional) Option<$type>); };
    (@kind [bytes] $state:tt) => { message!(@add $state (bytes = "bytes", repeated) Vec<bytes::Bytes>); };
    (@kind [string] $state:tt) => { message!(@add $state (string, repeated) Vec<String>); };
    (@kind [enum $module:ident] $state:tt) => { message!(@add $state (int32, repeated) Vec<i32>); };
    (@kind [$type:ident] $state:tt) => { message!(@add $state (message, repeated) Vec<$type>); };
    (@add ($name:ident { $($done:tt)* } $number:tt $field:ident $($rest:tt)*) ($($encoding:tt)*) $($type:tt)*) => {
        message!(@fields $name { $($done)* #[prost($($encoding)*, tag = $number)] pub $field: $($type)*, } $($rest)*);
    };
}

pub(crate) use {enumeration, message};
