//! Advice as values, which each front end renders with its own names (decision 026).
//!
//! A message is for a person, and no code reads it. The released errors can hold only text, so a value is rendered when its
//! error is created, for the current [`Reader`]. The finished text is never adapted.
//!
//! | advice | how to write it |
//! |---|---|
//! | the same for every reader | plain text |
//! | names an option of the node | `format!("choose another {DataDir}")`, with a [`NodeOption`] |
//! | another store needs other steps | a [`Hint`] |
//! | names a request, a header or a field | [`for_http`] |

mod front_end;
mod node_option;
mod phrases;
mod reader;

pub use front_end::FrontEnd;
pub use node_option::NodeOption;
pub use phrases::Hint;
pub use reader::{Reader, for_http};

/// Defines an enum together with the list `ALL` of its variants, so that a test of that list cannot miss a new variant.
#[macro_export]
macro_rules! listed_enum {
    (
        $(#[$attribute:meta])*
        $visibility:vis enum $name:ident { $($(#[$variant_attribute:meta])* $variant:ident,)+ }
        $(#[$list_attribute:meta] ALL)?
    ) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        $visibility enum $name { $($(#[$variant_attribute])* $variant,)+ }

        impl $name {
            /// All variants.
            $(#[$list_attribute])?
            $visibility const ALL: &[Self] = &[$(Self::$variant,)+];
        }
    };
}
