//! Offers recently flushed blocks to the ingesters that wrote them, which may still have their rows in memory (docs/design/queries.md#the-last-hour).

#![deny(clippy::wildcard_enum_match_arm)]

use std::collections::HashSet;

use flamelake_api::roles::{FlushedBlock, IngesterQuery, StoreGatewayQuery};
use flamelake_catalog::BlockMeta;
use flamelake_query_model::query::{Query, Reads};

use super::Plan;

/// Returns `None` if only a store-gateway can answer `query` for this block.
pub(super) fn to_offered_block(block: &BlockMeta, query: &Query) -> Option<FlushedBlock> {
    let is_flushed = block.level == 0 && block.sources.is_empty() && !block.is_hourly;
    let range = block.log_ranges.first().filter(|_| is_flushed && is_same_in_memory(query.reads()))?;
    Some(FlushedBlock { id: block.ulid.to_string(), log: range.log.clone() })
}

/// Whether the rows in an ingester's memory give the same answer as their block.
fn is_same_in_memory(reads: Reads<'_>) -> bool {
    match reads {
        // All rows of a service share one symbol table there, so it also has the names of other blocks, even of deleted ones.
        Reads::FunctionNames => false,
        Reads::Metadata | Reads::Labels { .. } | Reads::Rows { .. } | Reads::Totals | Reads::Pushes(_) => true,
        Reads::SpanIds | Reads::StacksOfEachProfile | Reads::Sums(_) | Reads::SumsOverTime(_) => true,
    }
}

impl Plan {
    /// Builds the request for the offered blocks that no ingester has answered for. Returns `None` if there are no such blocks.
    pub(crate) fn request_declined_blocks(&self, answered: &[String]) -> Option<StoreGatewayQuery> {
        let IngesterQuery { offered_blocks, query, .. } = &self.ingesters;
        let answered: HashSet<&String> = answered.iter().collect();
        let offered = offered_blocks.iter().map(|block| &block.id);
        let blocks: Vec<_> = offered.filter(|id| !answered.contains(id)).cloned().collect();
        (!blocks.is_empty()).then(|| self.request_blocks(blocks, query.clone()))
    }
}
