//! Tests that write blocks and read them back: round trips, damage, an old fixture, and other Parquet readers.

mod support;
mod rollups;
mod kept;
mod ids;
mod columns;
mod round_trip;
mod damage;
mod fixture;
mod duckdb;
mod fuzz;
