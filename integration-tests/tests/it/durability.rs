//! An acknowledged profile is never lost and counts once, whatever fails (promises P1, P2 and P6 of `ARCHITECTURE.md`).

mod agent_retries;
mod bad_store;
mod cluster_late_news;
mod cluster_ledger;
mod cluster_network;
mod damage;
pub(crate) mod disk_full;
mod etcd_quota;
mod kill_points;
mod ledger;
mod lost_ingester;
pub(crate) mod old_stores;
mod restart;
mod retries;
pub(crate) mod retries_elsewhere;
mod copies;
pub(crate) mod s3;
mod single_server;
mod stores;
mod supervision;
