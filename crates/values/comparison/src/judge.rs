//! The statistics shared by comparisons and by the background check for findings (docs/design/findings.md#the-method).
//!
//! Profiles do not count requests. So the change in traffic (here called *work*) is estimated from *controls*. These are call paths that
//! serve the same requests as a function, and that are presumed to be unchanged. A function is slower if it outgrew its controls by more
//! than the noise.
//!
//! 1. `call_paths` turns each call tree into an array of sample counts. `replaced` finds the callers whose callees have changed.
//! 2. `kinds` and `handlers` group call paths by the kind of request that they serve, such as one route.
//! 3. `controls` estimates how the traffic of each kind changed. All callers use this one estimator.
//! 4. `contrast` tests each function against its controls. `objection` lists the reasons why a growth may not be a regression.
//! 5. `lead` chooses the function to report as the cause. All callers use this one rule. `cause` finds the library in which the growth
//!    is spent.
//!
//! The background check and comparisons differ in their test. The background check uses the test in `contrast`, with fixed thresholds for
//! each `ContrastPurpose`. A comparison must state confidence intervals and p-values, so it has separate t-tests, which use `noise` and
//! `significance`.

pub mod subject;
pub mod names;
mod numbered;
pub mod anonymous;
pub mod runtime_work;
pub(crate) mod stable_paths;
pub mod call_paths;
pub mod own_code;
pub(crate) mod replaced;
pub mod growth;
pub mod noise;
pub(crate) mod scatter;
pub(crate) mod significance;
pub mod kinds;
pub mod controls;
pub(crate) mod handlers;
mod moved;
pub(crate) mod objection;
pub mod explanation;
pub(crate) mod cause;
pub(crate) mod lead;
pub mod contrast;
pub mod shares;
