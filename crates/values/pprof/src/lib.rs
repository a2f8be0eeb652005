//! Converts pprof bytes to *profile frames*, the normalised form that is sent to ingesters. It also merges samples back into pprof. No I/O,
//! no async.
//!
//! For ingestion, each thread reuses one [`ProfileDecoder`]. It starts by decompressing and scanning a pprof body, or with the
//! [`ProfileTables`] of another format. It then detects the language, and validates, repairs and normalises the profile. Finally, it groups
//! the samples by their labels and writes one profile frame per service.
//!
//! For queries, [`PprofBuilder`] merges samples and writes pprof.

mod error;
mod texts;
pub mod inflate;
pub mod reader;
pub mod scan;
mod list_interner;
mod lookahead;
mod short_varints;
mod validate;
mod language;
mod id_map;
mod stack_ids;
mod type_id;
mod sample_types;
mod go_fixes;
mod demangle;
mod function_names;
mod script_frames;
mod numeric_ids;
mod prune;
mod normalise;
mod split;
mod decoder;
pub mod frame;
mod counters;
mod series_labels;
mod write;
pub mod repairing_prost;
mod merge;
mod interner;
mod stack_tree;
mod partial;
mod coverage;
mod truncate;
mod tables;
mod append;

pub use append::{ProtobufFieldValue, append_field};
pub use counters::Counters;
pub use coverage::ProfileTimeMetadata;
pub use decoder::{ProfileDecoder, ProfileStats};
pub use error::{DecodeError, RejectReason};
pub use flamelake_frame_names::unnamed_frame::unsymbolised_frame_name;
pub use go_fixes::is_go_generic_instantiation;
pub use interner::{Interner, is_same_text};
pub use language::Language;
pub use merge::{
    FunctionToIntern, GoPgoOptions, LABEL_MARKER_FUNCTION_NAME, MappingDescriptor, MappingRef, PprofBuilder,
    PprofMetadata,
};
pub use partial::PartialProfile;
pub use series_labels::{intern_series_labels, series_fingerprint, series_labels};
pub use split::{GroupLabel, SameLabelSampleGroup, SamplesGroupedByLabels};
pub use stack_tree::EMPTY_STACK;
pub use tables::{
    FunctionId, FunctionRow, LocationId, MappingId, MappingRow, ProfileHeader, ProfileTables, ProfileTablesBuilder,
    SymbolFlags,
};
pub use truncate::{FlameGraphCutoff, SamplesDifferFromFlameGraph};
pub use type_id::sanitise_profile_type_part;
pub use validate::ProfileLimits;
pub use write::{ReencodingRequired, UnsymbolisedLocationPolicy, try_append_pprof_metadata};
