//! The merger for who reads sources: that of `model`, which cannot read profiles, with a sum that can.

use flamelake_model::merge;
use flamelake_pprof::PprofSum;

/// Collects the answers of several sources to one question, as if their rows had lain in one.
pub type Merger = merge::Merger<PprofSum>;
