//! Other people's programs work with the API and with the stored files (promise P7 of `ARCHITECTURE.md`).

mod cluster_golden;
mod documented_trees;
mod duckdb;
mod existing_clients;
mod golden;
mod grafana;
mod grpc_clients;
mod legacy_http;
mod pgo;
mod prometheus;
mod protocols;
mod proxy;
mod recording_rules;
mod sql;
mod vcs;
