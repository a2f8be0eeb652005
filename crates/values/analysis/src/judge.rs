//! The statistics shared by comparisons and by the watch, which checks services for findings in the background
//! (docs/design/findings.md#the-method).
//!
//! Profiles do not count requests. So the change of work is estimated from *controls*: call paths that serve the same requests as a
//! function, and that are presumed to be unchanged. A function is slower if it outgrew its controls by more than the noise.
//!
//! 1. `call_paths` turns each tree into a column of sample counts. `replaced` finds the callers whose callees have
//!    changed.
//! 2. `kinds` and `handlers` group call paths into kinds of work, such as the requests of one route.
//! 3. `controls` estimates how the work of a kind changed. All callers use this one estimator.
//! 4. `contrast` tests each function against its controls, and raises an `objection` to growth that is not a regression.
//! 5. `lead` chooses the function to name. All callers use this one rule.
//!
//! The watch and comparisons differ in their test. The watch uses that of `contrast`, with fixed thresholds for each `ContrastPurpose`. A
//! comparison must state intervals and p-values, so it has t-tests of its own, which use `noise` and `significance`.

pub(crate) mod subject;
pub(crate) mod names;
pub(crate) mod runtime_work;
pub(crate) mod call_paths;
pub(crate) mod own_code;
pub(crate) mod replaced;
pub(crate) mod growth;
pub(crate) mod noise;
pub(crate) mod significance;
pub(crate) mod kinds;
pub(crate) mod controls;
pub(crate) mod handlers;
mod moved;
pub(crate) mod objection;
pub(crate) mod explanation;
pub(crate) mod lead;
pub(crate) mod contrast;
