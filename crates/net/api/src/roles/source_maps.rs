//! The interface through which a distributor resolves JavaScript stack frames with uploaded source maps.

use async_trait::async_trait;
use flamelake_debug_files::source_map::JavaScriptStackFrame;
use flamelake_model::TenantId;

/// The result of looking up the stack frames of one profile in source maps.
#[derive(Clone, Debug, Default)]
pub struct SourceMapLookupResult {
    /// The original source position of each frame, or `None` if no map covers the frame. Empty if the maps could not be read.
    pub frames: Vec<Option<JavaScriptStackFrame>>,
    /// An explanation for the user if a source map of one of the scripts could not be applied.
    pub problem: Option<String>,
}

/// The source maps of all tenants.
#[async_trait]
pub trait SourceMaps: std::fmt::Debug + Send + Sync {
    /// Looks up the original positions of one profile's frames. Maps that cannot be read quickly are skipped, because missing names must
    /// not fail a push.
    async fn find_originals(
        &self,
        tenant: &TenantId,
        service: &str,
        version: &str,
        frames: &[JavaScriptStackFrame],
    ) -> SourceMapLookupResult;
}
