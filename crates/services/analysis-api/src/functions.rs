//! Queries about functions: the costliest ones over time, and the search by name.

mod grid;
mod top;
mod index;

pub(crate) use self::grid::{Grid, check_points, check_values};
pub(crate) use self::top::TopFunctions;
