//! Stack frames of bundled JavaScript, and the ids of the source maps that resolve them (docs/native.md#bundled-javascript).

use xxhash_rust::xxh3::xxh3_128;

/// A JavaScript function and its position in a file. Lines and columns count from 1.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct JavaScriptStackFrame {
    /// The name of the function.
    pub function: String,
    /// The path or URL of the file.
    pub file: String,
    /// The line at which the function begins.
    pub start_line: u32,
    /// The function's start column as reported by V8, which is usually the parenthesis before its parameters. 0 = unknown.
    pub start_column: u32,
    /// The sampled line.
    pub line: u32,
}

/// Returns the id under which a script's source map is stored. The id has the form of a build id, so source maps are uploaded and deleted
/// like binaries.
pub fn source_map_id(service: &str, version: &str, script: &str) -> String {
    format!("{:032x}", xxh3_128([service, version, script].join("\0").as_bytes()))
}

/// Returns a hash of a source map's content. If a corrected map is uploaded for the same script, the hash distinguishes the two versions.
/// An upload sends the hash as `otel_file_id`.
pub fn source_map_content_hash(map: &[u8]) -> String {
    format!("{:032x}", xxh3_128(map))
}
