//! Compares two sets of profiles, and tells a slower function from noise and from more traffic.
//!
//! `judge` has the statistics, `compare` applies them to two selections, and `gate` to the benchmark runs of two builds. The crate does no
//! I/O, and does not choose what is compared.

pub mod judge;
pub mod verdict;
pub mod compare;
pub mod gate;
pub mod markup;
