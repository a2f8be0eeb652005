//! Finds well-known kinds of wasted CPU time in the call tree of a service (docs/money.md#known-waste).

use flamelake_model::tree::Tree;
use serde::{Deserialize, Serialize};

/// Waste below this number of cores is not worth an engineer's time.
pub const CORES_MIN: f64 = 0.1;

/// One kind of waste in one service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Waste {
    /// The name of the rule, which never changes: `regexp-compile`.
    pub rule: String,
    /// What happens, as the rest of a sentence that starts with the service: `compiles regular expressions again and again`.
    pub title: String,
    /// What to do about it, in two sentences.
    pub remedy: String,
    /// The costliest function of the runtime or library that the rule matched. A flame graph can be searched for it.
    pub function: String,
    /// The cores that the matched functions use.
    pub cores: f64,
    /// Their part of the service's CPU time, from 0 to 1.
    pub share: f64,
    /// The nearest callers in the service's own code, costliest first. Empty if the profiles show none.
    pub callers: Vec<Caller>,
}

/// A function of the service's own code that causes waste.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Caller {
    /// The name of the function.
    pub function: String,
    /// Its part of the waste, from 0 to 1.
    pub share: f64,
}

/// Applies all rules, and returns the costliest waste first.
///
/// `cpu` holds the CPU time of all processes of a service, which together use `cores`. `allocations` holds their allocated bytes, and
/// shows whose garbage is collected.
pub fn find_waste(cpu: &Tree, cores: f64, allocations: Option<&Tree>) -> Vec<Waste> {
    let _ = (cpu, cores, allocations);
    Vec::new()
}
