//! Translates between the names that `kubectl` uses and the keys of the API server.
//!
//! The key of an object is `PREFIX/FOLDER/NAMESPACE/NAME`, or without a namespace `PREFIX/FOLDER/NAME`. The folder of a
//! built-in resource is usually its plural, and that of a custom resource is `GROUP/PLURAL`. A group always has a dot,
//! and a name never has a slash, so a key can be parsed without knowing the definitions.

mod discovery;
mod labels;
mod namespace;
mod registry;
mod release;
mod resource;
mod selection;
mod selector;

pub use labels::Labels;
pub(crate) use registry::definitions;
pub use registry::{ObjectId, Registry};
pub(crate) use release::RECORD_PREFIX;
pub use release::Release;
pub use resource::Resource;
pub use selection::{Part, Selection};
pub use selector::Selector;
