//! Debug information of native programs. Uploaded binaries are converted to symbol tables, which queries use to resolve addresses to names
//! (`docs/formats/debuginfo.md`).

mod address;
mod build_id;
mod config;
mod convert;
mod debuginfod;
mod error;
mod http;
mod known;
mod metrics;
mod names;
mod overlay;
mod rpc;
mod source;
mod source_map;
mod store;
mod symboliser;
mod table;
mod upload;
mod uses;

pub use config::SymbolizerConfig;
pub use convert::read_elf_build_id;
pub use debuginfod::DebuginfodClient;
pub use names::PerQuerySymbolTableLookup;
pub use source::SymbolisedProfileSource;
pub use symboliser::{Symboliser, SymboliserDeps};
pub use upload::DebugInfoUploads;

#[doc(hidden)]
pub use convert::{ConvertedSymbolTable, convert_elf_to_symbol_table};
