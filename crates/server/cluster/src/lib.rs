//! The life of a process in a cluster: in which order it starts and stops, when others may rely on it, whom its roles call, and who recovers the
//! log of an ingester that is lost.
//!
//! The server and the simulation are both built on it. What leaves the process goes through [`Remote`], time through a clock.
//! Knows no settings, no ports and no routes.

mod life;
mod cluster;
mod registration;
mod gate;
mod members;
mod ring_view;
mod recovery;
mod remote;
mod grpc;
mod note;

pub use cluster::{Cluster, ClusterConfig, ClusterDeps};
pub use grpc::GrpcRemote;
pub use life::{Life, LifeError};
pub use members::RingMembers;
pub use note::member_service;
pub use remote::Remote;
pub use ring_view::{KnownIngester, RingView};
