//! The distributor accepts profiles. It decodes, validates and limits them, splits them into series, and routes them to ingesters. It
//! acknowledges a profile only after an ingester has made it durable.
//!
//! The distributor's only state is rate limits and counters. It does not depend on write-ahead logs, the ingesters' memory, blocks or
//! queries. It calls ingesters only through `api::roles`, and sends them normalised profiles in an internal encoding (profile frames),
//! never pprof.

mod service;
mod rpc;
mod otlp;
mod http;
mod reports;
mod arrivals;
mod late_arrivals;
mod deletes;
mod cardinality;
mod file;
mod batch;
mod split;
mod push;
mod quota;
mod report;
mod route;
mod call_batches;
mod shard_rates;
mod request;
mod core_permit;
mod workers;
mod prepare;
mod declarations;
mod outcome;
mod sent_profiles;
mod distributors;
mod limits;
mod labels;
mod relabel;
mod usage;
mod costs;
mod service_version;
mod profile_id;
mod rate_limit;
mod active_series;
mod label_values;
mod sample_labels;
mod per_tenant;
mod inflight;
mod config;
mod metrics;
mod refusals;
mod error;

pub use arrivals::read_arrivals;
pub use batch::PushBatch;
pub use config::DistributorConfig;
pub use deletes::PushStatisticsEraser;
pub use distributors::DistributorCountFn;
pub use error::{DiscardReason, PushError};
pub use file::decode_profile_file;
pub use flamelake_formats::{IncomingSeries, ProfileContent, UnvalidatedProfile};
pub use http::{decode_ingest_body, ingest_routes};
pub use otlp::explain_old_otlp_path;
pub use reports::routes_for_push_statistics;
pub use route::{IngesterRouter, IngesterRouterDeps};
pub use rpc::{decode_otlp_export, register_push_methods};
pub use service::{Distributor, DistributorDeps};
