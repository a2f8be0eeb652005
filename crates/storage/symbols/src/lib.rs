//! The symbols of one partition: interned strings, functions, locations, and the two stack trees.
//!
//! A stack is a node of the location tree, so the id of its leaf identifies the whole stack. Each such node points to a node in the tree of
//! function names, from which flame graphs are built. The crate has only data structures: no I/O, no async, and no file format.

mod source;
mod table;
mod snapshot;
mod append;
mod used;

pub use flamelake_pprof::{Interner, is_same_text, unsymbolised_frame_name};
pub use snapshot::SymbolTableSnapshot;
pub use source::{
    FunctionAndLineNumber, FunctionView, LocationView, MappingView, SymbolDetailLevel, SymbolSource, SymbolTableId,
};
pub use table::{ProfileFingerprints, SymbolTable, UNSYMBOLISED_BUILD_IDS_MAX};
pub use used::{UsedStack, UsedSymbols};
