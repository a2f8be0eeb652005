//! Converts pprof bytes to *profile frames*, the normalised form that is sent to ingesters. It also merges samples back into pprof. No I/O,
//! no async.
//!
//! For ingestion, each thread reuses one [`Decoder`]. It starts with `decode` (decompress and scan), or with `take` for the [`Tables`] of
//! other formats. The remaining steps are `language` → `validate` → `fix_go` → `normalise` → `split` → `into_frames`.
//!
//! For queries, [`PprofBuilder`] merges samples and writes pprof.

mod error;
mod texts;
pub mod inflate;
pub mod reader;
pub mod scan;
mod list_interner;
mod short_varints;
mod validate;
mod language;
mod id_map;
mod stack_ids;
mod sample_types;
mod go_fixes;
mod demangle;
mod function_names;
mod script_frames;
mod numeric_ids;
mod prune;
mod unnamed;
mod normalise;
mod split;
mod decoder;
pub mod frame;
mod series_labels;
mod write;
mod merge;
mod sum;
mod coverage;
mod truncate;
mod tables;
mod append;
mod dot;

pub use append::{FieldValue, append_field};
pub use coverage::Coverage;
pub use decoder::{Decoder, ProfileStats};
pub use dot::{DOT_NODES_DEFAULT, DOT_SOURCE_NODES, dot};
pub use error::{DecodeError, RejectReason};
pub use go_fixes::is_go_instance;
pub use language::Language;
pub use merge::{FunctionParts, LABEL_MARKER, MappingParts, MappingRef, PprofBuilder, PprofMeta};
pub use series_labels::{sanitise_type_part, series_fingerprint, series_labels};
pub use split::{Split, SplitGroup};
pub use sum::PprofSum;
pub use tables::{FunctionRow, MappingRow, ProfileHeader, SymbolFlags, Tables, TablesBuilder};
pub use truncate::ExpectedTruncation;
pub use unnamed::unnamed_frame;
pub use validate::ProfileLimits;
pub use write::finish_encoded;
