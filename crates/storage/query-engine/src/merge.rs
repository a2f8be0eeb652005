//! Defines the type that merges partial query results. The generic merger is in `query-model`, which cannot parse pprof. So this module
//! supplies it with the code that adds up pprof profiles.

use flamelake_pprof::PprofMerger;
use flamelake_query_model::merge;

/// Merges the answers that several blocks and ingesters gave to one query. The result is the same as if all rows were stored together.
pub type PartialAnswerMerger = merge::QueryResultMerger<PprofMerger>;
