//! Client and server of the gRPC service `flamelake.ingester.v1`. Both only convert between messages and calls of `IngesterApi`.

mod client;
mod server;

pub use client::RemoteIngester;
pub use server::{IngesterRpcHandler, ingester_grpc_service};
