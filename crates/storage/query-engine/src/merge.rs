//! Combines the merger of `model`, which cannot parse pprof, with an implementation that adds up pprof profiles.

use flamelake_model::merge;
use flamelake_pprof::PprofSum;

/// Merges the answers of several sources to one query. The result is the same as if all rows were in one source.
pub type Merger = merge::Merger<PprofSum>;
