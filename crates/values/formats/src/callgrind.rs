//! Decodes the callgrind format, as Valgrind's manual specifies it. Valgrind, Xdebug and several
//! converters write it.
//!
//! A file has the self costs of functions and the costs of calls, for one or more events (measured
//! quantities). Each event becomes a profile, with stacks estimated by
//! [`call_graph`](crate::call_graph).

mod events;
mod parser;

use self::parser::Costs;
use crate::call_graph::{Call, CallGraph, ESTIMATED_LABEL};
use crate::series::SeriesList;
use crate::text::lines;
use crate::text_type::SuffixProfileType;
use crate::{DecodeLimits, DecodedRequestBody, FormatError, IngestQueryParams};

/// Number of lines at the start of a file that are searched for the `events:` header.
const HEADER_LINES_MAX: usize = 200;
/// The relative tolerance for rounding errors in the costs of a callgrind file. If a function's total cost exceeds the cost of all recorded
/// calls to it by more than this fraction, it must have unrecorded callers. It then counts as an entry point of the program.
const ROUNDING: f64 = 0.01;

/// Whether the text begins with a header that names its events.
pub(crate) fn is_recognised(text: &str) -> bool {
    let lines = lines(text).map(|(_, line)| line.trim()).filter(|line| !line.is_empty());
    let lines = lines.take(HEADER_LINES_MAX).filter(|line| !line.starts_with(['#', '=', '`']));
    lines.map_while(parser::header).any(|(key, _)| key.eq_ignore_ascii_case("events"))
        && memchr::memmem::find(text.as_bytes(), b"fn=").is_some()
}

/// Decodes a callgrind file into one series per event (measured quantity, such as time or instructions).
pub(crate) fn series(
    text: &str,
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<DecodedRequestBody, FormatError> {
    let (costs, mut skipped) = parser::parse(text, limits)?;
    let (service, _) = SuffixProfileType::split_suffix(&source.app.app);
    let entries = find_entries(&costs);
    let mut series = SeriesList::new(limits);
    for (column, measure) in events::measures(&costs.events, &costs.creator, source)?.into_iter().enumerate() {
        let graph = graph(&costs, column, &entries);
        let negative = graph.own.iter().filter(|own| **own < 0).count();
        if negative > 0 {
            let event = crate::text::truncate_for_error(&costs.events[column].name);
            skipped.report(format!("{negative} negative self costs of the event {event} were left out"));
        }
        let stacks = graph.into_stacks(&costs.functions, &costs.texts, limits)?;
        if let Some(tables) = stacks.into_tables(&measure.head, measure.factor)? {
            series.push(source.series_from_tables(service, measure.name, &[ESTIMATED_LABEL], tables))?;
        }
    }
    Ok(DecodedRequestBody { skipped: skipped.messages(), ..series.into() })
}

/// Returns a pair of costs for each function. The second is the total cost of the recorded calls to the function. The first is the
/// function's inclusive cost minus the second, so it is the cost that came from unrecorded callers.
fn balances(costs: &Costs<'_>, column: usize) -> Vec<(f64, f64)> {
    let mut balances: Vec<_> = costs.own.iter().map(|own| (cost(own, column) as f64, 0.0)).collect();
    for (caller, callee, inclusive) in costs.calls.iter().filter(|(caller, callee, _)| caller != callee) {
        let inclusive = cost(inclusive, column) as f64;
        balances[*caller].0 += inclusive;
        balances[*callee].0 -= inclusive;
        balances[*callee].1 += inclusive;
    }
    balances
}

/// Returns, for each function, whether it is an entry point: a function that was also called by code outside the recording. This is decided
/// from the file's first measured quantity only, because Xdebug's memory costs are inconsistent between callers and callees.
fn find_entries(costs: &Costs<'_>) -> Vec<bool> {
    balances(costs, 0).into_iter().map(|(unexplained, called)| unexplained > called * ROUNDING + 1.0).collect()
}

fn graph(costs: &Costs<'_>, column: usize, entries: &[bool]) -> CallGraph {
    let outside = balances(costs, column).into_iter().zip(entries);
    let call = |(caller, callee, inclusive): &(usize, usize, Vec<i64>)| Call {
        caller: *caller,
        callee: *callee,
        weight: cost(inclusive, column) as f64,
    };
    CallGraph {
        own: costs.own.iter().map(|own| cost(own, column)).collect(),
        outside: outside.map(|((unexplained, _), is_entry)| if *is_entry { unexplained } else { 0.0 }).collect(),
        calls: costs.calls.iter().map(call).collect(),
    }
}

/// Returns the cost at index `column` in a list with one cost per measured quantity. Returns 0 if the list is shorter, because callgrind
/// lines may omit trailing zeros.
fn cost(costs: &[i64], column: usize) -> i64 {
    costs.get(column).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests;
