//! Answers what differs between two sets of profiles, for the same work (docs/design/findings.md#the-method).
//!
//! Comparisons, the gate, releases, steps, drifts and outliers differ only in how they choose the sides, and in their bar.
//!
//! 1. `call_paths` turns each tree into a column of numbers.
//! 2. `kinds` learns which paths rise and fall together, and `controls` reads the work of each kind from its paths.
//! 3. `noise` measures how far a function strays from that work, and `significance` turns that into a probability.
//! 4. `contrast` decides whether a growth is a regression, with the help of `moved`. `lead` chooses the function to name.

pub(crate) mod subject;
pub(crate) mod names;
pub(crate) mod call_paths;
pub(crate) mod growth;
pub(crate) mod noise;
pub(crate) mod significance;
pub(crate) mod kinds;
pub(crate) mod controls;
mod moved;
mod lead;
pub(crate) mod contrast;
