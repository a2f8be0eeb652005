//! Decodes `.cpuprofile` files, which V8 writes for Chrome, Node and Deno, and which Bun imitates. They hold a call tree and the node that
//! each sample hit.
//!
//! V8 samples wall-clock time and uses pseudo-functions outside JavaScript: `(program)`, `(garbage collector)` and `(idle)`. They are kept
//! as functions, so that the total equals the recorded time. A `.heapprofile` is the same tree with the live bytes of each function.

mod nested;
mod times;
pub(crate) mod trace;

use std::collections::HashMap;
use std::fmt;
use std::marker::PhantomData;

use flamelake_pprof::{DecodeError, ProfileTables};
use serde::Deserialize;
use serde::de::{self, Deserializer, IgnoredAny, MapAccess, Visitor};

use crate::frame_table::SourcePosition;
use crate::json::{self, Integer, IntegerVisitor, Number, Rounder, Text};
use crate::stacks::{ROOT, Stacks};
use crate::text_type::SuffixProfileType;
use crate::{DecodeLimits, FormatError, IncomingSeries, IngestQueryParams};

/// A JSON file is refused if it is more than this many times as large as the size limit of a decoded profile.
const BODY_PER_PROFILE_MAX: usize = 16;
/// V8's default sampling interval, in microseconds.
const INTERVAL_US: f64 = 1000.0;
const NS_PER_US: f64 = 1000.0;

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct File<'a> {
    #[serde(borrow)]
    nodes: Vec<Node<'a>>,
    start_time: Option<Number>,
    end_time: Option<Number>,
    samples: Option<Vec<SampledNode>>,
    /// Microseconds since the previous sample. The first delta counts from the start.
    time_deltas: Option<Vec<Number>>,
    /// Sample times in microseconds. Old files have these instead of deltas.
    timestamps: Option<Vec<Number>>,
    /// The actual profile, if the file is the complete response of the DevTools method `Profiler.stop`, which wraps it in this field.
    #[serde(borrow)]
    profile: Option<Box<File<'a>>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Node<'a> {
    id: Integer<i64>,
    #[serde(borrow)]
    call_frame: Option<CallFrame<'a>>,
    hit_count: Option<Number>,
    /// How often each line of the function was hit.
    position_ticks: Option<Vec<LineTicks>>,
    /// The live bytes that this node allocated. Only heap profiles have this field.
    self_size: Option<Number>,
    children: Option<Vec<Integer<i64>>>,
    parent: Option<Integer<i64>>,
    /// The index of this node's parent in the list of nodes. V8 never writes this field. It is added when [`nested`] converts an old file
    /// with nested nodes to a flat list.
    above: Option<usize>,
    // Old files put the call frame's fields directly in the node, and count lines from 1.
    #[serde(borrow)]
    function_name: Text<'a>,
    #[serde(borrow)]
    url: Text<'a>,
    line_number: Option<Number>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct CallFrame<'a> {
    #[serde(borrow)]
    function_name: Text<'a>,
    #[serde(borrow)]
    url: Text<'a>,
    /// First line of the function, counted from 0; -1 = unknown.
    line_number: Option<Number>,
    /// First column of the function, counted from 0.
    column_number: Option<Number>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct LineTicks {
    /// The source line, counted from 1.
    line: Number,
    ticks: Number,
}

/// The id of the call tree node in which a sample was taken. In a heap profile, a sample is a JSON object instead of an id. Such samples
/// are ignored, because the nodes already hold the allocated sizes.
#[derive(Clone, Copy, Debug, Default)]
struct SampledNode(i64);

impl<'de> Deserialize<'de> for SampledNode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(SampledNodeVisitor)
    }
}

struct SampledNodeVisitor;

impl<'de> Visitor<'de> for SampledNodeVisitor {
    type Value = SampledNode;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a node id")
    }

    fn visit_i64<E>(self, node: i64) -> Result<SampledNode, E> {
        Ok(SampledNode(node))
    }

    fn visit_u64<E: de::Error>(self, node: u64) -> Result<SampledNode, E> {
        i64::try_from(node).map(SampledNode).map_err(E::custom)
    }

    fn visit_f64<E: de::Error>(self, node: f64) -> Result<SampledNode, E> {
        IntegerVisitor(PhantomData).visit_f64(node).map(|node| SampledNode(node.0))
    }

    fn visit_str<E: de::Error>(self, node: &str) -> Result<SampledNode, E> {
        IntegerVisitor(PhantomData).visit_str(node).map(|node| SampledNode(node.0))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<SampledNode, A::Error> {
        while map.next_entry::<IgnoredAny, IgnoredAny>()?.is_some() {}
        Ok(SampledNode::default())
    }
}

impl File<'_> {
    /// Returns the start and the end in nanoseconds, if the file has a start. `second` is as in [`tables`].
    fn find_span_ns(&self, second: f64) -> Option<(i64, i64)> {
        let to_ns = |at: Number| (at.0 * second * NS_PER_US) as i64;
        let start_ns = to_ns(self.start_time?);
        Some((start_ns, self.end_time.map_or(start_ns, to_ns)))
    }
}

impl Node<'_> {
    fn position(&self) -> SourcePosition<'_> {
        let (function, file, line) = match &self.call_frame {
            Some(frame) => (&frame.function_name, &frame.url, frame.line_number.map_or(0.0, |line| line.0 + 1.0)),
            None => (&self.function_name, &self.url, self.line_number.unwrap_or_default().0),
        };
        let function = if function.0.is_empty() { "(anonymous)" } else { &function.0 };
        let line = (line as i64).max(0);
        SourcePosition { function, file: &file.0, start_line: line, line }
    }

    /// Interns the node's frame, at `line` or else at the start of its function.
    fn frame(&self, line: Option<i64>, stacks: &mut Stacks) -> Result<u32, DecodeError> {
        let column = self.call_frame.as_ref().and_then(|frame| frame.column_number).map_or(0, |at| (at.0 + 1.0) as u32);
        let position = self.position();
        stacks
            .frames
            .intern_position_with_column(SourcePosition { line: line.unwrap_or(position.line), ..position }, column)
    }

    /// Lists the source lines that were sampled, each with its share of the node's self time.
    fn line_shares(&self) -> Vec<(i64, f64)> {
        let hit =
            || self.position_ticks.iter().flatten().filter(|position| position.line.0 >= 1.0 && position.ticks.0 > 0.0);
        let all: f64 = hit().map(|position| position.ticks.0).sum();
        hit().filter(|_| all.is_finite()).map(|position| (position.line.0 as i64, position.ticks.0 / all)).collect()
    }
}

/// Decodes a V8 profile into one series: wall-clock time for a `.cpuprofile`, or memory for a `.heapprofile`.
pub(crate) fn series(
    body: &[u8],
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<Vec<IncomingSeries>, FormatError> {
    if body.len() / BODY_PER_PROFILE_MAX > limits.bytes_max {
        return Err(DecodeError::TooLarge { limit: limits.bytes_max }.into());
    }
    let text = json::text(body);
    let flat = nested::flatten(&text).map_err(not_cpuprofile)?;
    let mut file: File<'_> = serde_json::from_str(flat.as_deref().unwrap_or(&text)).map_err(not_cpuprofile)?;
    if let Some(inner) = file.profile.take() {
        file = *inner;
    }
    if file.nodes.is_empty() {
        return Err(not_cpuprofile("it has no nodes"));
    }
    // Old files give the start and end in seconds rather than microseconds.
    let second = if flat.is_some() { 1e6 } else { 1.0 };
    let (service, _) = SuffixProfileType::split_suffix(&source.app.app);
    let tables = tables(&file, second, file.find_span_ns(second), body.len(), source, limits)?;
    Ok(tables.map(|(name, tables)| source.series_from_tables(service, name, &[], tables)).into_iter().collect())
}

/// Converts a parsed file into a profile. Returns the profile's name (the value of its `__name__` label) and the profile, or `None` if it
/// is empty.
///
/// Despite its name, `second` is the number of microseconds in one unit of the file's start and end times. `span_ns` is the time of the
/// whole recording, and `bytes` is the size of the file.
fn tables(
    file: &File<'_>,
    second: f64,
    span_ns: Option<(i64, i64)>,
    bytes: usize,
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<Option<(&'static str, ProfileTables)>, FormatError> {
    let start = file.start_time.map(|at| at.0 * second);
    let end = file.end_time.map(|at| at.0 * second);
    let is_heap = file.nodes.iter().any(|node| node.self_size.is_some());
    let values = match file.samples.as_deref() {
        _ if is_heap => file.nodes.iter().map(|node| node.self_size.unwrap_or_default().0).collect(),
        Some(samples) if !samples.is_empty() => values_from_samples(file, samples, start, end)?,
        _ => values_from_hits(&file.nodes, start, end),
    };
    let (kind, per_value) = if is_heap { ("inuse_space", 1.0) } else { ("wall", NS_PER_US) };
    let mut stacks = Stacks::new(limits, bytes);
    let nodes = Tree::of(&file.nodes)?.nodes(&file.nodes, &mut stacks)?;
    let mut rounder = Rounder::default();
    for ((mut node, value), of_file) in
        nodes.into_iter().zip(values).zip(&file.nodes).filter(|((_, value), _)| *value > 0.0)
    {
        if node == ROOT {
            node = stacks.child(ROOT, b"(root)")?;
        }
        let lines = of_file.line_shares();
        for &(line, share) in &lines {
            let frame = of_file.frame(Some(line), &mut stacks)?;
            let at_line = stacks.child_by_frame_id(stacks.parent(node), frame)?;
            stacks.add(at_line, rounder.round(value * share * per_value))?;
        }
        if lines.is_empty() {
            stacks.add(node, rounder.round(value * per_value))?;
        }
    }
    let kind = SuffixProfileType::from_suffix(kind)?;
    let (mut head, _) = kind.head(source, Some((INTERVAL_US * NS_PER_US) as i64));
    if let Some((start_ns, end_ns)) = span_ns {
        head.time_nanos = source.start_and_duration(start_ns, end_ns).0;
        head.duration_nanos = if end_ns > start_ns { end_ns.saturating_sub(start_ns) } else { head.duration_nanos };
    }
    Ok(stacks.into_tables(&head, 1)?.map(|tables| (kind.name, tables)))
}

fn not_cpuprofile(error: impl fmt::Display) -> FormatError {
    FormatError::malformed(format!("not a .cpuprofile file: {error}"))
}

/// Returns the self time of each call tree node, in microseconds. It is the total duration of the samples that were taken in that node.
fn values_from_samples(
    file: &File<'_>,
    samples: &[SampledNode],
    start: Option<f64>,
    end: Option<f64>,
) -> Result<Vec<f64>, FormatError> {
    let known: HashMap<i64, usize> = file.nodes.iter().enumerate().map(|(at, node)| (node.id.0, at)).collect();
    let list = |times: &Option<Vec<Number>>| times.as_deref().filter(|times| !times.is_empty()).map(<[Number]>::to_vec);
    let lengths = match (list(&file.time_deltas), list(&file.timestamps)) {
        (Some(deltas), _) => times::from_deltas(&deltas, samples.len(), start.zip(end)),
        (None, Some(moments)) => times::from_timestamps(&moments, samples.len()),
        (None, None) => times::even(samples.len(), start.zip(end)),
    };
    let lengths = lengths.map_err(not_cpuprofile)?;
    let mut values = vec![0.0; file.nodes.len()];
    for (SampledNode(id), length) in samples.iter().zip(lengths) {
        let Some(at) = known.get(id) else {
            return Err(not_cpuprofile(format!("a sample refers to node {id}, which does not exist")));
        };
        values[*at] += length;
    }
    Ok(values)
}

/// Returns the self time of each call tree node, in microseconds, for a file that has only the number of samples per node. Every sample
/// gets the same duration.
fn values_from_hits(nodes: &[Node<'_>], start: Option<f64>, end: Option<f64>) -> Vec<f64> {
    let hits = |node: &Node<'_>| node.hit_count.map_or(0.0, |hits| hits.0.max(0.0));
    let all: f64 = nodes.iter().map(hits).sum();
    let recorded = start.zip(end).map(|(start, end)| end - start).filter(|length| *length > 0.0);
    let interval = recorded.map_or(INTERVAL_US, |length| length / all);
    nodes.iter().map(|node| if all > 0.0 { hits(node) * interval } else { 0.0 }).collect()
}

/// The shape of the file's call tree: for each node, the index of its parent.
struct Tree {
    parents: Vec<Option<usize>>,
}

impl Tree {
    fn of(nodes: &[Node<'_>]) -> Result<Self, FormatError> {
        let known: HashMap<i64, usize> = nodes.iter().enumerate().map(|(at, node)| (node.id.0, at)).collect();
        let find = |Integer(id): &Integer<i64>| {
            let at = known.get(id).copied();
            at.ok_or_else(|| not_cpuprofile(format!("a node refers to node {id}, which does not exist")))
        };
        let mut parents = vec![None; nodes.len()];
        for (at, node) in nodes.iter().enumerate() {
            let above = node.above.filter(|above| *above < nodes.len());
            parents[at] = above.or(node.parent.as_ref().map(find).transpose()?).or(parents[at]);
            for child in node.children.iter().flatten() {
                parents[find(child)?] = Some(at);
            }
        }
        Ok(Self { parents })
    }

    /// Inserts the file's call tree into `stacks`. Returns, for each node in the file, the id of its node in `stacks`. The file's root is
    /// skipped, because it is not a function.
    fn nodes(&self, nodes: &[Node<'_>], stacks: &mut Stacks) -> Result<Vec<u32>, FormatError> {
        let mut inserted: Vec<Option<u32>> = vec![None; nodes.len()];
        let mut path = Vec::new();
        for at in 0..nodes.len() {
            let mut above = ROOT;
            let mut next = Some(at);
            while let Some(at) = next {
                if let Some(node) = inserted[at] {
                    above = node;
                    break;
                }
                if path.len() > nodes.len() {
                    return Err(not_cpuprofile("its call tree contains a cycle"));
                }
                path.push(at);
                next = self.parents[at];
            }
            while let Some(at) = path.pop() {
                let is_root = self.parents[at].is_none() && nodes[at].position().function == "(root)";
                if !is_root {
                    let frame = nodes[at].frame(None, stacks)?;
                    above = stacks.child_by_frame_id(above, frame)?;
                }
                inserted[at] = Some(above);
            }
        }
        Ok(inserted.into_iter().map(|node| node.unwrap_or(ROOT)).collect())
    }
}

#[cfg(test)]
mod tests;
