//! The lifecycle of a process in a cluster: the order in which it starts and stops, and its registration in the ring. This crate also
//! finds the members that the roles call, and recovers the logs of lost ingesters.
//!
//! The server and the simulation both use this crate. All calls to other processes go through [`MemberConnector`], and all time comes from
//! a clock. The crate does not depend on settings, ports or routes.

mod lifecycle;
mod cluster;
mod registration;
mod admission;
mod health;
mod sharding_rules;
mod announcements;
mod members;
mod ring_view;
mod recovery;
mod remote;
mod grpc;
mod member_rpc;
mod broadcasts;

pub use broadcasts::ClusterRequestBroadcaster;
pub use cluster::{Cluster, ClusterConfig, ClusterDeps, LeaveRingOutcome};
pub use grpc::GrpcMemberConnector;
pub use health::OwnHealth;
pub use lifecycle::{LifecycleError, ProcessLifecycle};
pub use member_rpc::member_list_grpc_service;
pub use members::LocalRingView;
pub use remote::MemberConnector;
pub use ring_view::{KnownIngester, VersionedIngesterList};
