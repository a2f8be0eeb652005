//! A deterministic simulation of a cluster. The real write-ahead log, catalog, cluster membership and server components run in simulated
//! processes, over a simulated network, object store and etcd. A seed determines the faults (`docs/simulation.md`).
//!
//! There is one thread, one event queue and one random number generator, so a seed always produces the same trace, byte for byte. A
//! *process* is a single-threaded tokio runtime without timers or I/O. Dropping the runtime kills the process at whatever await points its
//! tasks have reached, and not running it freezes the process. Time, randomness, the object store, etcd and peers are injected through the
//! traits that the server uses.
//!
//! This crate is not part of the server binary. Like the `flamelake` crate, it depends on the ingester, querier and other components
//! because it wires them together.

mod world;
mod step;
mod endpoints;
mod process;
mod clock;
mod remote;
mod layout;
mod report;
mod wiring;
mod delete;
mod ledger;
mod agent;
mod plant;
mod plan;
mod sickness;
mod mistake;
mod driver;

pub use driver::{run_simulation, run_simulation_with_trace};
pub use plant::PlantedBug;
pub use report::{CatalogCommitCounts, SimulationReport};
