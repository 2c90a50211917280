//! [`Row`]: what the table of routes says about one path.

use std::sync::Arc;

use axum::extract::Request;
use http::request::Parts;
use http::{Method, Version};
use remex_model::Limits;
use remex_server::{Access, Class, Handler};

use crate::native::path::Pattern;
use crate::native::state::NativeState;
use crate::payload::Payload;
use crate::route::{Route, may_have};

/// One method of a path.
#[derive(Debug)]
pub(crate) struct Operation {
    pub(super) method: Method,
    /// The name in the OpenAPI document, which generated clients give to their method.
    #[cfg(test)]
    pub(super) id: &'static str,
    pub(super) access: Access,
    pub(super) payload: Payload,
    pub(super) handler: fn(Request, Arc<NativeState>) -> Handler,
}

/// One row of the table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row {
    pub(super) path: Pattern,
    pub(super) operations: &'static [Operation],
    /// Decides the label in the metrics, and the memory of a request.
    pub(super) route: Route,
    /// Whether the handlers also get a path whose last placeholder is empty.
    pub(super) may_be_empty: bool,
    /// Whether unknown paths below this one have its route, and are public if it is.
    pub(super) covers_subpaths: bool,
    /// Whether operators need the path to see that a node has no free connections or memory.
    is_monitoring: bool,
    // These six become the fields of `Class` with the same names.
    pub(super) is_public: bool,
    pub(super) is_static: bool,
    is_login: bool,
    computes: bool,
    is_job: bool,
    skips_small_reservation: bool,
    /// See [`Row::listed`].
    listing: Option<(&'static str, &'static str)>,
}

impl Row {
    /// Returns a row with the label `other`.
    pub(super) const fn new(path: &'static str, operations: &'static [Operation]) -> Self {
        Self {
            path: Pattern(path),
            operations,
            route: Route::Other,
            may_be_empty: false,
            covers_subpaths: false,
            is_monitoring: false,
            is_public: matches!(operations, [Operation { access: Access::Anyone, .. }]),
            is_static: false,
            is_login: false,
            computes: false,
            is_job: false,
            skips_small_reservation: false,
            listing: None,
        }
    }

    pub(crate) const fn route(self, route: Route) -> Self {
        Self { route, ..self }
    }

    pub(super) const fn or_empty(self) -> Self {
        Self { may_be_empty: true, ..self }
    }

    pub(super) const fn with_subpaths(self) -> Self {
        Self { covers_subpaths: true, ..self }
    }

    pub(super) const fn monitoring(self) -> Self {
        Self { is_monitoring: true, ..self }
    }

    pub(super) const fn static_file(self) -> Self {
        Self { is_static: true, ..self }
    }

    pub(super) const fn login(self) -> Self {
        Self { is_login: true, ..self }
    }

    pub(super) const fn computing(self) -> Self {
        Self { computes: true, ..self }
    }

    pub(super) const fn job(self) -> Self {
        Self { is_job: true, ..self }
    }

    pub(super) const fn without_reservation(self) -> Self {
        Self { skips_small_reservation: true, ..self }
    }

    /// Gives the row a line on the start page, where `ending` follows the fixed start of the path.
    pub(super) const fn listed(self, ending: &'static str, text: &'static str) -> Self {
        Self { listing: Some((ending, text)), ..self }
    }

    /// Returns the row of an unknown path below this one.
    pub(super) fn of_subpath(&self) -> Self {
        Self { route: self.route, is_public: self.is_public, ..Self::new(self.path.0, &[]) }
    }

    /// Returns the operation of a method. The operation of GET also serves HEAD.
    pub(crate) fn operation(&self, method: &Method) -> Option<&'static Operation> {
        let method = if method == Method::HEAD { &Method::GET } else { method };
        self.operations.iter().find(|operation| operation.method == method)
    }

    /// Returns whether the response is a stream of events.
    pub(crate) fn has_events(&self) -> bool {
        self.route == Route::Watch
    }

    /// Returns how the server admits and counts a request.
    pub(crate) fn class(&self, head: &Parts, limits: &Limits) -> Class {
        let operation = self.operation(&head.method);
        let mut class =
            self.route.class(head, operation.map_or(Payload::Short, |it| it.payload), limits);
        class.access = operation.map_or(Access::User, |it| it.access);
        class.is_job = self.is_job && operation.is_some();
        class.is_public = self.is_public;
        class.is_static = self.is_static;
        class.is_login = self.is_login;
        // HTTP/2 is left out, because the heads of its health checks need no reserved memory.
        class.is_health_check |= self.is_monitoring && head.version != Version::HTTP_2;
        class.waits_for_capacity = class.uses_queue;
        class.computes =
            self.computes || (self.route == Route::Keys && may_have(head, &["diff", "values"]));
        class.skips_small_reservation |= self.skips_small_reservation || self.is_monitoring;
        class
    }

    /// Returns the value of the header `Allow`.
    pub(super) fn allow(&self) -> String {
        let methods = self.methods().map(|it| if it == "GET" { "GET, HEAD" } else { it });
        methods.chain(["OPTIONS"]).collect::<Vec<_>>().join(", ")
    }

    /// Returns the line on the start page. PATCH does not fit into its first column, so the text must mention it.
    pub(super) fn line(&self) -> Option<String> {
        let (ending, text) = self.listing?;
        let methods = self.methods().filter(|it| *it != "PATCH").collect::<Vec<_>>().join(" ");
        let path = [self.path.start(), ending].concat();
        let width = if path.len() <= 19 { 19 } else { 29 };
        Some(format!("{methods:15} {path:width$} {text}").trim_end().to_owned())
    }

    fn methods(&self) -> impl Iterator<Item = &'static str> {
        self.operations.iter().map(|operation| operation.method.as_str())
    }
}
