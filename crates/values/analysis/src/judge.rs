//! Answers what differs between two sets of profiles, for the same work (docs/design/findings.md#the-method).
//!
//! Comparisons, the gate, releases, steps, drifts and outliers differ only in how they choose the sides, and in their `Occasion`.
//!
//! 1. `call_paths` turns each tree into a column of numbers, and `replaced` finds where the sides have other callees.
//! 2. `kinds` and `handlers` find the kinds of work, and `controls` reads the work of each kind from its paths.
//! 3. `noise` measures how far a function strays from that work, and `significance` turns that into a probability.
//! 4. `contrast` raises an `objection` to each growth that is not a regression. `lead` chooses the function to name.

pub(crate) mod subject;
pub(crate) mod names;
pub(crate) mod runtime_work;
pub(crate) mod call_paths;
pub(crate) mod replaced;
pub(crate) mod growth;
pub(crate) mod noise;
pub(crate) mod significance;
pub(crate) mod kinds;
pub(crate) mod controls;
pub(crate) mod handlers;
mod moved;
pub(crate) mod objection;
pub(crate) mod lead;
pub(crate) mod contrast;
