//! Counts the services that run the listed functions and packages of a table.

use flamelake_model::function_series::FunctionSelector;
use flamelake_model::function_sum_set::{FunctionSumSet, TreeOfService};
use flamelake_model::function_sums::SelfAndTotalByFunction;
use flamelake_model::package::package_of;
use foldhash::{HashMap, HashSet};

use crate::report::{FunctionRow, PackageRow};

/// The functions that a service runs, and whether each has a self value there.
type RunFunctions<'a> = HashMap<&'a str, bool>;

/// Counts how many services use each function and package, and adds that number to the field `services` of its row. If this function is
/// called repeatedly, each service may occur in only one call. `counted` are the functions for which `sums_by_service` was queried.
pub fn add_service_counts_to_rows(
    sums_by_service: &FunctionSumSet,
    counted: &FunctionSelector,
    functions: &mut [FunctionRow],
    packages: &mut [PackageRow],
) {
    let table = sums_by_service.table.unpack();
    let mut of_functions = HashMap::<&str, usize>::default();
    let mut of_packages = HashMap::<&str, usize>::default();
    let mut package_of_function = HashMap::<&str, &str>::default();
    for run in list_by_service(&table, &sums_by_service.deferred, counted, !packages.is_empty()).into_values() {
        let mut run_packages = HashSet::default();
        for (function, has_own) in run {
            *of_functions.entry(function).or_default() += 1;
            if has_own && !packages.is_empty() {
                run_packages.insert(*package_of_function.entry(function).or_insert_with(|| package_of(function)));
            }
        }
        run_packages.into_iter().for_each(|package| *of_packages.entry(package).or_default() += 1);
    }
    functions.iter_mut().for_each(|row| row.services += of_functions.get(row.function.as_str()).unwrap_or(&0));
    packages.iter_mut().for_each(|row| row.services += of_packages.get(row.package.as_str()).unwrap_or(&0));
}

/// A deferred tree is searched only for the functions that its service has not shown yet. With `needs_own`, a function must have shown a
/// self value.
fn list_by_service<'a>(
    table: &'a SelfAndTotalByFunction,
    deferred: &'a [TreeOfService],
    counted: &'a FunctionSelector,
    needs_own: bool,
) -> HashMap<&'a str, RunFunctions<'a>> {
    let mut services = HashMap::<&str, RunFunctions<'_>>::default();
    for (service, function, [own, _]) in table.iter_by_service() {
        services.entry(service).or_default().insert(function, own != 0);
    }
    let FunctionSelector::Names(names) = counted else { return services };
    let mut missing_by_service = HashMap::<&str, Vec<&str>>::default();
    for TreeOfService { service, tree } in deferred {
        let run = services.entry(service).or_default();
        let missing = missing_by_service.entry(service).or_insert_with(|| names.iter().map(String::as_str).collect());
        missing.retain(|name| run.get(name).is_none_or(|has_own| needs_own && !has_own));
        run.extend(tree.find_function_sums(missing.iter().copied()).map(|(name, [own, _])| (name, own != 0)));
    }
    services
}
