//! Tests of the public port over real sockets, with every protocol and every kind of refusal (docs/compatibility/wire.md).

mod support;
mod connect;
mod grpc;
mod server;
mod connections;
mod tls;
mod members;
