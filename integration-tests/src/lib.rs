//! The harness for system tests. It starts the real `flamelake` binary, injects faults, and sends requests to its public ports.
//!
//! It depends only on the API definitions, not on the server's crates. The binary is `FLAMELAKE_BIN`, or else the one in the
//! target folder. `make test` builds it first.

#![expect(clippy::disallowed_methods, reason = "it measures and waits for real processes")]

pub mod server;
pub mod client;
pub mod cluster;
pub mod answers;
pub mod pushes;
pub mod faults;
pub mod wire;
pub mod prometheus;
pub mod bad_s3;
pub mod ledger;
pub mod golden;
mod waiting;

pub use answers::{CallTree, decode_flame_graph};
pub use client::{Client, Protocol, RpcError};
pub use pushes::{cpu_profile, now_ns, push_cpu, push_request};
pub use server::{Server, ServerOptions};
pub use waiting::{avoid_midnight, wait_until};
