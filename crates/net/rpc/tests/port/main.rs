//! The public port over real sockets: every protocol, every refusal (docs/compatibility/wire.md).

mod support;
mod connect;
mod grpc;
mod server;
mod tls;
