//! The `flamelake` binary, which contains both the server and the commands.

mod config;
mod target;
mod cli;
mod help;
mod adhoc_formats;
mod admin;
mod process;
mod contribution;
mod membership;
mod cluster_secret;
mod ingester_routes;
mod limit_gauges;
mod backup_gauges;
mod memory;
mod retention_size;
mod upload_quota;
mod query_budget;
mod allocator;
mod warm_up;
mod single;
mod wiring;
mod offline;
mod backup;
mod sql;
mod open_files;
mod starting;
mod access;
mod route_kinds;
mod route_roles;
mod reload;
mod tls;
mod arbiter;
mod tenant_keys;
mod storage_name;
mod disks;
mod leftovers;
mod private_folders;
mod certificates;
mod self_profiling;
mod sign_on;
mod guard;
mod listen_addresses;
mod ports;
mod error_details;
mod dependent_keys;
mod check;
mod banner;
mod build_kind;
mod server;
mod server_for_files;
#[cfg(test)]
mod query_work_tests;

use std::process::ExitCode;

use flamelake_cli::{ErrorWithExitCode, terminal};
use flamelake_telemetry::BuildInfo;

/// jemalloc was chosen after profiling long-running processes: it returns freed memory, and does not fragment with many threads.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    BuildInfo::set_revision_and_branch(env!("FLAMELAKE_BUILD_REVISION"), env!("FLAMELAKE_BUILD_BRANCH"));
    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    match cli::run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            if !error.is::<cli::AlreadyLogged>() {
                terminal::print_error(&error);
            }
            ErrorWithExitCode::exit_code_of(&error)
        }
    }
}
