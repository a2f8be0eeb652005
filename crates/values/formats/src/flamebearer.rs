//! Decodes flamebearer documents (version 1, format `single`): the JSON flame graphs that the legacy routes return and users save.

use flamelake_model::SECOND_NS;
use flamelake_pprof::ProfileHeader;
use serde::Deserialize;

use crate::stacks::{ROOT, Stacks};
use crate::text::truncate_for_error;
use crate::text_type::SuffixProfileType;
use crate::{DecodeLimits, FormatError, IncomingSeries, IngestQueryParams};

const VERSION: u32 = 1;

#[derive(Deserialize)]
struct Document {
    version: Option<u32>,
    flamebearer: Bars,
    #[serde(default)]
    metadata: Metadata,
    /// The chart data over time, which is present only in documents that a server returned. It is kept as raw JSON, because its structure
    /// differs between server releases.
    #[serde(default)]
    timeline: serde_json::Value,
}

#[derive(Deserialize)]
struct Bars {
    names: Vec<String>,
    /// Four numbers per bar: offset from the end of the previous bar, total, self value, and name index.
    levels: Vec<Vec<i64>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    format: String,
    units: String,
    name: String,
    /// Samples per second, for the unit `samples`.
    sample_rate: i64,
}

/// Decodes a flamebearer document (a flame graph as JSON) into one series. The sample type and its unit are taken from the document's
/// metadata.
pub(crate) fn series(
    text: &str,
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<Vec<IncomingSeries>, FormatError> {
    let document: Document = serde_json::from_str(text)
        .map_err(|error| FormatError::malformed(format!("the flamebearer document is not valid: {error}")))?;
    let metadata = document.metadata;
    if document.version.unwrap_or(VERSION) != VERSION || !["", "single"].contains(&metadata.format.as_str()) {
        return Err(FormatError::malformed(
            "unsupported flamebearer document: only version 1 with the format `single` is supported",
        ));
    }
    let mut stacks = Stacks::new(limits, text.len());
    if !add_bars(&mut stacks, &document.flamebearer)? {
        return Err(FormatError::malformed(
            "the flamebearer document is not valid: `levels` is inconsistent. Each frame of the flame graph needs four non-negative numbers (offset, total, self, index into `names`), with self at most total, and must fit within its parent",
        ));
    }
    let is_time = metadata.units == "samples" && metadata.sample_rate > 0;
    let unit = match metadata.units.as_str() {
        "samples" if is_time => "nanoseconds",
        "samples" | "objects" | "goroutines" | "lock_samples" | "" => "count",
        "lock_nanoseconds" => "nanoseconds",
        other => truncate_for_error(other),
    };
    let kind = if metadata.name.is_empty() { "samples" } else { truncate_for_error(&metadata.name) };
    let (service, stated) = SuffixProfileType::split_suffix(&source.app.app);
    let own = SuffixProfileType::from_suffix(kind).ok().or(stated);
    let (start_ns, end_ns) = time_range(&document.timeline);
    let (time_nanos, duration_nanos) = source.start_and_duration(start_ns, end_ns);
    let head = ProfileHeader {
        sample_types: vec![(kind.to_owned(), unit.to_owned())],
        time_nanos,
        duration_nanos,
        ..ProfileHeader::default()
    };
    let factor = if is_time { (SECOND_NS / metadata.sample_rate).max(1) } else { 1 };
    let name = own.map_or("process_cpu", |kind| kind.name);
    let tables = stacks.into_tables(&head, factor)?;
    Ok(tables.map(|tables| source.series_from_tables(service, name, &[], tables)).into_iter().collect())
}

/// Start and end of a timeline in nanoseconds; 0 = unknown. The timeline has one value per step.
fn time_range(timeline: &serde_json::Value) -> (i64, i64) {
    let seconds = |key: &str| timeline[key].as_i64().unwrap_or_default();
    let steps = timeline["samples"].as_array().map_or(0, Vec::len) as i64;
    let start = seconds("startTime").saturating_mul(SECOND_NS);
    (start, start.saturating_add(seconds("durationDelta").saturating_mul(steps).saturating_mul(SECOND_NS)))
}

/// One bar of the flame graph: where it starts and ends horizontally, and its node in the tree of stacks.
struct Bar {
    start: i64,
    end: i64,
    node: u32,
}

/// Adds the bars to `stacks`. Returns false if the levels are inconsistent.
fn add_bars(stacks: &mut Stacks, bars: &Bars) -> Result<bool, FormatError> {
    let mut parents: Vec<Bar> = Vec::new();
    for (depth, level) in bars.levels.iter().enumerate() {
        let (quadruples, rest) = level.as_chunks();
        if !rest.is_empty() {
            return Ok(false);
        }
        let mut x = 0_i64;
        let mut row = Vec::with_capacity(quadruples.len());
        let mut parent = 0;
        for [offset, total, own, name] in quadruples.iter().copied() {
            let name = usize::try_from(name).ok().and_then(|name| bars.names.get(name));
            let start = x.checked_add(offset).filter(|_| offset >= 0);
            let end = start.and_then(|start| start.checked_add(total)).filter(|_| (0..=total).contains(&own));
            let Some(((name, start), end)) = name.zip(start).zip(end) else { return Ok(false) };
            x = end;
            let mut node = ROOT;
            // The first level of a flame graph is the bar for the total, which is not a stack frame. Only deeper bars become nodes.
            if depth > 0 {
                while parents.get(parent).is_some_and(|one| one.end < end || one.end <= start) {
                    parent += 1;
                }
                let above = parents.get(parent).filter(|one| one.start <= start && end <= one.end);
                let Some(above) = above else { return Ok(false) };
                node = stacks.child(above.node, name.as_bytes())?;
                stacks.add(node, own)?;
            }
            row.push(Bar { start, end, node });
        }
        parents = row;
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shown::render;
    use crate::tests::{limits, source};

    const DOCUMENT: &str = r#"{"version":1,"flamebearer":{"names":["total","main","work","idle"],
        "levels":[[0,5,0,0],[0,5,1,1],[1,3,3,2,0,1,1,3]],"numTicks":5,"maxSelf":3},
        "metadata":{"format":"single","sampleRate":100,"units":"samples","name":"cpu"}}"#;

    fn seen(document: &str) -> Result<String, String> {
        series(document, &source("s"), limits()).map(|series| render(&series)).map_err(|refused| refused.to_string())
    }

    #[test]
    fn a_flame_graph_becomes_stacks_again() {
        let right = "s process_cpu:cpu:nanoseconds\n  main 10000000\n  main;idle 10000000\n  main;work 30000000\n";
        assert_eq!(seen(DOCUMENT).unwrap(), right);
        let bytes = DOCUMENT.replace("\"samples\"", "\"bytes\"").replace("\"cpu\"", "\"inuse_space\"");
        assert!(seen(&bytes).unwrap().starts_with("s memory:inuse_space:bytes\n  main 1\n"));
    }

    #[test]
    fn the_timeline_says_when() {
        let silent = IngestQueryParams { has_time: false, ..source("s") };
        let start = silent.from_ns / SECOND_NS - 600;
        let timeline = format!(r#""timeline":{{"startTime":{start},"durationDelta":10,"samples":[1,0,4]}},"metadata""#);
        let taken = |document: &str| {
            let frame = &crate::tests::frames(&series(document, &silent, limits()).unwrap()[0])[0];
            (frame.time_ns, frame.duration_ns)
        };
        assert_eq!(taken(&DOCUMENT.replace("\"metadata\"", &timeline)), (start * SECOND_NS, 30 * SECOND_NS));
        assert_eq!(taken(&DOCUMENT.replace("\"metadata\"", "\"timeline\":null,\"metadata\"")), (silent.from_ns, 0));
    }

    #[test]
    fn damaged_documents_are_refused() {
        for (from, to) in [("[0,5,1,1]", "[0,5,1]"), ("[0,5,1,1]", "[0,5,1,9]"), ("[0,5,1,1]", "[9,5,1,1]")] {
            assert_eq!(
                seen(&DOCUMENT.replace(from, to)).unwrap_err(),
                "the flamebearer document is not valid: `levels` is inconsistent. Each frame of the flame graph needs four non-negative numbers (offset, total, self, index into `names`), with self at most total, and must fit within its parent"
            );
        }
        for (from, to) in [("\"version\":1", "\"version\":2"), ("\"single\"", "\"double\"")] {
            assert!(seen(&DOCUMENT.replace(from, to)).unwrap_err().ends_with("with the format `single` is supported"));
        }
    }
}
