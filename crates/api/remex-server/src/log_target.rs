//! The targets of log lines. Operators name them in log filters, as in `remex_http=debug`, so they do not follow the
//! names of the modules. The metrics of the server have the same prefix.

pub(crate) const CONFIG: &str = "remex_http::config";
pub(crate) const CONNECTION: &str = "remex_http::connection";
pub(crate) const CONNECTIONS: &str = "remex_http::connections";
pub(crate) const LISTENER: &str = "remex_http::server";
pub(crate) const RESPONSE: &str = "remex_http::layers::respond";
