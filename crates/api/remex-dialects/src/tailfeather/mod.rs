//! The dialect `tailfeather`: the API of TailFeather, a configuration store in C#, under `/tailfeather/`. A GET request
//! can write through the TailFeather API, so a node serves this API only if its settings name it.
//!
//! Values are JSON: a value that is JSON is stored as JSON, and any other text as a JSON string. Reads
//! are from the node's own copy; the parameter `mode` asks for more. Only the leader takes writes and
//! changes of the membership. Other nodes redirect these requests to the leader.
//! `docs/reference/dialects/tailfeather.md` lists the differences from the imitated store.
//!
//! - `routes`: serves the paths. `redirect`: sends requests to the leader. `error`: writes errors.
//! - `parameter`: reads query parameters as .NET does. `default_name`: finds a member by its address.
//! - `wire`: bodies. `convert`: converts between bodies and the types of `remex-model`.
//! - `lenient`: reads JSON as Json.NET does. `equal`: compares JSON.

mod command_line;
mod convert;
mod default_name;
mod equal;
mod error;
mod lenient;
mod parameter;
mod redirect;
mod routes;
mod wire;

pub(crate) use command_line::COMMAND_LINE;
pub(crate) use routes::PROTOCOL;
