//! Adds up the exact cost of each function in the profiles that a query selects, and ranks functions and packages by cost.

mod lines;
mod services;

use std::collections::{BTreeMap, BTreeSet};

use flamelake_call_tree::table::{FunctionNumbering, FunctionTable, SelfAndTotalPair};
use flamelake_frame_kinds::package::{is_system_binary, package_of};
use flamelake_frame_names::unnamed_frame::find_binary_of_address;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_query_model::function_series::SelfOrTotal;
use foldhash::HashSet;

pub use self::services::add_service_counts_to_rows;
use crate::cost::{RawAndWeightedCost, SelfAndTotalCost};
use crate::reading::AggregatedProfileValue;
use crate::report::{BinaryWithoutSymbolsRow, FunctionRow, PackageRow};
use crate::shell::quote_for_shell;

/// A report lists at most this many binaries whose frames are only addresses, because their symbols are missing.
const BINARIES_MAX: usize = 20;
/// The usual frames in brackets that are not binaries.
const NOT_BINARIES: [&str; 3] = ["[unknown]", "[truncated]", "[vdso]"];
/// A ranking drops its cheap rows whenever it has collected at least this many.
const RANKED_AT_ONCE: usize = 4096;

/// The cost of each function, summed over the whole time range of a query.
#[derive(Debug, Default)]
pub struct FunctionCostTable {
    functions: FunctionNumbering,
    /// The costs of each function, by its number.
    costs: Vec<SelfAndTotalCost>,
    own: RawAndWeightedCost,
}

/// The costliest rows of a table up to a limit, and the number of rows before that limit was applied.
#[derive(Debug, Default)]
pub struct TopRows<T> {
    /// The rows within the limit, the costliest first.
    pub rows: Vec<T>,
    /// The number of rows before the limit was applied.
    pub found: usize,
}

impl FunctionCostTable {
    /// Adds the table of one weight group. `profile_weight` converts its values to a rate or an average, such as cores. The table must be
    /// that of the whole group, or else rounding would depend on how the profiles are stored.
    pub fn add_function_costs(&mut self, table: &FunctionTable, profile_weight: f64) {
        let Self { functions, costs, .. } = self;
        let weigh = |sum| RawAndWeightedCost::from_sample_sum_and_multiplier(sum, profile_weight);
        let mut own_sum = 0_i64;
        let mut add = |function: usize, [own, total]: SelfAndTotalPair| {
            costs.resize(costs.len().max(function + 1), SelfAndTotalCost::default());
            costs[function] += SelfAndTotalCost { own: weigh(own), total: weigh(total) };
            own_sum = own_sum.wrapping_add(own);
        };
        for (_, rows) in table.rows() {
            functions.add_table(rows, &mut add);
        }
        self.own += weigh(own_sum);
    }

    /// Lists the numbers of the functions that have a cost.
    fn list_numbers(&self) -> impl Iterator<Item = usize> {
        (0..self.costs.len()).filter(|function| self.costs[*function] != SelfAndTotalCost::default())
    }

    /// Lists the functions in the order of their names. Sums of costs need a fixed order to round alike each time.
    fn sort_by_name(&self, numbers: impl Iterator<Item = usize>) -> impl Iterator<Item = (&str, SelfAndTotalCost)> {
        let mut named: Vec<_> = numbers.map(|function| (self.functions.name(function), function)).collect();
        // The stable sort is faster here, because the names come in sorted runs.
        named.sort_by_key(|(name, _)| *name);
        named.into_iter().map(|(name, function)| (name, self.costs[function]))
    }

    /// The names of all functions in the table, in no particular order.
    pub fn function_names(&self) -> impl Iterator<Item = &str> {
        self.list_numbers().map(|function| self.functions.name(function))
    }

    /// Lists each function with the share of all stacks that contain it, in no particular order.
    pub fn list_total_shares(&self) -> impl Iterator<Item = (&str, f64)> {
        self.list_numbers()
            .map(|function| (self.functions.name(function), self.costs[function].total.value / self.own.value))
    }

    /// Returns the sum of the self costs of all functions in the table. If no function was filtered out, that is the cost of all stacks.
    pub fn sum_self_costs(&self) -> RawAndWeightedCost {
        self.own
    }

    /// Estimates the memory that the table and its rankings use.
    pub fn memory_bytes(&self) -> usize {
        const RANKED_BYTES: usize = 32;
        let row_bytes = size_of::<SelfAndTotalCost>() + RANKED_BYTES;
        self.functions.memory_bytes() + self.costs.len() * row_bytes
    }

    /// Ranks the matching functions by the cost that `rank_by` selects. Ties are broken by the other cost, then by name. The
    /// rows' counts of services are left at 0; see [`add_service_counts_to_rows`].
    pub fn rank_functions(
        &self,
        selector: &FunctionSelector,
        rank_by: SelfOrTotal,
        max_rows: usize,
        total_for_shares: &AggregatedProfileValue,
    ) -> TopRows<FunctionRow> {
        let key = |function: &usize| {
            let SelfAndTotalCost { own, total } = &self.costs[*function];
            if rank_by == SelfOrTotal::Own { (own.value, total.value) } else { (total.value, own.value) }
        };
        let order = |one: &usize, other: &usize| {
            let by_name = || self.functions.name(*one).cmp(self.functions.name(*other));
            key(other).0.total_cmp(&key(one).0).then(key(other).1.total_cmp(&key(one).1)).then_with(by_name)
        };
        let is_selected = |function: &usize| {
            matches!(selector, FunctionSelector::All) || selector.matches(self.functions.name(*function))
        };
        let mut ranked = Vec::new();
        let mut best_dropped = None;
        let mut found = 0;
        for row in self.list_numbers().filter(is_selected) {
            found += 1;
            if best_dropped.as_ref().is_some_and(|dropped| order(&row, dropped).is_gt()) {
                continue;
            }
            ranked.push(row);
            if ranked.len() >= max_rows.saturating_mul(2).max(RANKED_AT_ONCE) {
                best_dropped = Some(*ranked.select_nth_unstable_by(max_rows, order).1);
                ranked.truncate(max_rows);
            }
        }
        ranked.sort_unstable_by(order);
        ranked.truncate(max_rows);
        let row = |function: &usize| FunctionRow {
            function: self.functions.name(*function).to_owned(),
            own: self.costs[*function].own.with_share_of(total_for_shares),
            total: self.costs[*function].total.with_share_of(total_for_shares),
            ..FunctionRow::default()
        };
        TopRows { rows: ranked.iter().map(row).collect(), found }
    }

    /// Ranks the packages by the summed self costs of their functions. The field `services` of each row is left at 0;
    /// [`add_service_counts_to_rows`] fills it.
    pub fn rank_packages_by_self_cost(
        &self,
        max_rows: usize,
        total_for_shares: &AggregatedProfileValue,
    ) -> TopRows<PackageRow> {
        let mut packages: BTreeMap<&str, RawAndWeightedCost> = BTreeMap::new();
        for (name, costs) in self.sort_by_name(self.with_own_cost()) {
            *packages.entry(package_of(name)).or_default() += costs.own;
        }
        let mut ranked: Vec<(&str, RawAndWeightedCost)> = packages.into_iter().collect();
        ranked.sort_by(|(_, one), (_, other)| other.value.total_cmp(&one.value));
        let row = |(name, cost): &(&str, RawAndWeightedCost)| PackageRow {
            package: (*name).to_owned(),
            own: cost.with_share_of(total_for_shares),
            services: 0,
        };
        TopRows { rows: ranked.iter().take(max_rows).map(row).collect(), found: ranked.len() }
    }

    /// Whether a function with a self cost has a name such as `[shop]`, which can stand for the addresses of a binary.
    pub fn may_have_joined_addresses(&self) -> bool {
        let mut names = self.with_own_cost().map(|function| self.functions.name(function));
        names.any(|name| name.starts_with('[') && name.ends_with(']') && !NOT_BINARIES.contains(&name))
    }

    /// Ranks the binaries that lack symbols by the self costs of their unresolved frames. Such a frame has only an address, as in
    /// `shop!0x1a2b`.
    pub fn rank_binaries_without_symbols(
        &self,
        total_for_shares: &AggregatedProfileValue,
    ) -> Vec<BinaryWithoutSymbolsRow> {
        let addresses =
            self.with_own_cost().filter(|function| find_binary_of_address(self.functions.name(*function)).is_some());
        let mut binaries: BTreeMap<&str, RawAndWeightedCost> = BTreeMap::new();
        for (name, costs) in self.sort_by_name(addresses) {
            // Skip mappings of the kernel, such as `[vdso]`, because users cannot upload debug information for them.
            if let Some(binary) = find_binary_of_address(name).filter(|binary| !binary.starts_with('[')) {
                *binaries.entry(binary).or_default() += costs.own;
            }
        }
        let mut ranked: Vec<_> = binaries.into_iter().collect();
        ranked.sort_by(|(_, one), (_, other)| other.value.total_cmp(&one.value));
        let row = |(binary, cost): (&str, RawAndWeightedCost)| BinaryWithoutSymbolsRow {
            binary: binary.to_owned(),
            own: cost.with_share_of(total_for_shares),
            is_from_distribution: is_system_binary(binary),
            command: format!("flamelake debuginfo upload {}", quote_for_shell(&format!("./{binary}"))),
        };
        ranked.into_iter().take(BINARIES_MAX).map(row).collect()
    }

    /// Lists the functions whose costs make up these packages.
    pub fn list_functions_in_packages(&self, packages: &[PackageRow]) -> BTreeSet<String> {
        let listed: HashSet<&str> = packages.iter().map(|row| row.package.as_str()).collect();
        self.with_own_cost()
            .map(|function| self.functions.name(function))
            .filter(|name| listed.contains(package_of(name)))
            .map(str::to_owned)
            .collect()
    }

    fn with_own_cost(&self) -> impl Iterator<Item = usize> {
        (0..self.costs.len()).filter(|function| !self.costs[*function].own.is_zero())
    }
}

#[cfg(test)]
mod tests {
    use flamelake_call_tree::top_k::TrieSum;
    use flamelake_call_tree::tree::Tree;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::report::tests::cores;

    /// Builds a table from entries of service, function, own sum and total.
    fn sums(rows: &[(&str, &str, i64, i64)], is_by_service: bool) -> FunctionTable {
        let mut table = FunctionTable::default();
        for same in rows.chunk_by(|row, next| row.0 == next.0) {
            let rows = same.iter().map(|&(_, function, own, total)| (function, [own, total]));
            table.add_rows(is_by_service.then(|| same[0].0.into()), rows.collect());
        }
        table
    }

    #[test]
    fn functions_and_packages_are_ranked_by_weighted_value_and_count_their_services() {
        let shop = [("shop", "json.Decode", 10, 10), ("shop", "json.Encode", 20, 20), ("shop", "main.run", 0, 30)];
        let bank = [("bank", "json.Encode", 0, 2), ("bank", "main.run", 8, 10), ("bank", "memcpy", 2, 2)];
        let mut table = FunctionCostTable::default();
        let total = cores(2.0);
        table.add_function_costs(&sums(&shop, false), 1.0 / 30.0);
        table.add_function_costs(&sums(&bank, false), 0.1);
        let mut functions = table.rank_functions(&FunctionSelector::All, SelfOrTotal::Own, 3, &total);
        let mut packages = table.rank_packages_by_self_cost(9, &total);
        for service in [shop, bank] {
            add_service_counts_to_rows(&sums(&service, true), &mut functions.rows, &mut packages.rows);
        }
        let line = |row: &FunctionRow| format!("{} {} {} {}", row.function, row.own.sum, row.own.text, row.services);
        let lines: Vec<String> = functions.rows.iter().map(line).collect();
        assert_eq!(lines, ["main.run 8 0.800 cores 2", "json.Encode 20 0.667 cores 2", "json.Decode 10 0.333 cores 1"]);
        assert_eq!((functions.found, functions.rows[0].total.share), (4, 1.0));
        let lines: Vec<String> =
            packages.rows.iter().map(|row| format!("{} {} {}", row.package, row.own.text, row.services)).collect();
        assert_eq!(lines, ["json 1.00 cores 1", "main 0.800 cores 1", "(no package) 0.200 cores 1"]);
        assert_eq!(
            table.list_functions_in_packages(&packages.rows[..1]).into_iter().collect::<Vec<_>>(),
            ["json.Decode", "json.Encode"]
        );
        let named = FunctionSelector::Names(["memcpy".to_owned(), "json.Encode".to_owned()].into());
        let by_total = table.rank_functions(&named, SelfOrTotal::Total, 1, &total);
        assert_eq!((by_total.rows[0].function.as_str(), by_total.found), ("json.Encode", 2));
    }

    const NAMES: [&str; 6] = ["json.Decode", "json.Encode", "main.run", "main.stop", "memcpy", "shop!0x1f"];

    fn draw_tree(random: &mut StdRng) -> (String, TrieSum) {
        let mut tree = Tree::new();
        for _ in 0..random.random_range(1..4) {
            let stack: Vec<_> =
                (0..random.random_range(1..4)).map(|_| NAMES[random.random_range(0..NAMES.len())]).collect();
            tree.add(stack, random.random_range(1..4));
        }
        (format!("s{}", random.random_range(0..3)), TrieSum::from(&tree))
    }

    /// Makes one table of each `part_size` trees, and merges those.
    fn join(trees: &[(String, TrieSum)], part_size: usize, is_by_service: bool) -> FunctionTable {
        let mut table = FunctionTable::default();
        for trees in trees.chunks(part_size) {
            let mut part = FunctionTable::default();
            for (service, tree) in trees {
                part.add_rows(
                    is_by_service.then(|| service.as_str().into()),
                    (&tree.fold_rows(&FunctionSelector::All)).into(),
                );
            }
            table.merge(part);
        }
        table
    }

    #[test]
    fn the_rows_do_not_depend_on_how_a_table_was_divided() {
        let total = cores(2.0);
        for seed in 0..50 {
            let mut random = StdRng::seed_from_u64(seed);
            let groups = [0.1, 0.7].map(|weight| ((0..4).map(|_| draw_tree(&mut random)).collect::<Vec<_>>(), weight));
            let describe = |part_size: usize| {
                let mut table = FunctionCostTable::default();
                for (trees, weight) in &groups {
                    table.add_function_costs(&join(trees, part_size, false), *weight);
                }
                let mut functions = table.rank_functions(&FunctionSelector::All, SelfOrTotal::Own, 4, &total);
                let mut packages = table.rank_packages_by_self_cost(seed as usize % 4, &total);
                let sums = join(&groups[0].0, part_size, true);
                add_service_counts_to_rows(&sums, &mut functions.rows, &mut packages.rows);
                let binaries = table.rank_binaries_without_symbols(&total);
                format!("{functions:?} {packages:?} {binaries:?} {:?}", table.sum_self_costs())
            };
            for part_size in 1..4 {
                assert_eq!(describe(part_size), describe(4), "seed {seed}");
            }
        }
    }

    #[test]
    fn a_long_table_keeps_its_costliest_rows_while_it_drops_the_others() {
        let count = 3 * RANKED_AT_ONCE as i64;
        let names: Vec<_> = (0..count).map(|at| format!("f{at:05}")).collect();
        let rows: Vec<_> = (0..).zip(&names).map(|(at, name)| ("", name.as_str(), 1 + at * 7 % count, count)).collect();
        let mut table = FunctionCostTable::default();
        table.add_function_costs(&sums(&rows, false), 1.0);
        let ranked = table.rank_functions(&FunctionSelector::All, SelfOrTotal::Own, 3, &cores(2.0));
        assert_eq!(ranked.rows.iter().map(|row| row.own.sum).collect::<Vec<_>>(), [count, count - 1, count - 2]);
        assert_eq!(ranked.found, names.len());
    }
}
