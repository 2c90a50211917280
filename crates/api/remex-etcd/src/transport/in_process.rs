//! [`InProcess`]: calls the functions of RPCs for a node that has no client port.

use std::sync::Arc;

use bytes::Bytes;
use remex_model::{Admin, Caller, Service};
use remex_server::{Config, Server};

use super::table::{Function, RPCS};
use crate::api::{Api, Options};
use crate::context::Context;
use crate::frame::{Encoded, Encoding, PREFIX_BYTES, Reply};
use crate::proto::Message;
use crate::proto::method::Method;
use crate::status::{Code, Status};

/// A client with the permissions of the node itself. It has no streams, and no RPCs with long responses.
#[derive(Clone, Debug)]
pub struct InProcess(Arc<Api>);

impl InProcess {
    /// Returns a client of this node.
    pub fn new(service: Arc<dyn Service>, admin: Arc<dyn Admin>) -> Self {
        let server = Server::new(Config::new(service, admin));
        Self(Arc::new(Api::new(server, Options::default(), RPCS.len(), None)))
    }

    /// Runs one RPC.
    pub async fn call<Q: Message, R: Message>(
        &self,
        method: Method<Q, R>,
        request: &Q,
    ) -> Result<R, Status> {
        let function = RPCS.iter().find(|rpc| rpc.path == method.path).map(|rpc| rpc.function);
        let Some(Function::Unary(function)) = function else {
            return Err(Status::new(Code::Unimplemented, method.path));
        };
        let encoded = |bytes| Encoded { encoding: Encoding::Protobuf, bytes };
        let call = self.0.server.call(Caller::Node);
        let context = Context::new(
            Arc::clone(&self.0),
            call,
            self.0.server.local_connection(),
            Encoding::Protobuf,
        );
        let request = Bytes::from(request.encode_to_vec());
        let run = || function(&context, encoded(request.clone()));
        let reply = context.repeat(&context.call, run).await?;
        let Reply::Whole(message) = reply else {
            return Err(Status::new(Code::Unimplemented, method.path));
        };
        let mut response = Vec::new();
        message.write_grpc(&mut response);
        encoded(Bytes::from(response).slice(PREFIX_BYTES..)).decode()
    }
}
