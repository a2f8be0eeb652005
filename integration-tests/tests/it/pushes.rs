//! Every format and every sender is accepted, and keeps its values and names.

mod corpus;
mod datadog;
mod debuginfo;
mod debuginfod;
mod everyday_input;
mod kinds;
mod files;
mod ingest;
pub(crate) mod otlp;
mod pprof_files;
mod pull;
mod pushed_values;
mod recorded_profiles;
mod sdks;
mod source_maps;
