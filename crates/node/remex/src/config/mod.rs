//! What a node is started with: its [`settings`], the [`timeouts`] that follow from them, and its
//! [`security`].

pub(crate) mod security;
pub(crate) mod settings;
pub(crate) mod timeouts;
