//! The PromQL language and its evaluator, for any [`SeriesSource`].
//!
//! A query passes through these steps: [`parse_promql_query()`] builds a tree, `plan` decides which samples to read, the source reads them,
//! `eval` computes all time steps at once, and [`document`] writes the response. `over_time` documents the main difference from Prometheus:
//! a value is an amount that belongs to its own time span, not the state of a counter.
//!
//! This crate does not depend on the querier, on profiles, on names of metrics or on HTTP.

mod kind;
mod ast;
mod parse;
mod functions;
mod plan;
mod source;
mod values;
mod eval;
mod calendar;
mod over_time;
mod trend;
mod query;
pub mod document;

pub use ast::{DurationMsDisplay, ParsedPromqlQuery};
pub use parse::{TIME_MS_MAX, parse_duration_ms, parse_promql_query, parse_selector};
pub use plan::{AmountOrState, DEFAULT_LOOKBACK_MS, FunctionInputRequirement, LabelsToKeep, SelectorUsage};
pub use query::{InstantSample, PromqlEvaluationRequest, evaluate_instant_query, evaluate_to_json};
pub use source::{SampleLoadRequest, SeriesSource};
pub use values::{
    EvaluationTimes, ObservedTimestamps, PointRepresentation, SeriesWithSamples, TimedValue, check_sample_limit,
    promql_execution_error,
};

#[cfg(test)]
mod tests;
