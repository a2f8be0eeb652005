//! Adds up each partition in its own numbering, and makes a tree, a tree set or a table of functions of the results.

use flamelake_model::function_series::FunctionMatch;
use flamelake_model::function_sums::FunctionSums;
use flamelake_model::query::{PartialQuery, QueryStats, SampleFilter};
use flamelake_model::top_k::{Demand, SourceTree, TreeSet};
use flamelake_model::tree::Tree;
use flamelake_runtime::pause;
use flamelake_runtime::query_memory::{Charge, QueryMemory};
use flamelake_symbols::SymbolSource;

use crate::call_site::CallSite;
use crate::leaves::Leaves;
use crate::select::{SeriesFilter, select};
use crate::stack_filter::{function_tree, older_stacks_with_trie};
use crate::stack_sums::{StackSums, sum_stacks};
use crate::{ProfileSource, SourceError, bounds};

/// A query for the matching samples with a positive value.
pub(crate) struct TreeReader<'a> {
    pub(crate) source: &'a dyn ProfileSource,
    pub(crate) query: &'a PartialQuery,
    pub(crate) filter: &'a SampleFilter,
    pub(crate) stats: &'a mut QueryStats,
}

impl TreeReader<'_> {
    /// Returns the exact tree of function names.
    pub(crate) async fn tree(self) -> Result<Tree, SourceError> {
        let mut all = Tree::default();
        let mut add = |tree: SourceTree| {
            tree.merge_into(&mut all);
            all.memory_bytes()
        };
        self.each_tree(&mut add).await?;
        Ok(all)
    }

    /// Returns the trees of all partitions, and leaves the merging by name to the end.
    pub(crate) async fn tree_set(self, demand: &Demand) -> Result<TreeSet, SourceError> {
        let mut all = TreeSet::new(demand.clone());
        let mut add = |tree| {
            all.add(tree);
            all.fit(bounds::of_process().tree_bytes);
            if QueryMemory::current().is_frugal() {
                all.shrink();
            }
            all.memory_bytes()
        };
        self.each_tree(&mut add).await?;
        Ok(all)
    }

    /// Returns the self value and the total of each selected function.
    pub(crate) async fn function_sums(self, functions: &FunctionMatch) -> Result<FunctionSums, SourceError> {
        // Each table is less than half as long as the one before. Adding every service to one long table would take quadratic time.
        let mut tables = Vec::<FunctionSums>::new();
        let mut add = |tree: SourceTree| {
            let mut table = tree.function_sums(functions);
            while let Some(earlier) = tables.pop_if(|earlier| earlier.len() <= 2 * table.len()) {
                table.merge(earlier);
            }
            tables.push(table);
            2 * tables.iter().map(FunctionSums::memory_bytes).sum::<usize>()
        };
        self.each_tree(&mut add).await?;
        let mut all = FunctionSums::default();
        tables.into_iter().rev().for_each(|table| all.merge(table));
        bounds::check_function_points(all.len())?;
        Ok(all)
    }

    /// Passes the trees of all partitions to `add`, which returns the memory of the answer so far.
    async fn each_tree(self, add: &mut (dyn FnMut(SourceTree) -> usize + Send)) -> Result<(), SourceError> {
        let Self { source, query, filter, stats } = self;
        let (series_filter, mut charge) = (SeriesFilter::for_values(query), Charge::empty());
        for partition in select(source, &series_filter).await? {
            let symbols = function_tree(source, &partition, filter, true).await?;
            let site = resolve_site(&*symbols, filter);
            if site.is_empty() {
                continue;
            }
            let sums = StackSums::in_parts(symbols.stack_count());
            let mut values =
                sum_stacks(source, &partition, &series_filter, filter, sums, true, stats).await?.into_parts();
            if let Some(older) = (!values.is_empty()).then(|| older_stacks_with_trie(&*symbols)).flatten() {
                let stacks = older.stack_count();
                let newer = values.extract_if(.., |(stack, _)| *stack >= stacks).collect();
                let site = resolve_site(&*older, filter);
                charge.set(add(place(&*older, &site, filter, std::mem::replace(&mut values, newer)))).await;
            }
            if !values.is_empty() {
                charge.set(add(place(&*symbols, &site, filter, values))).await;
            }
            pause().await;
        }
        Ok(())
    }
}

fn resolve_site(symbols: &dyn SymbolSource, filter: &SampleFilter) -> CallSite {
    CallSite::resolve(symbols, &filter.call_site).through(symbols, filter.through.as_deref())
}

/// Puts sums by stack on the function tree.
fn place(
    symbols: &dyn SymbolSource,
    site: &CallSite,
    filter: &SampleFilter,
    mut values: Vec<(u32, i64)>,
) -> SourceTree {
    Leaves::resolve(symbols, &filter.leaf_skips).replace_stacks(symbols, site, &mut values);
    let describe = |node| (symbols.function_node_parent(node), symbols.function_node_name(node));
    match symbols.trie() {
        Some(trie) => SourceTree::on(trie, values),
        None => SourceTree::new(values, symbols.function_node_count() as usize, describe, |name| symbols.name(name)),
    }
}
