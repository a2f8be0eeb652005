//! The version and Git revision of this build.

use std::sync::OnceLock;

/// The Git revision and branch of this build. The binary sets them at run time, so that a new commit does not recompile this crate and all
/// that depend on it.
static ORIGIN: OnceLock<(&str, &str)> = OnceLock::new();

/// Version and origin of this binary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BuildInfo {
    /// The semantic version.
    pub version: &'static str,
    /// The Git revision. Empty if the build got none from `FLAMELAKE_REVISION` or Git, or if the program does not set it.
    pub revision: &'static str,
    /// The Git branch. Empty in the same cases as the revision.
    pub branch: &'static str,
}

impl BuildInfo {
    /// Sets the revision and branch. Call it at the very start of the program; later calls have no effect.
    pub fn set_revision_and_branch(revision: &'static str, branch: &'static str) {
        let _ = ORIGIN.set((revision, branch));
    }

    /// The build information of this binary.
    pub fn current() -> Self {
        let (revision, branch) = ORIGIN.get().copied().unwrap_or_default();
        Self { version: env!("CARGO_PKG_VERSION"), revision, branch }
    }
}

impl std::fmt::Display for BuildInfo {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.version)?;
        if self.revision.is_empty() { Ok(()) } else { write!(f, " ({})", self.revision) }
    }
}
