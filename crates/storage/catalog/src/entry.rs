//! The entry of a block in a catalog of format 2, whose size hardly depends on the number of services
//! (docs/design/shards.md#the-catalog-lists-blocks).

use std::sync::Arc;

use flamelake_block::meta::BlockMeta;
use flamelake_block::shard::Shard;
use flamelake_model::label_name;
use flamelake_model::selector::{MatchOp, Matcher, Selector};

use crate::ranges::is_part_of_a_flush;

/// Maximum number of partitions that a catalog entry lists in full, unless the block is a shard. Queries of small
/// tenants can thus be planned without reading `block.json`.
const LISTED_PARTITIONS_MAX: usize = 16;

/// Returns the catalog entry for a block: its metadata without the list of files, and without a long list of partitions. Metadata that is
/// already in this form is returned unchanged.
pub(crate) fn to_catalog_entry(meta: &Arc<BlockMeta>) -> Arc<BlockMeta> {
    let partitions_max = match meta.shard.is_whole() {
        // Keep all partitions, because a repair can distinguish the blocks of one flush only by their services.
        true if is_part_of_a_flush(meta) => usize::MAX,
        true => LISTED_PARTITIONS_MAX,
        false => 0,
    };
    if meta.files.is_empty() && meta.partitions.len() <= partitions_max {
        return Arc::clone(meta);
    }
    Arc::new(meta.abridged(partitions_max))
}

/// The services to which a selector is restricted, each with its shard. The list is `None` if the selector does not
/// name its services literally.
#[derive(Debug)]
pub struct NamedServices<'a>(Option<Vec<(&'a str, Shard)>>);

impl<'a> NamedServices<'a> {
    /// Extracts the service names from a matcher such as `service_name="a"` or `service_name=~"a|b"`.
    pub fn from_selector(selector: &'a Selector) -> Self {
        let is_literal = |c: char| c.is_alphanumeric() || "|_-/:".contains(c);
        let names = |matcher: &'a Matcher| match matcher.op() {
            MatchOp::Equal => Some(vec![matcher.value()]),
            MatchOp::Matches if matcher.value().chars().all(is_literal) => Some(matcher.value().split('|').collect()),
            _ => None,
        };
        let on_service = selector.matchers().iter().filter(|matcher| matcher.name() == label_name::SERVICE_NAME);
        let fewest = on_service.filter_map(names).min_by_key(Vec::len);
        Self(fewest.map(|names| names.into_iter().map(|name| (name, Shard::for_service(name))).collect()))
    }

    /// Whether the block may contain one of the services, according to its shard and its Bloom filter.
    pub fn may_be_in(&self, meta: &BlockMeta) -> bool {
        let may_hold = |(name, shard): &(&str, Shard)| {
            meta.shard.contains(*shard)
                && meta.summary.as_ref().is_none_or(|summary| summary.filter.may_have_service(name))
        };
        self.0.as_ref().is_none_or(|names| names.iter().any(may_hold))
    }
}
