//! Adds up the exact cost of each function in the profiles that a query selects, and ranks functions and packages by cost.

mod joined;
mod lines;

use std::collections::{BTreeMap, BTreeSet};

use flamelake_model::function_series::{FunctionSelector, SelfOrTotal};
use flamelake_model::function_sums::SelfAndTotalByFunction;
use flamelake_model::package::package_of;
use foldhash::{HashMap, HashSet};

use self::joined::JoinedCosts;
use crate::cost::{RawAndWeightedCost, SelfAndTotalCost};
use crate::reading::AggregatedProfileValue;
use crate::report::{BinaryWithoutSymbolsRow, FunctionRow, PackageRow};
use crate::shell::quote_for_shell;

/// A report lists at most this many binaries whose frames are only addresses, because their symbols are missing.
const BINARIES_MAX: usize = 20;
/// A ranking drops its cheap rows whenever it has collected at least this many.
const RANKED_AT_ONCE: usize = 4096;

/// The cost of each function, summed over the whole time range of a query.
#[derive(Debug, Default)]
pub struct FunctionCostTable {
    /// The added tables with their weights. They are joined by name only while they are read, so that no name is copied.
    parts: Vec<(SelfAndTotalByFunction, f64)>,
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
    /// Adds the self and total cost of each function in `sums_by_function` to the table. `profile_weight` is the factor that converts
    /// these sums of stored values to a rate or an average, such as cores.
    pub fn add_function_costs(&mut self, sums_by_function: SelfAndTotalByFunction, profile_weight: f64) {
        self.own += RawAndWeightedCost::from_sample_sum_and_multiplier(
            sums_by_function.iter().fold(0, |sum, (_, [own, _])| own.wrapping_add(sum)),
            profile_weight,
        );
        self.parts.push((sums_by_function, profile_weight));
    }

    /// Lists the functions with their costs, in the order of their names.
    fn costs(&self) -> impl Iterator<Item = (&str, SelfAndTotalCost)> {
        JoinedCosts::new(&self.parts)
    }

    /// The names of all functions in the table.
    pub fn function_names(&self) -> impl Iterator<Item = &str> {
        self.costs().map(|(name, _)| name)
    }

    /// Returns the sum of the self costs of all functions in the table. If no function was filtered out, that is the cost of all stacks.
    pub fn sum_self_costs(&self) -> RawAndWeightedCost {
        self.own
    }

    /// Estimates the memory that the table and its rankings use.
    pub fn memory_bytes(&self) -> usize {
        const RANKED_BYTES: usize = 64;
        self.parts.iter().map(|(part, _)| part.memory_bytes() + part.len() * RANKED_BYTES).sum()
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
        let key = |costs: &SelfAndTotalCost| match rank_by {
            SelfOrTotal::Own => (costs.own.value, costs.total.value),
            SelfOrTotal::Total => (costs.total.value, costs.own.value),
        };
        let order = |(name, one): &(&str, SelfAndTotalCost), (other_name, other): &(&str, SelfAndTotalCost)| {
            let one = key(one);
            let other = key(other);
            other.0.total_cmp(&one.0).then(other.1.total_cmp(&one.1)).then_with(|| name.cmp(other_name))
        };
        let keep_costliest = |ranked: &mut Vec<(&str, SelfAndTotalCost)>| {
            if max_rows < ranked.len() {
                ranked.select_nth_unstable_by(max_rows, order);
                ranked.truncate(max_rows);
            }
        };
        let mut ranked = Vec::new();
        let mut found = 0;
        for row in self.costs().filter(|(name, _)| selector.matches(name)) {
            found += 1;
            ranked.push(row);
            if ranked.len() >= max_rows.saturating_mul(2).max(RANKED_AT_ONCE) {
                keep_costliest(&mut ranked);
            }
        }
        keep_costliest(&mut ranked);
        ranked.sort_unstable_by(order);
        let row = |(name, costs): &(&str, SelfAndTotalCost)| FunctionRow {
            function: (*name).to_owned(),
            own: costs.own.with_share_of(total_for_shares),
            total: costs.total.with_share_of(total_for_shares),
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
        for (name, costs) in self.with_own_cost() {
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

    /// Ranks the binaries that lack symbols by the self costs of their unresolved frames. Such a frame has only an address, as in
    /// `shop!0x1a2b`.
    pub fn rank_binaries_without_symbols(
        &self,
        total_for_shares: &AggregatedProfileValue,
    ) -> Vec<BinaryWithoutSymbolsRow> {
        let mut binaries: BTreeMap<&str, RawAndWeightedCost> = BTreeMap::new();
        for (name, costs) in self.with_own_cost() {
            let binary = name.trim_end_matches(|it: char| it.is_ascii_hexdigit()).strip_suffix("!0x");
            // Skip mappings of the kernel, such as `[vdso]`, because users cannot upload debug information for them.
            if let Some(binary) = binary.filter(|binary| !binary.starts_with('[')) {
                *binaries.entry(binary).or_default() += costs.own;
            }
        }
        let mut ranked = Vec::from_iter(binaries);
        ranked.sort_by(|(_, one), (_, other)| other.value.total_cmp(&one.value));
        let row = |(binary, cost): (&str, RawAndWeightedCost)| BinaryWithoutSymbolsRow {
            binary: binary.to_owned(),
            own: cost.with_share_of(total_for_shares),
            command: format!("flamelake debuginfo upload {}", quote_for_shell(&format!("./{binary}"))),
        };
        ranked.into_iter().take(BINARIES_MAX).map(row).collect()
    }

    /// Lists the functions whose costs make up these packages.
    pub fn list_functions_in_packages(&self, packages: &[PackageRow]) -> BTreeSet<String> {
        let listed: HashSet<&str> = packages.iter().map(|row| row.package.as_str()).collect();
        self.with_own_cost()
            .map(|(name, _)| name)
            .filter(|name| listed.contains(package_of(name)))
            .map(str::to_owned)
            .collect()
    }

    fn with_own_cost(&self) -> impl Iterator<Item = (&str, SelfAndTotalCost)> {
        self.costs().filter(|(_, costs)| !costs.own.is_zero())
    }
}

/// Counts how many services use each function and package, and adds that number to the field `services` of its row. If this function is
/// called repeatedly, each service may occur in only one call.
pub fn add_service_counts_to_rows(
    sums_by_service: &SelfAndTotalByFunction,
    functions: &mut [FunctionRow],
    packages: &mut [PackageRow],
) {
    let mut of_functions = HashMap::<&str, usize>::default();
    let mut package_of_function = HashMap::<&str, &str>::default();
    let mut packages_of_services = HashSet::default();
    for (service, function, [own, _]) in sums_by_service.iter_by_service() {
        *of_functions.entry(function).or_default() += 1;
        if !packages.is_empty() && own != 0 {
            packages_of_services
                .insert((*package_of_function.entry(function).or_insert_with(|| package_of(function)), service));
        }
    }
    let mut of_packages = HashMap::<&str, usize>::default();
    packages_of_services.into_iter().for_each(|(package, _)| *of_packages.entry(package).or_default() += 1);
    functions.iter_mut().for_each(|row| row.services += of_functions.get(row.function.as_str()).unwrap_or(&0));
    packages.iter_mut().for_each(|row| row.services += of_packages.get(row.package.as_str()).unwrap_or(&0));
}

#[cfg(test)]
mod tests {
    use flamelake_model::function_sums::FunctionSumsBuilder;

    use super::*;
    use crate::report::tests::cores;

    /// Builds a table from entries of service, function, own sum and total.
    fn sums(rows: &[(&str, &str, i64, i64)], is_by_service: bool) -> SelfAndTotalByFunction {
        let mut table = FunctionSumsBuilder::default();
        for &(service, function, own, total) in rows {
            if is_by_service {
                table.start_service(service);
            }
            table.add(function, [own, total]);
        }
        table.finish()
    }

    #[test]
    fn functions_and_packages_are_ranked_by_weighted_value_and_count_their_services() {
        let shop = [("shop", "json.Decode", 10, 10), ("shop", "json.Encode", 20, 20), ("shop", "main.run", 0, 30)];
        let bank = [("bank", "json.Encode", 0, 2), ("bank", "main.run", 8, 10), ("bank", "memcpy", 2, 2)];
        let mut table = FunctionCostTable::default();
        let total = cores(2.0);
        table.add_function_costs(sums(&shop, false), 1.0 / 30.0);
        table.add_function_costs(sums(&bank, false), 0.1);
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
            Vec::from_iter(table.list_functions_in_packages(&packages.rows[..1])),
            ["json.Decode", "json.Encode"]
        );
        let named = FunctionSelector::Names(["memcpy".to_owned(), "json.Encode".to_owned()].into());
        let by_total = table.rank_functions(&named, SelfOrTotal::Total, 1, &total);
        assert_eq!((by_total.rows[0].function.as_str(), by_total.found), ("json.Encode", 2));
    }
}
