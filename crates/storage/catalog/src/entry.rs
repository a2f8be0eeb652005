//! Builds the shortened metadata that a catalog of format 2 stores for each block. Its size hardly depends on the number of services in the
//! block (docs/design/shards.md#the-catalog-lists-blocks).

use std::sync::Arc;

use flamelake_block::meta::BlockMeta;
use flamelake_block::shard::Shard;
use flamelake_model::label_name;
use flamelake_model::selector::{MatchOp, Matcher, Selector};

use crate::ranges::is_non_final_block_of_flush;

/// Maximum number of partitions that a block's catalog entry lists one by one. With this list, queries of small tenants can be planned
/// without reading `block.json`. If the tenant's data is split into blocks by service, the entries list no partitions at all.
const LISTED_PARTITIONS_MAX: usize = 16;

/// Returns the catalog entry for a block: its metadata without the list of files, and without a long list of partitions. Metadata that is
/// already in this form is returned unchanged.
pub(crate) fn to_catalog_entry(meta: &Arc<BlockMeta>) -> Arc<BlockMeta> {
    let partitions_max = match meta.shard.has_all_services() {
        // A large flush writes several blocks for the same range of the write-ahead log. A catalog repair can tell them apart only by their
        // services, so keep the whole list of partitions.
        true if is_non_final_block_of_flush(meta) => usize::MAX,
        true => LISTED_PARTITIONS_MAX,
        false => 0,
    };
    if meta.files.is_empty() && meta.partitions.len() <= partitions_max {
        return Arc::clone(meta);
    }
    Arc::new(meta.abridge_for_catalog(partitions_max))
}

/// The service names to which a label selector is restricted. Each name comes with its shard, which is derived from the hash of the name.
/// The list is `None` if the selector does not name its services literally.
#[derive(Debug)]
pub struct ServiceNamesInSelector<'a>(Option<Vec<(&'a str, Shard)>>);

impl<'a> ServiceNamesInSelector<'a> {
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

    /// Whether the block may contain one of the services. This checks the block's shard (the range of service hashes that it holds) and its
    /// Bloom filter of service names.
    pub fn any_may_be_in_block(&self, meta: &BlockMeta) -> bool {
        let may_hold = |(name, shard): &(&str, Shard)| {
            meta.shard.contains(*shard)
                && meta.summary.as_ref().is_none_or(|summary| summary.filter.may_have_service(name))
        };
        self.0.as_ref().is_none_or(|names| names.iter().any(may_hold))
    }
}
