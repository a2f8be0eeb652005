//! Instantiates the generic merger of the `model` crate with the code that adds up pprof profiles, because `model` cannot parse pprof.

use flamelake_model::merge;
use flamelake_pprof::PprofSum;

/// Merges the answers that several blocks and ingesters gave to one query. The result is the same as if all rows were stored together.
pub type PartialAnswerMerger = merge::QueryResultMerger<PprofSum>;
