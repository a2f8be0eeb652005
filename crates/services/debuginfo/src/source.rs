//! Wraps a profile source to resolve native addresses with the tenant's uploaded debug information.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use flamelake_model::TimestampNs;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch, SeriesLabelsAndTimeRange};
use flamelake_query_engine::{
    BlockReader, CacheKey, PartitionContentId, PartitionInfo, ProfileSource, ProfileSourceError, QueryCacheHandle,
    for_each_function,
};
use flamelake_symbols::{SymbolDetailLevel, SymbolSource, unsymbolised_frame_name};
use hashbrown::HashMap;

use crate::build_id::BuildId;
use crate::names::{PerQuerySymbolTableLookup, TableList};
use crate::overlay::{NameLayer, NameLayerKey, NewLocation, Overlay};
use crate::symboliser::{LoadedTable, Symboliser};
use crate::table::FrameView;

/// A [`ProfileSource`] whose symbols include names for native addresses, where debug information is available.
pub struct SymbolisedProfileSource<'a> {
    source: &'a dyn ProfileSource,
    names: &'a PerQuerySymbolTableLookup,
    cache: &'a QueryCacheHandle,
    /// The partitions with native addresses that have no function names yet, by partition number.
    native: OnceLock<HashMap<u32, PartitionInfo>>,
}

impl std::fmt::Debug for SymbolisedProfileSource<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Symbolised").field("source", &self.source.name()).finish_non_exhaustive()
    }
}

impl<'a> SymbolisedProfileSource<'a> {
    /// Wraps a source for one query.
    pub fn new(
        source: &'a dyn ProfileSource,
        symbol_tables: &'a PerQuerySymbolTableLookup,
        cache: &'a QueryCacheHandle,
    ) -> Self {
        Self { source, names: symbol_tables, cache, native: OnceLock::new() }
    }

    fn native(&self, part: u32) -> Option<&PartitionInfo> {
        let find = || {
            let partitions = self.source.partitions().into_iter();
            partitions.filter(|info| !info.native_build_ids.is_empty()).map(|info| (info.part, info)).collect()
        };
        self.native.get_or_init(find).get(&part)
    }

    async fn find_tables(&self, part: u32) -> Result<TableList, ProfileSourceError> {
        let Some(partition) = self.native(part) else { return Ok(TableList::default()) };
        Ok(self.names.find_tables(&partition.native_build_ids).await?)
    }

    async fn overlay(&self, part: u32, tables: &TableList) -> Result<Overlay, ProfileSourceError> {
        let base = self.source.symbols(part, SymbolDetailLevel::Locations).await?;
        let key = match self.native(part).and_then(|partition| partition.rows_id) {
            Some(block @ PartitionContentId::Block(..)) => Some(NameLayerKey::Block(block, tables.version())),
            _ => base.table_id().map(|id| NameLayerKey::Head(id, tables.version())),
        };
        let mut layer = key.as_ref().and_then(|key| self.cache.get::<NameLayer>(key)).unwrap_or_default();
        if layer.stack_count() < base.stack_count() {
            self.extend(Arc::make_mut(&mut layer), &*base, tables).await?;
            match &key {
                Some(key @ NameLayerKey::Head(..)) => _ = self.cache.try_insert_for_next_minute(key, &layer),
                Some(key) => _ = self.cache.try_insert(key, &layer),
                None => {}
            }
        }
        Ok(Overlay { base, layer })
    }

    /// Resolves the native addresses of the stacks that are not in the cached names yet, and adds these stacks.
    async fn extend(
        &self,
        layer: &mut NameLayer,
        base: &dyn SymbolSource,
        tables: &TableList,
    ) -> Result<(), ProfileSourceError> {
        let Some(symboliser) = &self.names.symboliser else { return Ok(()) };
        let locations = layer.find_new_locations(base);
        let mut by_id: BTreeMap<BuildId, Vec<NewLocation>> = BTreeMap::new();
        for at in locations.iter().filter(|at| !at.has_lines) {
            if let Some(id) = BuildId::from_mapping(base.mapping(at.mapping).build_id) {
                by_id.entry(id).or_default().push(*at);
            }
        }
        for (id, version) in &tables.0 {
            if let Some(unnamed) = by_id.get(id)
                && let Some(table) = symboliser.table(&self.names.tenant, id, *version).await?
            {
                resolve(symboliser, &table, base, unnamed, layer).await?;
            }
        }
        layer.add_stacks(base, &locations).await;
        Ok(())
    }
}

/// Adds frames for the locations of one binary. An address that is not in the symbol table is named after the binary and the address.
async fn resolve(
    symboliser: &Symboliser,
    table: &Arc<LoadedTable>,
    base: &dyn SymbolSource,
    locations: &[NewLocation],
    layer: &mut NameLayer,
) -> Result<(), ProfileSourceError> {
    let address = |at: &NewLocation| {
        let in_file = table.layout.address_in_file(at.address, &base.mapping(at.mapping));
        // No address range of a symbol table contains `u64::MAX`, so an address outside the file stays unresolved.
        in_file.unwrap_or(u64::MAX)
    };
    let addresses: Vec<u64> = locations.iter().map(address).collect();
    let mut each = |at: usize, frame: FrameView<'_>| layer.add_frame(locations[at], frame);
    symboliser.frames(table, &addresses, &mut each).await?;
    for (at, in_file) in locations.iter().zip(addresses) {
        if !layer.is_resolved(*at) {
            let address = if in_file == u64::MAX { at.address } else { in_file };
            let name = unsymbolised_frame_name(base.mapping(at.mapping).filename, address);
            layer.add_frame(*at, FrameView { function: &name, system_name: &name, filename: "", line: 0 });
        }
    }
    Ok(())
}

#[async_trait]
impl ProfileSource for SymbolisedProfileSource<'_> {
    fn name(&self) -> String {
        self.source.name()
    }

    fn sums(&self) -> Option<&BlockReader> {
        self.source.sums()
    }

    fn partitions(&self) -> Vec<PartitionInfo> {
        self.source.partitions()
    }

    async fn series(&self, part: u32) -> Result<Arc<[SeriesLabelsAndTimeRange]>, ProfileSourceError> {
        self.source.series(part).await
    }

    async fn profiles(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn for<'r> FnMut(u32, &'r [ProfileRow]) + Send),
    ) -> Result<(), ProfileSourceError> {
        self.source.profiles(part, series, from, to, sink).await
    }

    async fn samples(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        columns: OptionalSampleColumns,
        sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
    ) -> Result<(), ProfileSourceError> {
        self.source.samples(part, series, from, to, columns, sink).await
    }

    async fn summed(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
    ) -> Result<(), ProfileSourceError> {
        self.source.summed(part, series, from, to, sink).await
    }

    async fn symbols(&self, part: u32, detail: SymbolDetailLevel) -> Result<Arc<dyn SymbolSource>, ProfileSourceError> {
        let tables = self.find_tables(part).await?;
        if tables.0.is_empty() {
            return self.source.symbols(part, detail).await;
        }
        Ok(Arc::new(self.overlay(part, &tables).await?))
    }

    async fn debug_info_version(&self, part: u32) -> Result<Option<CacheKey>, ProfileSourceError> {
        Ok(self.find_tables(part).await?.version())
    }

    async fn functions(
        &self,
        part: u32,
        sink: &mut (dyn for<'r> FnMut(&'r str, &'r str) + Send),
    ) -> Result<(), ProfileSourceError> {
        if self.names.symboliser.is_none() || self.native(part).is_none() {
            return self.source.functions(part, sink).await;
        }
        let symbols = self.symbols(part, SymbolDetailLevel::Locations).await?;
        for_each_function(&*symbols, sink).await;
        Ok(())
    }
}
