//! The rules that find faults in the profiles of a service.
//!
//! `incident` judges the last minutes, `watch` judges releases and hours, and `waste` knows common ways to waste CPU time. `finding` and
//! `overview` have the results as the API sends them. The crate does no I/O: `flamelake_overview` and `flamelake_findings` run the queries.

pub mod incident;
pub mod watch;
pub mod waste;
mod climb;
mod reset;
mod fading;
mod peers;
mod destination;
pub mod finding;
pub mod overview;

#[cfg(test)]
mod deploy_tests;
