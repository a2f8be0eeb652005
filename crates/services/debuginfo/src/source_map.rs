//! Source maps of JavaScript (docs/native.md#bundled-javascript). A map becomes a symbol table whose addresses are lines and columns.
//!
//! Stored profiles have no columns, so a distributor applies the table when a profile arrives.

mod declarations;
mod footprint;
mod parse;

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::{SourceMapLookupResult, SourceMaps};
use flamelake_debug_files::source_map::{JavaScriptStackFrame, source_map_id};
use flamelake_model::{StatusError, TenantId};
use futures::FutureExt as _;
use percent_encoding::percent_decode_str;

use self::declarations::Declaration;
use self::parse::{Position, SourceMap};
use crate::address::BinaryLayout;
use crate::build_id::BuildId;
use crate::convert::{ConvertedSymbolTable, charge_memory};
use crate::error::SymbolTableConversionError;
use crate::symboliser::Symboliser;
use crate::table::{FrameView, TableWriter};
use crate::uses::UseOutcome;

/// Maximum size of a source map file.
const MAP_BYTES_MAX: usize = 128 << 20;
/// The memory of the Parquet writer and of the rows that it has not encoded yet.
const WRITER_BYTES: usize = 16 << 20;
/// Maximum length of a name or path. Longer ones are dropped, because a small map could repeat one very often and produce a huge table.
const TEXT_BYTES_MAX: usize = 512;
/// How long a push waits for its source maps to load.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// The placeholder that the symbol table stores for a JavaScript token if the source map gives no original name for it. It is never shown
/// as a function name.
const SAME_NAME: &str = ".";
/// Maximum length of a minified name. Three characters are enough for 200,000 variables in one scope.
const MINIFIED_LENGTH_MAX: usize = 3;
/// Maximum distance in a minified script from a function's keyword to its first parameter, as in `async function*abc(`.
const KEYWORD_LENGTH_MAX: u64 = 19;
/// The texts that can appear between a function's name and the start position that V8 reports for the function.
const GAPS: [&str; 6] = ["", "=", "=function", "=function*", "=async", "=async function"];
/// The number of addresses that [`list_addresses`] returns.
const PLACES_PER_FRAME: usize = 2 + GAPS.len();

/// Whether a file looks like JSON. It may start with a byte order mark, or with the `)]}` line that prevents browsers from executing it.
pub(crate) fn is_source_map(file: &[u8]) -> bool {
    let text = without_mark(file).trim_ascii_start();
    text.starts_with(b"{") || text.starts_with(b")]}")
}

fn without_mark(file: &[u8]) -> &[u8] {
    file.strip_prefix("\u{feff}".as_bytes()).unwrap_or(file)
}

/// Converts a JavaScript source map to a symbol table, in which an address encodes a line and column of the generated script.
///
/// Each identifier's original name is stored only for the column at which the identifier starts. Otherwise, looking up a function's start
/// column could return the name of the identifier before it.
pub(crate) fn convert(file: &[u8]) -> Result<ConvertedSymbolTable, SymbolTableConversionError> {
    if file.len() > MAP_BYTES_MAX {
        return Err(SymbolTableConversionError::TooLarge {
            what: "bytes of a source map",
            found: file.len() as u64,
            max: MAP_BYTES_MAX as u64,
        });
    }
    let map = SourceMap::parse(without_mark(file))?;
    // A small map cannot fill the writer's buffers.
    charge_memory(WRITER_BYTES.min(file.len() * 64) as u64)?;
    let mut writer = TableWriter::new()?;
    let mut charged_table_bytes = 0;
    let mut previous: Option<Position> = None;
    map.visit_positions(&mut |position| {
        if let Some(previous) = previous.replace(position) {
            add_position(&mut writer, &map, &previous, to_address(position.line, position.column))?;
        }
        // The table's buffer grows by doubling.
        let grown_bytes = 2 * writer.bytes() - charged_table_bytes;
        charged_table_bytes += grown_bytes;
        if grown_bytes > 0 { charge_memory(grown_bytes as u64) } else { Ok(()) }
    })?;
    if let Some(last) = previous {
        add_position(&mut writer, &map, &last, u64::MAX)?;
    }
    let layout = BinaryLayout { is_fixed: true, segments: Vec::new() };
    Ok(ConvertedSymbolTable { rows: writer.rows(), table: writer.finish()?, layout, missing_supplement: None })
}

/// Adds the rows for the part of a line from `position` up to the next position, which has the address `next`.
fn add_position(
    writer: &mut TableWriter,
    map: &SourceMap<'_>,
    position: &Position,
    next: u64,
) -> Result<(), SymbolTableConversionError> {
    let start = to_address(position.line, position.column);
    let end = next.min(to_address(position.line, u32::MAX));
    let Some(filename) = map.source_of(position) else { return Ok(()) };
    let name = map.name_of(position).filter(|name| (1..=TEXT_BYTES_MAX).contains(&name.len())).unwrap_or(SAME_NAME);
    let name_end = end.min(start.saturating_add(1));
    let [declared_first, declared_rest] = match map.declaration_at(position) {
        Some(Declaration::Arrow(declared)) => [declared, ""],
        Some(Declaration::Keyword(declared)) if end - start <= KEYWORD_LENGTH_MAX => ["", declared],
        _ => ["", ""],
    };
    for (from, until, function, declared) in
        [(start, name_end, name, declared_first), (name_end, end, "", declared_rest)]
    {
        let system_name = if declared.is_empty() { function } else { declared };
        let line = position.source_line.saturating_add(1);
        if from < until {
            let frame = FrameView { function, system_name, filename: trim_path(&filename), line };
            writer.add_interval(from, until, [frame].into_iter())?;
        }
    }
    Ok(())
}

/// Encodes a zero-based line and column as an address of the symbol table.
fn to_address(line: u32, column: u32) -> u64 {
    u64::from(line) << 32 | u64::from(column)
}

/// Removes the prefixes that bundlers add to source paths, such as `../`, `webpack://shop/./` and `turbopack:///[project]/`.
fn trim_path(path: &str) -> &str {
    let path = path.split_once("://").map_or(path, |(_, path)| path.split_once("/./").map_or(path, |(_, path)| path));
    let path = path.strip_prefix("/[project]/").unwrap_or(path);
    path.trim_start_matches("../").trim_start_matches("./")
}

#[async_trait]
impl SourceMaps for Symboliser {
    async fn find_originals(
        &self,
        tenant: &TenantId,
        service: &str,
        version: &str,
        frames: &[JavaScriptStackFrame],
    ) -> SourceMapLookupResult {
        let this = self.clone();
        let tenant = tenant.clone();
        let frames = frames.to_vec();
        let service = service.to_owned();
        let version = version.to_owned();
        let mut looking = Box::pin(async move { this.look_up(&tenant, &service, &version, &frames).await });
        // Most lookups need only the cache. Any other continues in a separate task. If the push stops waiting for it, the task still
        // finishes loading the source map into the cache for later pushes.
        let outcome = match looking.as_mut().now_or_never() {
            Some(result) => Ok(Ok(result)),
            None => tokio::time::timeout(WAIT_MAX, tokio::spawn(looking)).await,
        };
        let why = match outcome {
            Ok(Ok(Ok(originals))) => return originals,
            Ok(Ok(Err(error))) => error.to_string(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("timed out after {WAIT_MAX:?}"),
        };
        tracing::warn!(why, "source maps could not be read, so a profile keeps its minified function names");
        SourceMapLookupResult { frames: Vec::new(), problem: Some(format!("source maps could not be read: {why}")) }
    }
}

impl Symboliser {
    async fn look_up(
        &self,
        tenant: &TenantId,
        service: &str,
        version: &str,
        frames: &[JavaScriptStackFrame],
    ) -> Result<SourceMapLookupResult, StatusError> {
        let known = self.listing_cache().get(tenant).await?;
        let mut by_path: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (at, frame) in frames.iter().enumerate().filter(|_| !known.is_empty()) {
            by_path.entry(to_path(&frame.file)).or_default().extend((frame.start_column > 0).then_some(at));
        }
        let mut by_map: BTreeMap<BuildId, Vec<(String, Vec<usize>)>> = BTreeMap::new();
        for (path, numbers) in by_path {
            // A bundled script usually runs in a different folder than it was built in. So drop leading folders from its path until a
            // source map is found for the remaining path.
            let ends = std::iter::once(&*path).chain(path.match_indices('/').map(|(at, _)| &path[at + 1..]));
            let ids = ends.filter_map(|end| BuildId::parse(&source_map_id(service, version, end)));
            let Some(id) = ids.into_iter().find(|id| known.contains(id)) else { continue };
            by_map.entry(id).or_default().push((path, numbers));
        }
        let mut originals = vec![None; frames.len()];
        let mut problems = Vec::new();
        let mut ambiguity = None;
        for (id, scripts) in by_map {
            let Some(upload) = known.version_of(&id).await? else { continue };
            let Some(table) = self.table(tenant, &id, upload).await? else { continue };
            let mut matches = Vec::new();
            for (path, numbers) in scripts {
                let addresses: Vec<_> = numbers.iter().flat_map(|at| list_addresses(&frames[*at])).collect();
                let mut places = vec![None; addresses.len()];
                let mut keep = |at: usize, frame: FrameView<'_>| {
                    let declared = (frame.system_name != frame.function).then(|| frame.system_name.to_owned());
                    let word = frame.function.to_owned();
                    places[at] = Some(Place { word, declared, file: frame.filename.to_owned(), line: frame.line });
                };
                self.frames(&table, &addresses, &mut keep).await?;
                matches.push(ScriptMatch { path, numbers, places });
            }
            let ScriptMatch { path, numbers, places } = match choose_script(matches) {
                Ok(script) => script,
                Err(problem) => {
                    ambiguity = Some(problem);
                    continue;
                }
            };
            for (at, found) in numbers.iter().zip(places.chunks(PLACES_PER_FRAME)) {
                originals[*at] = to_original(&frames[*at], found);
            }
            let outcome = match numbers.iter().any(|at| originals[*at].is_some()) {
                true => UseOutcome::Named,
                false if numbers.is_empty() => UseOutcome::NoColumns,
                false => UseOutcome::NoMatch,
            };
            table.uses.record(outcome);
            let why = outcome.explain_for_map();
            problems.extend(why.map(|why| (outcome, format!("the source map of {path} was not used: {why}"))));
        }
        // Some scripts run only code that the bundler has generated, so their source maps match no stack frame. That is not reported as a
        // problem if the source map of another script matches.
        let fits_build = originals.iter().any(Option::is_some);
        let problem = problems.into_iter().find(|(outcome, _)| *outcome == UseOutcome::NoColumns || !fits_build);
        let problem = ambiguity.or(problem.map(|(_, text)| text));
        Ok(SourceMapLookupResult { frames: originals, problem })
    }
}

/// A script whose path ends in the name of a source map, and what that map says about its frames.
struct ScriptMatch {
    path: String,
    /// The positions of the script's frames among all frames.
    numbers: Vec<usize>,
    /// [`PLACES_PER_FRAME`] entries for each of these frames.
    places: Vec<Option<Place>>,
}

impl ScriptMatch {
    /// Returns the share of the frames for which the map has a function's name just where the profiler saw one.
    fn measure_fit(&self) -> f64 {
        let is_named = |found: &&[Option<Place>]| {
            found[0].as_ref().is_some_and(|start| start.declared.is_some())
                || found[2..].iter().flatten().any(|place| !place.word.is_empty())
        };
        self.places.chunks(PLACES_PER_FRAME).filter(is_named).count() as f64 / self.numbers.len().max(1) as f64
    }
}

/// Chooses the one script that a map belongs to. In a workspace, several packages can have a script of the same name, such as `index.js`.
/// If the map does not fit one of them clearly best, the error says so.
fn choose_script(mut scripts: Vec<ScriptMatch>) -> Result<ScriptMatch, String> {
    scripts.sort_by(|one, other| other.measure_fit().total_cmp(&one.measure_fit()));
    if let [best, second, ..] = &scripts[..]
        && best.measure_fit() <= 1.5 * second.measure_fit()
    {
        return Err(format!(
            "a source map was not used, because its name fits both {} and {}: upload it from a folder further up, so that its path tells them apart",
            best.path, second.path
        ));
    }
    Ok(scripts.swap_remove(0))
}

/// Converts a script's name to a path. Node.js names modules by their URLs, which must be percent-decoded.
fn to_path(file: &str) -> String {
    let path = file.split(['?', '#']).next().unwrap_or_default().replace('\\', "/");
    if path.contains("://") { percent_decode_str(&path).decode_utf8_lossy().into_owned() } else { path }
}

/// Lists the addresses to look up for a frame: the start of its function, its sampled line, and each position where the function's name
/// could start.
fn list_addresses(frame: &JavaScriptStackFrame) -> impl Iterator<Item = u64> {
    let line = frame.start_line.saturating_sub(1);
    let column = frame.start_column.saturating_sub(1);
    let start = to_address(line, column);
    let sampled =
        if frame.line == frame.start_line { start } else { to_address(frame.line.saturating_sub(1), u32::MAX - 1) };
    // Calculate the length of the function's name in UTF-16 code units, in which V8 counts columns. A placeholder such as `(anonymous)`
    // does not appear in the script, so its length is 0.
    let length = if frame.function.starts_with('(') { 0 } else { frame.function.encode_utf16().count() };
    // The source map stores a function's original name at the column where its minified name begins. To find that column, subtract the
    // name's length from the function's start column. For a short name, also allow for text in between, as in `a=function(`. Skip that for
    // a long name: V8 may have composed it from several tokens, so the lookup would find an unrelated token.
    let is_possible = |gap: &str| length > 0 && (gap.is_empty() || length <= MINIFIED_LENGTH_MAX);
    let name_column = |gap: &str| column.checked_sub((length + gap.len()) as u32).filter(|_| is_possible(gap));
    [start, sampled]
        .into_iter()
        .chain(GAPS.map(|gap| name_column(gap).map_or(u64::MAX, |column| to_address(line, column))))
}

/// The original source position that the symbol table gives for one address.
#[derive(Clone)]
struct Place {
    /// The original name of the JavaScript identifier that starts at this address. Empty if the address is in the middle of a token.
    word: String,
    /// The declared name of the function that begins at this address, if any.
    declared: Option<String>,
    file: String,
    line: u32,
}

/// Translates a frame to the original source. `found` has one entry per address of [`list_addresses`]. If the source map has no name for
/// the function, as with methods, the frame keeps its name.
fn to_original(frame: &JavaScriptStackFrame, found: &[Option<Place>]) -> Option<JavaScriptStackFrame> {
    let [Some(start), sampled, names @ ..] = found else { return None };
    let nearest_word = names.iter().flatten().map(|place| &place.word).find(|word| !word.is_empty());
    let name = start.declared.as_ref().or(nearest_word.filter(|word| *word != SAME_NAME));
    let function = name.unwrap_or(&frame.function).clone();
    let line = sampled.as_ref().filter(|place| place.file == start.file).map_or(start.line, |place| place.line);
    Some(JavaScriptStackFrame { function, file: start.file.clone(), start_line: start.line, start_column: 0, line })
}
