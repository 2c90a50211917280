//! What a node is started with: its [`settings`], the [`timeouts`] that follow from them, its
//! [`security`], and the [`commit`] of its program.

pub(crate) mod commit;
pub(crate) mod security;
pub(crate) mod settings;
pub(crate) mod timeouts;
