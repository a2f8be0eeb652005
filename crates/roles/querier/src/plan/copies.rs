//! The parts of a plan that the search for copies reads and changes (docs/design/copies.md).

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use flamelake_catalog::{BlockMeta, Ulid};
use flamelake_model::TimeRange;
use flamelake_model::row_origin::RowOrigin;
use flamelake_query_model::copies::{CopyFilter, ListedRows, ServiceHash, SourceRows};

use super::{BlockFilter, Catalog, Plan};

impl Plan {
    /// The times of the profiles that the query reads.
    pub(crate) fn scan_time_range(&self) -> TimeRange {
        let (from, to) = self.ingesters.query.scan_time_range();
        TimeRange::covering(from, to)
    }

    /// Lists the origins of those partitions of a block that the query reads. Returns `None` if their list cannot be read.
    pub(crate) async fn list_selected_origins(
        &self,
        catalog: &dyn Catalog,
        block: &BlockMeta,
    ) -> Option<Vec<(ServiceHash, RowOrigin)>> {
        let listed = match block.summary {
            Some(_) => Some(catalog.partition_list(&self.ingesters.tenant, block.ulid).await?),
            None => None,
        };
        let filter = BlockFilter::new(&self.ingesters.query);
        let mut all = Vec::new();
        for part in &block.partitions {
            if filter.selects(&part.service_name, &part.profile_types, part.min_time_ns, part.max_time_ns) {
                all.extend(part.list_origins().map(|origin| (ServiceHash::new(&part.service_name), origin)));
            }
        }
        for part in listed.as_deref().unwrap_or_default() {
            if filter.selects(&part.service.name, &part.service.profile_types, part.min_time_ns, part.max_time_ns) {
                all.extend(part.origins.iter().map(|origin| (ServiceHash::new(&part.service.name), *origin)));
            }
        }
        Some(all)
    }

    /// Moves the blocks that have copies into a request of their own. The cached answers of all other blocks then stay valid.
    pub(crate) fn hide_copies(&mut self, copies: BTreeMap<Ulid, Vec<ListedRows>>) {
        if copies.is_empty() {
            return;
        }
        let to_source = |(block, rows): (Ulid, _)| SourceRows { source: block.to_string(), rows };
        let copies: Vec<SourceRows> = copies.into_iter().map(to_source).collect();
        let blocks: Vec<String> = copies.iter().map(|rows| rows.source.clone()).collect();
        let moved: HashSet<&String> = blocks.iter().collect();
        self.ingesters.offered_blocks.retain(|block| !moved.contains(&block.id));
        if let Some(gateways) = &mut self.gateways {
            gateways.blocks.retain(|block| !moved.contains(block));
        }
        self.gateways.take_if(|gateways| gateways.blocks.is_empty());
        let mut query = self.ingesters.query.clone();
        query.filter.copies = Some(Arc::new(CopyFilter { head_ends: Vec::new(), copies }));
        self.with_copies = Some(self.request_blocks(blocks, query));
    }
}
