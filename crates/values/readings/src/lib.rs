//! Turns the answers of queries into what people read: rates and averages, tables of functions, graphs and formatted amounts.
//!
//! The crate does no I/O, and judges nothing. Storage does not depend on it, so a change of wording does not recompile the storage.

pub mod amount;
pub mod percent;
pub mod shell;
pub mod type_name;
pub mod kind;
pub mod topic;
pub mod money;
pub mod reading;
pub mod reading_text;
pub mod cost;
pub mod report;
pub mod joined_report;
pub mod step_costs;
pub mod totals;
pub mod function_table;
pub mod weighted_tree;
pub mod inverted_tree;
pub mod call_graph;
