//! Maps the paths of RPC methods to handlers. Each server component, such as the distributor, fills its own router, and the port merges
//! them.

use std::collections::{HashMap, HashSet};
use std::future::Future;
use std::sync::Arc;

use bytes::Bytes;
use flamelake_model::StatusError;
use flamelake_wire::response::RpcResponse;
use futures::future::BoxFuture;
use futures::{FutureExt as _, TryFutureExt as _};
use http::HeaderMap;
use serde::de::DeserializeOwned;

use crate::codec::Codec;
use crate::large_answers::{INLINE_BYTES_MAX, leave_async_thread};
use crate::{RequestContext, ResponseWithHeaders, RpcError};

/// Whether a method is free of side effects. Only such methods may be called with Connect GET.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MethodIdempotence {
    /// The method only reads.
    Yes,
    /// The method changes something.
    No,
}

/// A method of the public API, which this server may or may not serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MethodDeclaration {
    /// The path of the method, such as `/querier.v1.QuerierService/LabelNames`.
    pub path: &'static str,
    /// Whether the method has no side effects.
    pub is_idempotent: bool,
}

pub(crate) type Handler =
    Arc<dyn Fn(RequestContext, Bytes, Codec) -> BoxFuture<'static, Result<(Bytes, HeaderMap), RpcError>> + Send + Sync>;

/// Checks the headers of a call before its message is decoded.
pub(crate) type HeaderCheck = fn(&HeaderMap) -> Result<(), StatusError>;

/// The handler and the properties of one method.
#[derive(Clone)]
pub(crate) struct Route {
    /// `None` if the method is part of the public API, but this server does not serve it.
    pub(crate) handler: Option<Handler>,
    pub(crate) idempotent: bool,
    pub(crate) wants_tenant: bool,
}

impl std::fmt::Debug for Route {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Route")
            .field("built", &self.handler.is_some())
            .field("idempotent", &self.idempotent)
            .field("wants_tenant", &self.wants_tenant)
            .finish()
    }
}

/// RPC methods by path (`/querier.v1.QuerierService/LabelNames`). Every method is unary.
#[derive(Clone, Debug, Default)]
pub struct RpcRouter {
    pub(crate) routes: HashMap<&'static str, Route>,
    pub(crate) body_bytes_max: HashMap<&'static str, usize>,
    pub(crate) otlp_paths: HashSet<&'static str>,
    pub(crate) header_checks: HashMap<&'static str, HeaderCheck>,
    /// For methods without a handler, the message that says where they are served.
    pub(crate) advice: HashMap<&'static str, String>,
}

impl RpcRouter {
    /// Creates an empty router.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a method. Panics if the path already has a handler, which is a bug.
    pub fn with_unary_method<Req, Resp, F, Fut>(
        self,
        path: &'static str,
        idempotence: MethodIdempotence,
        handler: F,
    ) -> Self
    where
        Req: prost::Message + Default + DeserializeOwned + 'static,
        Resp: RpcResponse + 'static,
        F: Fn(RequestContext, Req) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Resp, StatusError>> + Send + 'static,
    {
        self.with_unary_method_returning_headers(path, idempotence, move |context, request| {
            handler(context, request).map_ok(ResponseWithHeaders::from)
        })
    }

    /// Adds a method whose responses carry additional headers.
    pub fn with_unary_method_returning_headers<Req, Resp, F, Fut>(
        self,
        path: &'static str,
        idempotence: MethodIdempotence,
        handler: F,
    ) -> Self
    where
        Req: prost::Message + Default + DeserializeOwned + 'static,
        Resp: RpcResponse + 'static,
        F: Fn(RequestContext, Req) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<ResponseWithHeaders<Resp>, StatusError>> + Send + 'static,
    {
        let idempotent = idempotence == MethodIdempotence::Yes;
        self.add(path, Route { handler: Some(erase(idempotent, handler)), idempotent, wants_tenant: true })
    }

    /// Adds a query method whose handler returns encoded protobuf. `protobuf_to_json` converts those bytes for clients that use JSON.
    pub fn with_pre_encoded_method<Req, F, Fut>(
        self,
        path: &'static str,
        protobuf_to_json: fn(&[u8]) -> Result<Vec<u8>, StatusError>,
        handler: F,
    ) -> Self
    where
        Req: prost::Message + Default + DeserializeOwned + 'static,
        F: Fn(RequestContext, Req) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<ResponseWithHeaders<Vec<u8>>, StatusError>> + Send + 'static,
    {
        let erased = move |context, body, codec: Codec| {
            let reply = codec.decode(body).map(|request| handler(context, request));
            let encode = async move {
                let ResponseWithHeaders { message, headers } = reply?.await?;
                leave_async_thread().await;
                Ok((if codec == Codec::Json { protobuf_to_json(&message)? } else { message }.into(), headers))
            };
            encode.boxed()
        };
        self.add(path, Route { handler: Some(Arc::new(erased)), idempotent: true, wants_tenant: true })
    }

    /// Adds a method that needs no tenant, such as health checks and versions. The tenant header is ignored.
    pub fn with_tenantless_method<Req, Resp, F, Fut>(
        self,
        path: &'static str,
        idempotence: MethodIdempotence,
        handler: F,
    ) -> Self
    where
        Req: prost::Message + Default + DeserializeOwned + 'static,
        Resp: RpcResponse + 'static,
        F: Fn(RequestContext, Req) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Resp, StatusError>> + Send + 'static,
    {
        let handler = erase(false, move |context, request| handler(context, request).map_ok(ResponseWithHeaders::from));
        self.add(
            path,
            Route { handler: Some(handler), idempotent: idempotence == MethodIdempotence::Yes, wants_tenant: false },
        )
    }

    /// Adds an OTLP method. It also accepts `application/x-protobuf` and `application/protobuf`, and reports errors as OTLP requires.
    pub fn with_otlp_method<Req, Resp, F, Fut>(mut self, path: &'static str, handler: F) -> Self
    where
        Req: prost::Message + Default + DeserializeOwned + 'static,
        Resp: RpcResponse + 'static,
        F: Fn(RequestContext, Req) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<Resp, RpcError>> + Send + 'static,
    {
        self.otlp_paths.insert(path);
        let handler = erase(false, move |context, request| handler(context, request).map_ok(ResponseWithHeaders::from));
        self.add(path, Route { handler: Some(handler), idempotent: false, wants_tenant: true })
    }

    /// Declares the methods of the public API. A declared method without a handler responds with `unimplemented`.
    pub fn with_unimplemented_fallbacks(mut self, methods: impl IntoIterator<Item = MethodDeclaration>) -> Self {
        for MethodDeclaration { path, is_idempotent: idempotent } in methods {
            self.routes.entry(path).or_insert(Route { handler: None, idempotent, wants_tenant: false });
        }
        self
    }

    /// Overrides the port's message size limit for one path. The limit applies before and after decompression.
    pub fn with_body_size_limit(mut self, path: &'static str, bytes_max: usize) -> Self {
        self.body_bytes_max.insert(path, bytes_max);
        self
    }

    /// Adds a check that can refuse calls to a path by their headers (in gRPC, their metadata) before the message is decoded.
    pub fn with_header_check(mut self, path: &'static str, check: fn(&HeaderMap) -> Result<(), StatusError>) -> Self {
        self.header_checks.insert(path, check);
        self
    }

    /// Combines the methods of both routers. A handler takes precedence over a path that is only declared.
    pub fn merge(mut self, other: Self) -> Self {
        self.body_bytes_max.extend(other.body_bytes_max);
        self.otlp_paths.extend(other.otlp_paths);
        self.header_checks.extend(other.header_checks);
        other.routes.into_iter().fold(self, |router, (path, route)| match route.handler {
            Some(_) => router.add(path, route),
            None => router.with_unimplemented_fallbacks([MethodDeclaration { path, is_idempotent: route.idempotent }]),
        })
    }

    /// Gives each method without a handler the message that `advise` returns for its path.
    pub(crate) fn with_advice(mut self, advise: &dyn Fn(&str) -> Option<String>) -> Self {
        let unserved = self.routes.iter().filter(|(_, route)| route.handler.is_none());
        self.advice = unserved.filter_map(|(path, _)| Some((*path, advise(path)?))).collect();
        self
    }

    fn add(mut self, path: &'static str, route: Route) -> Self {
        let before = self.routes.insert(path, route);
        assert!(before.is_none_or(|before| before.handler.is_none()), "two handlers for {path}");
        self
    }
}

/// Wraps a typed handler into one that takes and returns bytes. `is_query` is true for a method that reads a tenant's data. The responses
/// of such a method are always encoded on a blocking thread. They can be so large that even computing their size would stall the async
/// thread.
fn erase<Req, Resp, E, F, Fut>(is_query: bool, handler: F) -> Handler
where
    Req: prost::Message + Default + DeserializeOwned + 'static,
    Resp: RpcResponse + 'static,
    E: Into<RpcError> + 'static,
    F: Fn(RequestContext, Req) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<ResponseWithHeaders<Resp>, E>> + Send + 'static,
{
    Arc::new(move |context, body, codec| match codec.decode(body) {
        Ok(request) => handler(context, request)
            .err_into::<RpcError>()
            .and_then(move |reply| async move {
                if is_query || reply.message.protobuf_len() > INLINE_BYTES_MAX {
                    leave_async_thread().await;
                }
                Ok((codec.encode(&reply.message)?, reply.headers))
            })
            .boxed(),
        Err(error) => std::future::ready(Err(RpcError::from(error))).boxed(),
    })
}
