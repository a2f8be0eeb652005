//! The block format: Parquet tables with one tenant's rows and symbols, and `block.json` (docs/formats/block.md).
//!
//! Only this crate depends on the layout of the files. It has no code for queries, catalogs or wire formats.

pub mod shard;
pub mod summary;
pub mod sums;
mod log_range;
pub mod meta;
mod stored_origins;
pub mod partition;
pub mod writer;
pub mod reader;
pub mod verify;
mod table;
mod checksum;
