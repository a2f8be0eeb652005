//! Decodes the files that Python's cProfile, its sampling profiler and yappi write for the module `pstats`.
//!
//! A file is one dictionary. Its keys are `(file, line, function)`, and its values are `(primitive calls, calls, self seconds, total
//! seconds, callers)`. The file records only pairs of caller and callee, so [`call_graph`](crate::call_graph) estimates the full stacks.

mod marshal;

use std::collections::HashMap;

use flamelake_model::SECOND_NS;

use self::marshal::{Document, Value};
use crate::call_graph::{Call, CallGraph, ESTIMATED_LABEL, Function};
use crate::text_type::SuffixProfileType;
use crate::{DecodeLimits, FormatError, IncomingSeries, IngestQueryParams};

/// Whether a file looks like pstats: it begins with a marshalled dictionary that is empty, or whose
/// first key is a tuple of three items.
pub(crate) fn is_recognised(body: &[u8]) -> bool {
    matches!(body, [b'{' | 0xfb, b'0'] | [b'{' | 0xfb, b')' | 0xa9, 3, ..] | [b'{' | 0xfb, b'(' | 0xa8, 3, 0, 0, 0, ..])
}

/// Decodes a pstats file into one series. The file does not say which clock was measured. The profile type is therefore wall-clock time,
/// unless the request specifies CPU time.
pub(crate) fn series(
    body: &[u8],
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<Vec<IncomingSeries>, FormatError> {
    let document = marshal::read(body).map_err(not_pstats)?;
    let mut reader = Reader::new(&document, body.len());
    reader.read().map_err(not_pstats)?;
    let (service, stated) = SuffixProfileType::split_suffix(&source.app.app);
    let kind =
        stated.filter(|kind| kind.scaled.is_some()).map_or_else(|| SuffixProfileType::from_suffix("wall"), Ok)?;
    let stacks = reader.graph.into_stacks(&reader.functions, &document.texts, limits)?;
    let tables = stacks.into_tables(&kind.exact_head(source), 1)?;
    Ok(tables
        .map(|tables| source.series_from_tables(service, kind.name, &[ESTIMATED_LABEL], tables))
        .into_iter()
        .collect())
}

fn not_pstats(what: impl std::fmt::Display) -> FormatError {
    FormatError::malformed(format!("not a cProfile (pstats) file: {what}"))
}

struct Reader<'a> {
    document: &'a Document<'a>,
    functions: Vec<Function>,
    known: HashMap<Function, usize>,
    graph: CallGraph,
    /// Maximum number of (caller, callee) pairs to read. Many functions can refer to the same dictionary of callers, so without a limit a
    /// small file could yield a huge number of pairs.
    calls_max: usize,
    /// Whether the keys have the lines that were sampled, and not the first lines of their functions.
    is_sampled: bool,
}

impl<'a> Reader<'a> {
    fn new(document: &'a Document<'a>, calls_max: usize) -> Self {
        let graph = CallGraph::default();
        Self { document, functions: Vec::new(), known: HashMap::new(), graph, calls_max, is_sampled: false }
    }

    fn read(&mut self) -> Result<(), &'static str> {
        let entries = self
            .document
            .entries(self.document.root)
            .ok_or("the top-level value of the file is not a Python dictionary")?;
        self.is_sampled = entries.iter().any(|[key, _]| {
            matches!(self.document.items(*key), Some([Value::Text(marker)]) if self.document.texts[*marker] == "__sampled__")
        });
        for [key, value] in entries {
            // A function's key is a tuple of file, line and name. Skip keys that have only one item: they are markers, such as the one that
            // Python's sampling profiler writes.
            if self.document.items(*key).is_none_or(|key| key.len() != 1) {
                self.read_function(*key, *value).ok_or(
                    "a function's record is malformed. Write the file again with `python -m cProfile -o FILE SCRIPT`",
                )?;
            }
            if self.graph.calls.len() > self.calls_max {
                return Err(
                    "the file seems damaged, because it lists too many calls for its size. Record the profile again",
                );
            }
        }
        Ok(())
    }

    fn read_function(&mut self, key: Value, value: Value) -> Option<()> {
        let callee = self.function(key)?;
        let [_, calls, own, total, callers] = self.document.items(value)? else { return None };
        let calls = calls.number()?;
        let total = total.number()? * SECOND_NS as f64;
        self.graph.own[callee] = (own.number()? * SECOND_NS as f64).round() as i64;
        let mut known_calls = 0.0;
        let mut known_total = 0.0;
        for [caller, costs] in self.document.entries(*callers)? {
            let caller = self.function(*caller)?;
            let (count, weight) = match self.document.items(*costs) {
                Some([count, _, _, weight]) => (count.number()?, weight.number()? * SECOND_NS as f64),
                Some(_) => return None,
                // Python's module `profile` records only the number of calls from each caller, not their time. Estimate the time from the
                // caller's share of all calls.
                None => costs.number().map(|count| (count, total * count / calls.max(1.0)))?,
            };
            known_calls += count;
            known_total += if caller == callee { 0.0 } else { weight };
            self.graph.calls.push(Call { caller, callee, weight });
        }
        if calls > known_calls {
            // Some calls came from callers that the file does not list. Their time is the function's total time minus the time of the
            // listed calls. With recursion, the listed times overlap, so that difference can be negative. Each unlisted call therefore gets
            // at least 1 % of the time of an average call.
            self.graph.outside[callee] = (total - known_total).max(total * (calls - known_calls) / calls / 100.0);
        }
        Some(())
    }

    fn function(&mut self, key: Value) -> Option<usize> {
        let [Value::Text(file), line, Value::Text(name)] = self.document.items(key)? else { return None };
        // Built-in functions have the file `~`.
        let file = if self.document.texts[*file] == "~" { marshal::EMPTY_TEXT } else { *file };
        let line = (line.number()? as i64).max(0);
        let function = Function { name: *name, file, start_line: if self.is_sampled { 0 } else { line }, line };
        let at = *self.known.entry(function).or_insert(self.functions.len());
        if at == self.functions.len() {
            self.functions.push(function);
            self.graph.own.push(0);
            self.graph.outside.push(0.0);
        }
        Some(at)
    }
}

#[cfg(test)]
mod tests;
