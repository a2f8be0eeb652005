//! Computes the costs of source lines from a function table whose names encode a function, a file and a line.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_frame_names::position::SourceLineInFunction;
use flamelake_frame_names::source_file::is_script_file;

use super::FunctionCostTable;
use crate::amount::format_aggregated_value;
use crate::cost::{RawAndWeightedCost, SelfAndTotalCost};
use crate::reading::{AggregatedProfileValue, QueryResultCaveat};
use crate::report::{FunctionWithHottestLine, SourceFileLine, SourceLineCost};

#[derive(Default)]
struct LineCosts<'a> {
    start_line: i64,
    costs: SelfAndTotalCost,
    inlined: BTreeMap<&'a str, RawAndWeightedCost>,
}

/// The costs of one function's source lines, keyed by file name and line number.
type Lines<'a> = BTreeMap<(&'a str, i64), LineCosts<'a>>;

impl FunctionCostTable {
    fn positions(&self) -> impl Iterator<Item = (SourceLineInFunction<'_>, SelfAndTotalCost)> {
        self.sort_by_name(self.list_numbers())
            .filter_map(|(name, costs)| Some((SourceLineInFunction::decode_from_frame_name(name)?, costs)))
    }

    fn by_function(&self) -> BTreeMap<&str, Lines<'_>> {
        let mut functions = BTreeMap::<_, Lines<'_>>::new();
        for (at, costs) in self.positions() {
            let line = functions.entry(at.function).or_default().entry((at.file, at.line)).or_default();
            line.start_line = at.start_line;
            match at.inlined {
                "" => line.costs += costs,
                callee => *line.inlined.entry(callee).or_default() += costs.total,
            }
        }
        functions
    }

    /// Lists the cost of each source line of `function`. Also returns a caveat if line numbers are unreliable, for example because the
    /// profiles come from different versions of the source file.
    pub fn list_line_costs(
        &self,
        function: &str,
        total_cost: &AggregatedProfileValue,
    ) -> (Vec<SourceLineCost>, Option<QueryResultCaveat>) {
        let row = |((file, line), of): ((&str, i64), LineCosts<'_>)| SourceLineCost {
            place: SourceFileLine { file: file.to_owned(), line },
            start_line: of.start_line,
            own: of.costs.own.with_share_of(total_cost),
            total: of.costs.total.with_share_of(total_cost),
            inlined: of
                .inlined
                .into_iter()
                .map(|(name, cost)| (name.to_owned(), cost.with_share_of(total_cost)))
                .collect(),
        };
        let own = self.positions().filter(|(at, _)| at.function == function && at.start_line > 0);
        let starts: BTreeSet<_> = own.map(|(at, _)| (at.file, at.start_line)).collect();
        let has_moved = starts.iter().zip(starts.iter().skip(1)).any(|(one, next)| one.0 == next.0);
        let text =
            "The function begins at different lines in these profiles. If they are of several versions, select one.";
        let rows: Vec<SourceLineCost> =
            self.by_function().remove(function).unwrap_or_default().into_iter().map(row).collect();
        // Profilers for scripting languages sometimes do not know the line of a sample, and record the function's first line instead. The
        // cost on that line is therefore unreliable, and gets a note.
        let at_start = rows
            .iter()
            .find(|row| row.start_line > 0 && row.place.line == row.start_line && is_script_file(&row.place.file));
        let vague = at_start.map(|row| {
            let line = row.start_line;
            let text = format!("The function begins at line {line}. The cost there can be of any line that the profiler did not record.");
            QueryResultCaveat::new("lines_unknown", text)
        });
        (rows, has_moved.then(|| QueryResultCaveat::new("several_versions", text)).or(vague))
    }

    /// Returns the hottest source line of each of the `max_functions` costliest functions. That is the line with the highest self cost.
    /// Ties are broken by the cost including callees.
    pub fn find_hottest_line_per_function(&self, max_functions: usize) -> BTreeMap<String, SourceFileLine> {
        let mut places = Vec::new();
        for (function, lines) in self.by_function() {
            let cost: f64 = lines.values().map(|line| line.costs.total.value).sum();
            places.extend(find_hottest(&lines).map(|place| (cost, function.to_owned(), place)));
        }
        places.sort_by(|one, other| other.0.total_cmp(&one.0));
        places.into_iter().take(max_functions).map(|(_, function, place)| (function, place)).collect()
    }

    /// Lists the `max_functions` functions with the highest self cost, each with its costliest source line.
    pub fn list_functions_with_hottest_line(
        &self,
        max_functions: usize,
        value_unit: &str,
    ) -> Vec<FunctionWithHottestLine> {
        let own_cost = |lines: &Lines<'_>| lines.values().map(|line| line.costs.own.value).sum::<f64>();
        let mut functions: Vec<_> =
            self.by_function().into_iter().map(|(name, lines)| (own_cost(&lines), name, lines)).collect();
        functions.retain(|(value, ..)| *value > 0.0);
        functions.sort_by(|one, other| other.0.total_cmp(&one.0));
        let describe = |(value, name, lines): (f64, &str, Lines<'_>)| FunctionWithHottestLine {
            function: name.to_owned(),
            place: find_hottest(&lines),
            value,
            text: format_aggregated_value(value, value_unit),
            before: None,
        };
        functions.into_iter().take(max_functions).map(describe).collect()
    }
}

fn find_hottest(lines: &Lines<'_>) -> Option<SourceFileLine> {
    // Java's recordings have lines, but no file names.
    let has_files = lines.keys().any(|(file, _)| !file.is_empty());
    let (&(file, line), of) = lines
        .iter()
        .filter(|((file, line), _)| if has_files { !file.is_empty() } else { *line > 0 })
        .min_by(|(_, one), (_, other)| {
            let one = one.costs;
            let other = other.costs;
            other.own.value.total_cmp(&one.own.value).then(other.total.value.total_cmp(&one.total.value))
        })?;
    Some(SourceFileLine { file: file.to_owned(), line: if line > 0 { line } else { of.start_line.max(0) } })
}
