//! The JSON document of a flame graph, with its units and timelines, as the plain HTTP routes and ad hoc profiles return it.

use std::collections::BTreeMap;

use flamelake_model::ProfileType;
use serde::Serialize;

use crate::querier::v1;

/// The version of the document format.
const VERSION: u32 = 1;
/// The sample rate, in samples per second, that the document reports for all sample types except `cpu`.
const RATE: u64 = 100;
/// The sample rate that the document reports for the sample type `cpu`. Clients divide values by the rate to get seconds, and `cpu` values
/// are nanoseconds.
const RATE_CPU: u64 = 1_000_000_000;

/// A flame graph or a diff in the "flamebearer" JSON format.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FlamebearerDocument {
    version: u32,
    flamebearer: Flamebearer,
    metadata: Metadata,
    timeline: Option<FlamebearerTimeline>,
    groups: Option<BTreeMap<String, FlamebearerTimeline>>,
    /// An unused field of the flamebearer format, which is always `null`.
    heatmap: Option<()>,
    #[serde(skip_serializing_if = "is_zero")]
    left_ticks: i64,
    #[serde(skip_serializing_if = "is_zero")]
    right_ticks: i64,
}

/// The bar chart above a flame graph.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FlamebearerTimeline {
    /// Start of the first bar in Unix seconds.
    pub start_time: i64,
    /// Height of each bar.
    pub samples: Vec<u64>,
    /// Width of a bar in seconds.
    pub duration_delta: i64,
    /// An unused field of the flamebearer format, which is always `null`.
    pub watermarks: Option<()>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Flamebearer {
    names: Vec<String>,
    levels: Vec<Vec<i64>>,
    num_ticks: i64,
    max_self: i64,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    format: &'static str,
    spy_name: &'static str,
    sample_rate: u64,
    units: String,
    name: String,
}

impl FlamebearerDocument {
    /// Builds the document of one flame graph with its timelines.
    pub fn from_flame_graph(
        graph: v1::FlameGraph,
        profile_type: &ProfileType,
        timeline: FlamebearerTimeline,
        groups: Option<BTreeMap<String, FlamebearerTimeline>>,
    ) -> Self {
        let v1::FlameGraph { names, levels, total, max_self } = graph;
        Self {
            version: VERSION,
            flamebearer: Flamebearer { names, levels: level_values(levels), num_ticks: total, max_self },
            metadata: Metadata::of("single", profile_type),
            timeline: Some(timeline),
            groups,
            heatmap: None,
            left_ticks: 0,
            right_ticks: 0,
        }
    }

    /// Builds the document of one flame graph without a timeline.
    pub fn without_timeline(graph: v1::FlameGraph, profile_type: &ProfileType) -> Self {
        let v1::FlameGraph { names, levels, total, max_self } = graph;
        Self {
            version: VERSION,
            flamebearer: Flamebearer { names, levels: level_values(levels), num_ticks: total, max_self },
            metadata: Metadata::of("single", profile_type),
            timeline: None,
            groups: None,
            heatmap: None,
            left_ticks: 0,
            right_ticks: 0,
        }
    }

    /// Builds the document of a diff between two flame graphs.
    pub fn from_diff(graph: v1::FlameGraphDiff, profile_type: &ProfileType) -> Self {
        let v1::FlameGraphDiff { names, levels, total, max_self, left_ticks, right_ticks } = graph;
        Self {
            version: VERSION,
            flamebearer: Flamebearer { names, levels: level_values(levels), num_ticks: total, max_self },
            metadata: Metadata::of("double", profile_type),
            timeline: None,
            groups: None,
            heatmap: None,
            left_ticks,
            right_ticks,
        }
    }
}

impl Metadata {
    fn of(format: &'static str, profile_type: &ProfileType) -> Self {
        let (units, sample_rate) = match profile_type.sample_type.as_str() {
            "inuse_objects" | "alloc_objects" | "goroutine" | "samples" => ("objects", RATE),
            "cpu" => ("samples", RATE_CPU),
            _ => (profile_type.sample_unit.as_str(), RATE),
        };
        let units = units.to_owned();
        let name = profile_type.sample_type.clone();
        Self { format, spy_name: "", sample_rate, units, name }
    }
}

fn level_values(levels: Vec<v1::Level>) -> Vec<Vec<i64>> {
    levels.into_iter().map(|level| level.values).collect()
}

fn is_zero(ticks: &i64) -> bool {
    *ticks == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_follow_the_sample_type() {
        for (id, units, rate) in [
            ("process_cpu:cpu:nanoseconds:cpu:nanoseconds", "samples", RATE_CPU),
            ("process_cpu:samples:count:cpu:nanoseconds", "objects", RATE),
            ("memory:inuse_space:bytes:space:bytes", "bytes", RATE),
            ("memory:alloc_objects:count:space:bytes", "objects", RATE),
        ] {
            let metadata = Metadata::of("single", &ProfileType::parse(id).unwrap());
            assert_eq!((metadata.units.as_str(), metadata.sample_rate), (units, rate), "{id}");
        }
    }

    #[test]
    fn a_diff_leaves_out_a_side_without_samples() {
        let graph = v1::FlameGraphDiff {
            names: vec!["total".to_owned()],
            levels: vec![v1::Level { values: vec![0, 0, 0, 0, 3, 0, 0] }],
            total: 3,
            max_self: 0,
            left_ticks: 0,
            right_ticks: 3,
        };
        let document = FlamebearerDocument::from_diff(graph, &ProfileType::parse("a:b:c:d:e").unwrap());
        assert_eq!(
            serde_json::to_string(&document).unwrap(),
            concat!(
                r#"{"version":1,"flamebearer":{"names":["total"],"levels":[[0,0,0,0,3,0,0]],"numTicks":3,"maxSelf":0},"#,
                r#""metadata":{"format":"double","spyName":"","sampleRate":100,"units":"c","name":"b"},"#,
                r#""timeline":null,"groups":null,"heatmap":null,"rightTicks":3}"#
            )
        );
    }
}
