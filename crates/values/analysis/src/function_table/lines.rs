//! Reads a table whose names are positions as the costs of lines.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_model::package::is_script;
use flamelake_model::stack_filter::Position;

use super::FunctionTable;
use crate::cost::{Cost, Costs};
use crate::reading::{Note, Reading};
use crate::report::{LineRow, Place};

#[derive(Default)]
struct LineCosts<'a> {
    start_line: i64,
    costs: Costs,
    inlined: BTreeMap<&'a str, Cost>,
}

impl FunctionTable {
    fn positions(&self) -> impl Iterator<Item = (Position<'_>, &Costs)> {
        self.costs.iter().filter_map(|(name, costs)| Some((Position::from_name(name)?, costs)))
    }

    /// The lines of each function, by file and line.
    fn by_function(&self) -> BTreeMap<&str, BTreeMap<(&str, i64), LineCosts<'_>>> {
        let mut functions = BTreeMap::<_, BTreeMap<_, LineCosts<'_>>>::new();
        for (at, costs) in self.positions() {
            let line = functions.entry(at.function).or_default().entry((at.file, at.line)).or_default();
            line.start_line = at.start_line;
            match at.inlined {
                "" => line.costs += *costs,
                callee => *line.inlined.entry(callee).or_default() += costs.total,
            }
        }
        functions
    }

    /// Lists the lines of a function, with a note if they come from different versions of its file.
    pub fn lines(&self, function: &str, total: &Reading) -> (Vec<LineRow>, Option<Note>) {
        let row = |((file, line), of): ((&str, i64), LineCosts<'_>)| LineRow {
            place: Place { file: file.to_owned(), line },
            start_line: of.start_line,
            own: of.costs.own.to_amount(total),
            total: of.costs.total.to_amount(total),
            inlined: of.inlined.into_iter().map(|(name, cost)| (name.to_owned(), cost.to_amount(total))).collect(),
        };
        let own = self.positions().filter(|(at, _)| at.function == function && at.start_line > 0);
        let starts: BTreeSet<_> = own.map(|(at, _)| (at.file, at.start_line)).collect();
        let has_moved = starts.iter().zip(starts.iter().skip(1)).any(|(one, next)| one.0 == next.0);
        let text =
            "The function begins at different lines in these profiles. If they are of several versions, select one.";
        let rows: Vec<LineRow> = self.by_function().remove(function).unwrap_or_default().into_iter().map(row).collect();
        // Profilers of scripts that know no line, or none of a call, state where the function begins.
        let at_start = rows
            .iter()
            .find(|row| row.start_line > 0 && row.place.line == row.start_line && is_script(&row.place.file));
        let vague = at_start.map(|row| {
            let line = row.start_line;
            let text = format!("The function begins at line {line}. The cost there can be of any line that the profiler did not record.");
            Note::new("lines_unknown", text)
        });
        (rows, has_moved.then(|| Note::new("several_versions", text)).or(vague))
    }

    /// Finds the line with the highest own cost in each function, or else that with the highest total. It keeps the `limit` costliest.
    pub fn places(&self, limit: usize) -> BTreeMap<String, Place> {
        let mut places = Vec::new();
        for (function, lines) in self.by_function() {
            let cost: f64 = lines.values().map(|line| line.costs.total.value).sum();
            let hottest = lines.iter().filter(|((file, _), _)| !file.is_empty()).min_by(|(_, one), (_, other)| {
                let one = one.costs;
                let other = other.costs;
                other.own.value.total_cmp(&one.own.value).then(other.total.value.total_cmp(&one.total.value))
            });
            if let Some((&(file, line), of)) = hottest {
                let line = if line > 0 { line } else { of.start_line.max(0) };
                places.push((cost, function.to_owned(), Place { file: file.to_owned(), line }));
            }
        }
        places.sort_by(|one, other| other.0.total_cmp(&one.0));
        places.into_iter().take(limit).map(|(_, function, place)| (function, place)).collect()
    }
}
