//! [`Protocols`]: the protocols that share a listener.

use std::sync::Arc;

use axum::Router;
use http::request::Parts;
use remex_model::Limits;

use crate::class::Class;
use crate::protocol::{Conventions, Protocol};

/// The protocols of one listener. A request belongs to the first protocol that classifies it. Only a health check
/// belongs to the last protocol that has it, so that an API can replace the probes of the default protocol.
#[derive(Clone, Debug)]
pub struct Protocols(Vec<Arc<dyn Protocol>>);

impl Protocols {
    /// Begins with the default protocol, whose conventions also apply to the requests that no protocol classifies.
    pub fn new(default: Arc<dyn Protocol>) -> Self {
        Self(Vec::new()).and(default)
    }

    /// Adds a protocol. Its routes must differ from those of the others, and only one of them may have a fallback.
    #[must_use]
    pub fn and(mut self, protocol: Arc<dyn Protocol>) -> Self {
        self.0.push(protocol);
        self
    }

    /// Returns the position of the protocol of a request, and the class of the request.
    pub(crate) fn classify(&self, head: &Parts, limits: &Limits) -> (usize, Class) {
        let classify = |(position, protocol): (usize, &dyn Protocol)| {
            Some((position, protocol.classify(head, limits)?))
        };
        let mut candidates = self.iter().enumerate().filter_map(classify);
        let Some(first) = candidates.next() else { return (0, Class::new(Class::OTHER, limits)) };
        if !first.1.is_health_check {
            return first;
        }
        candidates.filter(|(_, class)| class.is_health_check).last().unwrap_or(first)
    }

    /// Returns the protocol at a position from [`Self::classify`].
    pub(crate) fn get(&self, position: usize) -> &dyn Protocol {
        &*self.0[position]
    }

    pub(crate) fn default_conventions(&self) -> &dyn Conventions {
        self.get(0).conventions()
    }

    /// Returns the routes of all protocols.
    pub(crate) fn routes(&self) -> Router {
        self.iter().map(Protocol::routes).reduce(Router::merge).unwrap_or_default()
    }

    /// See [`Protocol::unescaped`].
    pub(crate) fn unescaped(&self) -> Arc<[&'static [u8]]> {
        self.iter().filter_map(Protocol::unescaped).collect()
    }

    fn iter(&self) -> impl Iterator<Item = &dyn Protocol> {
        self.0.iter().map(Arc::as_ref)
    }
}
