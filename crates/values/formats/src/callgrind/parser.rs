//! Reads the lines of a callgrind file, and sums their costs by function and by pair of caller and callee.
//!
//! Xdebug writes one record per call, so memory depends on the number of functions and not on the size of the file. Files may have several
//! parts or be concatenated, each with a header of its own.

use flamelake_pprof::DecodeError;
use hashbrown::HashMap;

use super::events::Event;
use crate::call_graph::Function;
use crate::skipped::SkippedParts;
use crate::text::{lines, truncate_for_error};
use crate::{DecodeLimits, FormatError};

type Map<Key, Value> = HashMap<Key, Value, foldhash::fast::RandomState>;

/// Maximum number of events (measured quantities, such as instructions or cache misses) in one file. Valgrind writes 25 when all its
/// options are enabled.
const EVENTS_MAX: usize = 64;
/// Estimated size of one name, function or call in the resulting profile, in bytes. Parsing fails once the number of these entries times
/// this size exceeds the profile size limit.
const ENTRY_BYTES: usize = 16;

/// The summed costs of a file. Each list of costs has one entry per event; missing trailing entries
/// are 0.
#[derive(Debug, Default)]
pub(super) struct Costs<'a> {
    /// The program that wrote the file, from the `creator:` line, in lower case.
    pub(super) creator: String,
    pub(super) events: Vec<Event>,
    pub(super) texts: Vec<&'a str>,
    pub(super) functions: Vec<Function>,
    pub(super) own: Vec<Vec<i64>>,
    /// The calls, each as caller, callee and inclusive costs.
    pub(super) calls: Vec<(usize, usize, Vec<i64>)>,
}

/// The kind of name that a numeric abbreviation such as `(7)` stands for. A callgrind file numbers its binaries (objects), source files and
/// functions separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Names {
    Objects,
    Files,
    Functions,
}

/// Whether the next cost line applies to the current function or to one of its calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Owner {
    #[default]
    Function,
    Call(usize),
}

#[derive(Debug, Default)]
struct Parser<'a> {
    costs: Costs<'a>,
    texts: Map<&'a str, usize>,
    compressed: Map<(Names, u64), usize>,
    /// Function indexes, keyed by object, file and name.
    functions: Map<[usize; 3], usize>,
    /// For each function, whether it has its own `fn=` record, rather than appearing only as a
    /// callee.
    is_defined: Vec<bool>,
    calls: Map<(usize, usize), usize>,
    descriptions: Map<&'a str, &'a str>,
    /// For each cost column in the current part of the file, the index of its event in `costs.events`.
    columns: Vec<usize>,
    /// How many numbers at the start of a cost line give a position, such as an address or a line number. `line_position` says which of
    /// them is the source line.
    positions: usize,
    line_position: Option<usize>,
    line: i64,
    object: usize,
    /// The file from the last `fl=` line. `inlined_file` is the file of the current source line,
    /// which differs within inlined code.
    file: usize,
    inlined_file: usize,
    function: Option<usize>,
    callee_object: Option<usize>,
    callee_file: Option<usize>,
    callee_name: Option<usize>,
    owner: Owner,
}

/// Splits a header line such as `events: Ir`.
pub(super) fn header(line: &str) -> Option<(&str, &str)> {
    let (key, value) = line.split_once(':')?;
    (!key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphabetic())).then(|| (key, value.trim()))
}

/// Parses a callgrind file. An invalid last line is skipped and reported, because the file may be
/// truncated.
pub(super) fn parse(text: &str, limits: DecodeLimits) -> Result<(Costs<'_>, SkippedParts), FormatError> {
    let mut parser = Parser { positions: 1, line_position: Some(0), ..Parser::default() };
    parser.intern("");
    let mut skipped = SkippedParts::default();
    let mut lines = lines(text).map(|(at, line)| (at, line.trim())).filter(|(_, line)| !line.is_empty()).peekable();
    while let Some((at, line)) = lines.next() {
        match parser.read(line) {
            Ok(()) => {}
            Err(_) if lines.peek().is_none() && !parser.costs.own.is_empty() => {
                skipped.report(format!("line {at} is incomplete and was left out"));
            }
            Err(what) => return Err(FormatError::malformed(format!("not a callgrind file: line {at}: {what}"))),
        }
        let entries = parser.texts.len() + parser.compressed.len() + parser.functions.len() + parser.calls.len();
        if (entries + parser.descriptions.len()) * ENTRY_BYTES > limits.bytes_max {
            return Err(DecodeError::TooLarge { limit: limits.bytes_max }.into());
        }
    }
    if parser.costs.events.is_empty() {
        return Err(FormatError::malformed("not a callgrind file: it has no `events:` line"));
    }
    Ok((parser.finish(), skipped))
}

impl<'a> Parser<'a> {
    fn read(&mut self, line: &'a str) -> Result<(), String> {
        if line.starts_with(|c: char| c.is_ascii_digit() || matches!(c, '+' | '-' | '*')) {
            return self.read_costs(line);
        }
        // Xdebug separates appended files with a line of `=`. Backticks appear when a file is
        // copied from a Markdown code block.
        if line.starts_with(['#', '=', '`']) {
            return Ok(());
        }
        match line.split_once('=').filter(|(key, _)| key.bytes().all(|byte| byte.is_ascii_lowercase())) {
            Some((key, value)) => self.read_specification(key, value.trim_start()),
            None => {
                let (key, value) = header(line)
                    .ok_or_else(|| format!("{:?} is not a valid line in this format", truncate_for_error(line)))?;
                self.read_header(key, value)
            }
        }
    }

    fn read_header(&mut self, key: &str, value: &'a str) -> Result<(), String> {
        match &*key.to_ascii_lowercase() {
            "creator" => self.costs.creator = value.to_ascii_lowercase(),
            "positions" => {
                self.positions = value.split_whitespace().count().max(1);
                self.line_position = value.split_whitespace().position(|word| word.eq_ignore_ascii_case("line"));
            }
            "event" => self.descriptions.extend(value.split_once(':').map(|(name, long)| (name.trim(), long.trim()))),
            "events" => {
                self.columns.clear();
                for name in value.split_whitespace() {
                    let events = &mut self.costs.events;
                    let column = events.iter().position(|event| event.name == name).unwrap_or(events.len());
                    if column.max(self.columns.len()) == EVENTS_MAX {
                        return Err(format!(
                            "the file declares more than the limit of {EVENTS_MAX} event types: record fewer event types"
                        ));
                    }
                    if column == events.len() {
                        events.push(Event { name: name.to_owned(), ..Event::default() });
                    }
                    self.columns.push(column);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn read_specification(&mut self, key: &str, value: &'a str) -> Result<(), String> {
        match key {
            "ob" => self.object = self.name(Names::Objects, value)?,
            "fl" => {
                self.file = self.name(Names::Files, value)?;
                self.inlined_file = self.file;
            }
            "fi" | "fe" => self.inlined_file = self.name(Names::Files, value)?,
            "fn" => {
                let name = self.name(Names::Functions, value)?;
                let function = self.function([self.object, self.file, name]);
                self.is_defined[function] = true;
                self.function = Some(function);
                self.inlined_file = self.file;
                self.owner = Owner::Function;
            }
            "cob" => self.callee_object = Some(self.name(Names::Objects, value)?),
            "cfi" | "cfl" => self.callee_file = Some(self.name(Names::Files, value)?),
            "cfn" => self.callee_name = Some(self.name(Names::Functions, value)?),
            "calls" | "rcalls" => {
                let name = self
                    .callee_name
                    .ok_or("a `calls=` line is not preceded by a `cfn=` line that names the called function")?;
                let object = self.callee_object.take().unwrap_or(self.object);
                let file = self.callee_file.take().unwrap_or(self.inlined_file);
                self.owner = Owner::Call(self.function([object, file, name]));
            }
            // Lines that describe jumps have no costs. They must still be parsed, because they can define an abbreviation such as `(7)`
            // that later lines use.
            "jfi" => _ = self.name(Names::Files, value)?,
            "jfn" => _ = self.name(Names::Functions, value)?,
            _ => {}
        }
        Ok(())
    }

    fn read_costs(&mut self, line: &str) -> Result<(), String> {
        let function = self.function.ok_or("costs appear before the first `fn=` line")?;
        let mut words = line.split_whitespace();
        for (at, word) in words.by_ref().take(self.positions).enumerate() {
            let position = number(word).or((word == "*").then_some(0));
            let position = position
                .ok_or_else(|| format!("{:?} is not a valid line number or address", truncate_for_error(word)))?;
            if Some(at) == self.line_position {
                let is_relative = word.starts_with(['+', '-', '*']);
                self.line = if is_relative { self.line.saturating_add(position) } else { position };
            }
        }
        let sums = match std::mem::take(&mut self.owner) {
            Owner::Function => {
                let first_line = &mut self.costs.functions[function].line;
                if self.line > 0 && self.inlined_file == self.file && (*first_line == 0 || self.line < *first_line) {
                    *first_line = self.line;
                }
                &mut self.costs.own[function]
            }
            Owner::Call(callee) => {
                let calls = &mut self.costs.calls;
                let call = *self.calls.entry((function, callee)).or_insert(calls.len());
                if call == calls.len() {
                    calls.push((function, callee, Vec::new()));
                }
                &mut calls[call].2
            }
        };
        for (at, word) in words.enumerate() {
            let cost = number(word).ok_or_else(|| format!("{:?} is not a whole number", truncate_for_error(word)))?;
            let column =
                *self.columns.get(at).ok_or("there are more measured values than event names in the `events:` line")?;
            sums.resize(sums.len().max(column + 1), 0);
            sums[column] = sums[column].saturating_add(cost);
        }
        Ok(())
    }

    /// Parses a name in the form `name`, `(7) name` or `(7)`, and returns its string index.
    fn name(&mut self, names: Names, value: &'a str) -> Result<usize, String> {
        // Strip the suffix that Valgrind appends to a function name after an apostrophe. It writes `fib'2` for recursive calls of `fib`,
        // and, with `--separate-callers`, `fib'main` for calls from `main`.
        let is_valgrind = names == Names::Functions && self.costs.creator.contains("callgrind");
        let is_mark = |(at, _): &(usize, &str)| is_valgrind && !value[..*at].ends_with(['<', '&', ' ', '(']);
        let value = value.match_indices('\'').find(is_mark).map_or(value, |(at, _)| &value[..at]);
        let compressed = value.strip_prefix('(').and_then(|rest| rest.split_once(')'));
        let compressed = compressed.and_then(|(id, name)| Some((id.trim().parse::<u64>().ok()?, name.trim_start())));
        match compressed {
            None => Ok(self.intern(value)),
            Some((id, "")) => match self.compressed.get(&(names, id)) {
                Some(text) => Ok(*text),
                None if names == Names::Functions => {
                    Err(format!("the function id ({id}) is used before a line defines its name"))
                }
                None => Ok(0),
            },
            Some((id, name)) => {
                let text = self.intern(name);
                self.compressed.insert((names, id), text);
                Ok(text)
            }
        }
    }

    fn intern(&mut self, text: &'a str) -> usize {
        // Valgrind writes `???` for an unknown file or object.
        let text = if text == "???" { "" } else { text };
        let texts = &mut self.costs.texts;
        *self.texts.entry(text).or_insert_with(|| {
            texts.push(text);
            texts.len() - 1
        })
    }

    fn function(&mut self, key: [usize; 3]) -> usize {
        let [_, file, name] = key;
        let name = if name == 0 { self.intern("[unknown]") } else { name };
        let function = *self.functions.entry(key).or_insert(self.is_defined.len());
        if function == self.is_defined.len() {
            self.costs.functions.push(Function { name, file, ..Function::default() });
            self.costs.own.push(Vec::new());
            self.is_defined.push(false);
        }
        function
    }

    /// Ends parsing and returns the summed costs.
    ///
    /// Some profilers omit the source file or binary of a callee, which then matches no function with an `fn=` record. Such a call is
    /// redirected to the first function that has a record and the same name.
    fn finish(mut self) -> Costs<'a> {
        let functions = self.costs.functions.iter().enumerate().rev();
        let defined: Map<usize, usize> =
            functions.filter(|(at, _)| self.is_defined[*at]).map(|(at, function)| (function.name, at)).collect();
        for (_, callee, _) in self.costs.calls.iter_mut().filter(|(_, callee, _)| !self.is_defined[*callee]) {
            *callee = defined.get(&self.costs.functions[*callee].name).copied().unwrap_or(*callee);
        }
        for event in &mut self.costs.events {
            event.description = self.descriptions.get(&*event.name).copied().unwrap_or_default().to_owned();
        }
        self.costs
    }
}

/// Reads a decimal or hexadecimal number with an optional sign. 64-bit values wrap around, because
/// Xdebug 2 prints negative costs as unsigned.
fn number(word: &str) -> Option<i64> {
    let digits = word.strip_prefix(['+', '-']).unwrap_or(word);
    let value = match digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        Some(hex) => u64::from_str_radix(hex, 16),
        None => digits.parse(),
    };
    let value = value.ok()? as i64;
    Some(if word.starts_with('-') { value.wrapping_neg() } else { value })
}
