//! Turns profiles into results for users: formatted amounts, rates, comparisons, findings, top functions, callers and
//! callees.
//!
//! The crate does no I/O. Only crates that read or write text for people depend on it, so a change of wording does not recompile the
//! storage.

pub mod amount;
pub mod call_graph;
mod climb;
pub mod compare;
pub mod cost;
pub mod finding;
pub mod function_name;
pub mod function_table;
pub mod gate;
pub mod goroutines;
pub mod topic;
pub mod incident;
pub mod inverted_tree;
mod judge;
pub mod kind;
pub mod markup;
pub mod moment;
pub mod money;
pub mod overview;
mod peers;
mod percent;
pub mod reading;
pub mod report;
pub mod reading_text;
pub mod joined_report;
pub mod shell;
pub mod step_costs;
pub mod totals;
pub mod type_name;
pub mod waste;
pub mod watch;
pub mod weighted_tree;

#[cfg(test)]
mod recorded_runs;
#[cfg(test)]
mod deploy_tests;
