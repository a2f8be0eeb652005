//! Applies a filter of stacks to the symbols of a partition. Samples keep their stack ids, so rollups and every kind of query work as
//! they do without a filter.
//!
//! With `hide=lib focus=b`, for example:
//!
//! | stack | 1. `locations`: what is left of each | 2. `stacks`: does it count? | 3. `tree`: its new node |
//! |---|---|---|---|
//! | `main lib a` | `main`, nothing, `a` | no | the root, which queries leave out |
//! | `main lib b` | `main`, nothing, `b` | yes | `main b` |
//! | `main b lib` | `main`, `b`, nothing | yes | the same node |
//!
//! Rules are tested once per function. Each further step is a pass over the location tree, so no stack is walked.

mod rules;
mod locations;
mod stacks;
mod names;
mod tree;
mod hidden;

pub use self::hidden::HiddenFunctions;
pub use self::locations::{StackFilterLocationMatcher, StackFilterProgress};
pub use self::rules::correct_code_origin;
pub use self::tree::FilteredCallTree;
