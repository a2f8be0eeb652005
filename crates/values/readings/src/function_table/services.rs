//! Counts the services that run the listed functions and packages of a table.

use flamelake_call_tree::table::FunctionTable;
use flamelake_frame_kinds::package::package_of;
use foldhash::{HashMap, HashSet};

use crate::report::{FunctionRow, PackageRow};

/// Adds to each row the number of services in `by_service` that run its function or package. Each service may occur in only one call.
pub fn add_service_counts_to_rows(
    by_service: &FunctionTable,
    functions: &mut [FunctionRow],
    packages: &mut [PackageRow],
) {
    let services: Vec<_> = by_service.rows().map(|(_, rows)| rows.unpack()).collect();
    let mut of_functions = HashMap::<&str, usize>::default();
    let mut of_packages = HashMap::<&str, usize>::default();
    let mut package_of_function = HashMap::<&str, &str>::default();
    for rows in &services {
        let mut run_packages = HashSet::default();
        for (function, [own, _]) in rows.iter() {
            *of_functions.entry(function).or_default() += 1;
            if own != 0 && !packages.is_empty() {
                run_packages.insert(*package_of_function.entry(function).or_insert_with(|| package_of(function)));
            }
        }
        for package in run_packages {
            *of_packages.entry(package).or_default() += 1;
        }
    }
    for row in functions.iter_mut() {
        row.services += of_functions.get(row.function.as_str()).unwrap_or(&0);
    }
    for row in packages.iter_mut() {
        row.services += of_packages.get(row.package.as_str()).unwrap_or(&0);
    }
}
