//! Converts the query result of one ingester or store-gateway to and from the protobuf messages of `flamelake.query.v1`. Such a result is
//! called a partial answer. This module also splits it into chunks for streaming between processes.

#![deny(clippy::wildcard_enum_match_arm)]

use bytes::{Buf as _, Bytes};
use flamelake_call_tree::top_k::{PartialTopK, SentSums, SumSet, TopKDemand};
use flamelake_call_tree::tree::Tree;
use flamelake_model::{ErrorCode, Label, Labels, ProfileId, StatusError, TimeRange, TimestampMs, TimestampNs};
use flamelake_pprof::PartialProfile;
use flamelake_query_model::heatmap::HeatmapDotGroup;
use flamelake_query_model::heatmap_cells::CellCounter;
use flamelake_query_model::query::{
    Exemplar, Kind, PartialAnswer, PartialResult, PartialTimeSeries, PartialTimeSeriesPoint, Query, QueryStats,
};
use prost::Message as _;

use super::bytes16;
use super::copies::{decode_source_rows, encode_source_rows};
use super::whole_trees::{decode_trees, encode_trees};
use crate::flamelake::query::v1;
use crate::flamelake::query::v1::partial_result as kind;

/// The maximum size of the data in one chunk.
const CHUNK_BYTES: usize = 1 << 20;

/// Encodes the query result of one process as a sequence of chunks for streaming. The last chunk carries an end marker with the total size
/// and the query's statistics.
pub fn encode_answer_as_chunks(answer: PartialAnswer) -> impl Iterator<Item = v1::AnswerChunk> {
    let mut rest = Bytes::from(encode_result(answer.result).encode_to_vec());
    let end = v1::AnswerEnd { bytes: rest.len() as u64, stats: Some(answer.stats.into()) };
    let mut end = Some(end);
    std::iter::from_fn(move || {
        end.as_ref()?;
        let data = rest.split_to(rest.len().min(CHUNK_BYTES));
        let end = if rest.is_empty() { end.take() } else { None };
        Some(v1::AnswerChunk { data, end })
    })
}

/// Reassembles a query result that another process has streamed in chunks. The result is valid only once the last chunk, which carries an
/// end marker, has arrived.
#[derive(Debug)]
pub struct QueryAnswerChunkAssembler {
    data: Vec<u8>,
    bytes_max: usize,
    end: Option<v1::AnswerEnd>,
    /// What the query asked for. Sums may refer to the tries that it lists, instead of containing them.
    asked: Kind,
}

impl QueryAnswerChunkAssembler {
    /// Creates an assembler for the result of `query`. The encoded result may have at most `bytes_max` bytes.
    pub fn new(query: &Query, bytes_max: usize) -> Self {
        Self { data: Vec::new(), bytes_max, end: None, asked: query.kind.clone() }
    }

    /// Appends the next chunk. Fails with `resource_exhausted` if the answer exceeds the size limit.
    pub fn add_chunk(&mut self, chunk: v1::AnswerChunk) -> Result<(), StatusError> {
        if self.end.is_some() {
            return Err(incomplete_answer("a chunk arrived after the end marker"));
        }
        if self.data.len() + chunk.data.len() > self.bytes_max {
            return Err(StatusError::resource_exhausted(format!(
                "the query result from another process is larger than {} bytes (rpc.message-bytes-max): query a shorter time range or fewer series",
                self.bytes_max
            )));
        }
        self.data.extend_from_slice(chunk.data.chunk());
        self.end = chunk.end;
        Ok(())
    }

    /// Estimates the memory needed to decode the chunks received so far, as six times their size. A call tree node takes about 6 bytes when
    /// encoded and 30 when decoded, and both forms are in memory at once.
    ///
    /// If the query accepts complete call trees, the estimate is three times the size, because that encoding grows less when decoded.
    pub fn estimate_memory_to_decode(&self) -> usize {
        let accepts_whole_sums = matches!(&self.asked, Kind::CallTree(tree) if tree.demand.whole.is_some());
        self.data.len() * if accepts_whole_sums { 3 } else { 6 }
    }

    /// Decodes the answer. Fails with `unavailable` if it is incomplete.
    pub fn finish(self) -> Result<PartialAnswer, StatusError> {
        let end = self.end.ok_or_else(|| incomplete_answer("the stream closed before the end marker arrived"))?;
        if end.bytes != self.data.len() as u64 {
            return Err(incomplete_answer("the received size differs from the size in the end marker"));
        }
        let result = v1::PartialResult::decode(Bytes::from(self.data)).map_err(|error| {
            StatusError::internal(format!("cannot decode the partial query result from another process: {error}"))
        })?;
        Ok(PartialAnswer { result: decode_result(result, self.asked)?, stats: end.stats.unwrap_or_default().into() })
    }
}

fn incomplete_answer(what: &str) -> StatusError {
    StatusError::new(ErrorCode::Unavailable, format!("a partial answer was cut off: {what}"))
}

fn encode_result(result: PartialResult) -> v1::PartialResult {
    let result = match result {
        PartialResult::Strings(strings) => {
            kind::Result::Strings(kind::Strings { strings: strings.into_iter().collect() })
        }
        PartialResult::LabelSets(sets) => {
            kind::Result::LabelSets(kind::LabelSets { sets: sets.iter().map(v1::LabelSet::from).collect() })
        }
        PartialResult::Sums(sum_set) => match sum_set.into_response() {
            SentSums::Top(top) => kind::Result::Treetop((&top).into()),
            SentSums::Trees(trees, known) => kind::Result::Trees(encode_trees(&trees, &known)),
            SentSums::Whole(tree) => kind::Result::Tree(tree.encode().into()),
        },
        PartialResult::Rows(rows) => kind::Result::RowList(kind::RowList { sources: encode_source_rows(&rows) }),
        PartialResult::Table(table) => kind::Result::Table(table.into()),
        PartialResult::Pprof(pprof) => kind::Result::Pprof(pprof.encode().into()),
        PartialResult::TimeSeries(series) => kind::Result::TimeSeries(kind::TimeSeriesList {
            series: series.into_iter().map(v1::TimeSeries::from).collect(),
        }),
        PartialResult::FunctionSeries(series) => kind::Result::FunctionSeries(series.into()),
        PartialResult::Coverage(coverage) => kind::Result::Coverage(coverage.into()),
        PartialResult::Functions(index) => kind::Result::Functions(index.into()),
        PartialResult::Heatmap(groups) => {
            kind::Result::Heatmap(kind::Heatmap { groups: groups.into_iter().map(v1::HeatmapDots::from).collect() })
        }
        PartialResult::HeatmapCells(counts) => kind::Result::HeatmapCounts(counts.into()),
        PartialResult::TimeSpan(span) => kind::Result::TimeSpan(kind::TimeSpan {
            min_ns: span.map(|span| span.start_ns().0),
            max_ns: span.map(|span| span.end_ns().0),
        }),
    };
    v1::PartialResult { result: Some(result) }
}

fn decode_result(result: v1::PartialResult, asked: Kind) -> Result<PartialResult, StatusError> {
    let Some(result) = result.result else {
        return Err(StatusError::internal(
            "the query failed, because another Flamelake process sent a kind of result that this release does not support: upgrade all processes of the cluster to the same release",
        ));
    };
    Ok(match result {
        kind::Result::Strings(strings) => PartialResult::Strings(strings.strings.into_iter().collect()),
        kind::Result::LabelSets(sets) => PartialResult::LabelSets(sets.sets.iter().map(Labels::from).collect()),
        kind::Result::Tree(bytes) => {
            let tree = Tree::decode(&bytes).map_err(|error| StatusError::internal(error.to_string()))?;
            PartialResult::Sums(Box::new(tree.into()))
        }
        kind::Result::Treetop(top) => {
            let mut sums = SumSet::default();
            sums.add((&PartialTopK::try_from(top)?).into());
            PartialResult::Sums(Box::new(sums))
        }
        kind::Result::Trees(trees) => {
            let demand = if let Kind::CallTree(tree) = asked { tree.demand } else { TopKDemand::default() };
            PartialResult::Sums(Box::new(decode_trees(trees, demand)?))
        }
        kind::Result::RowList(list) => PartialResult::Rows(decode_source_rows(list.sources)?),
        kind::Result::Table(table) => PartialResult::Table(table.try_into()?),
        kind::Result::Pprof(bytes) => PartialResult::Pprof(PartialProfile::Encoded(bytes.into())),
        kind::Result::TimeSeries(list) => PartialResult::TimeSeries(
            list.series.into_iter().map(PartialTimeSeries::try_from).collect::<Result<_, _>>()?,
        ),
        kind::Result::FunctionSeries(series) => PartialResult::FunctionSeries(series.try_into()?),
        kind::Result::Coverage(coverage) => PartialResult::Coverage(coverage.try_into()?),
        kind::Result::Functions(index) => PartialResult::Functions(index.into()),
        kind::Result::Heatmap(list) => {
            let lists = list.groups.into_iter().map(HeatmapDotGroup::try_from).collect::<Result<_, _>>()?;
            // Remove in 0.10.0: a member of 0.8.0 lists the dots that it was asked to count.
            if let Kind::HeatmapCells(cells) = &asked {
                return Ok(CellCounter::new(&cells.rules, cells.dots.step_ms).count_lists(lists).into());
            }
            PartialResult::Heatmap(lists)
        }
        kind::Result::HeatmapCounts(counts) => PartialResult::HeatmapCells(counts.try_into()?),
        kind::Result::TimeSpan(kind::TimeSpan { min_ns, max_ns }) => PartialResult::TimeSpan(
            min_ns.zip(max_ns).map(|(min, max)| TimeRange::covering(TimestampNs(min), TimestampNs(max))),
        ),
    })
}

impl From<PartialTimeSeries> for v1::TimeSeries {
    fn from(series: PartialTimeSeries) -> Self {
        let value = |value: Option<String>| v1::time_series::Value { value };
        Self {
            group: series.group.into_iter().map(value).collect(),
            points: series.points.into_iter().map(v1::Point::from).collect(),
        }
    }
}

impl TryFrom<v1::TimeSeries> for PartialTimeSeries {
    type Error = StatusError;

    fn try_from(series: v1::TimeSeries) -> Result<Self, StatusError> {
        Ok(Self {
            group: series.group.into_iter().map(|value| value.value).collect(),
            points: series.points.into_iter().map(PartialTimeSeriesPoint::try_from).collect::<Result<_, _>>()?,
        })
    }
}

impl From<PartialTimeSeriesPoint> for v1::Point {
    fn from(point: PartialTimeSeriesPoint) -> Self {
        let exemplar = |exemplar: Exemplar| v1::Exemplar {
            timestamp_ms: exemplar.timestamp.0,
            profile_id: exemplar.profile_id.0.to_vec().into(),
            value: exemplar.value,
            labels: Some((&exemplar.labels).into()),
        };
        Self {
            timestamp_ms: point.timestamp.0,
            sum: point.sum,
            profiles: point.profiles,
            exemplars: point.exemplar.into_iter().map(|best| exemplar(*best)).collect(),
            annotations: point.annotations.iter().map(v1::Label::from).collect(),
        }
    }
}

impl TryFrom<v1::Point> for PartialTimeSeriesPoint {
    type Error = StatusError;

    fn try_from(point: v1::Point) -> Result<Self, StatusError> {
        let exemplar = |exemplar: v1::Exemplar| -> Result<Exemplar, StatusError> {
            Ok(Exemplar {
                timestamp: TimestampMs(exemplar.timestamp_ms),
                profile_id: ProfileId(bytes16(&exemplar.profile_id)?),
                value: exemplar.value,
                labels: (&exemplar.labels.unwrap_or_default()).into(),
            })
        };
        let mut decoded = Self {
            timestamp: TimestampMs(point.timestamp_ms),
            sum: point.sum,
            profiles: point.profiles,
            exemplar: None,
            annotations: point.annotations.into_iter().map(Label::from).collect(),
        };
        for sent in point.exemplars {
            decoded.offer_exemplar(Box::new(exemplar(sent)?));
        }
        Ok(decoded)
    }
}

impl From<&Label> for v1::Label {
    fn from(label: &Label) -> Self {
        Self { name: label.name.as_ref().to_owned(), value: label.value.as_ref().to_owned() }
    }
}

impl From<v1::Label> for Label {
    fn from(label: v1::Label) -> Self {
        Self { name: label.name.into(), value: label.value.into() }
    }
}

impl From<&Labels> for v1::LabelSet {
    fn from(labels: &Labels) -> Self {
        Self { labels: labels.iter().map(v1::Label::from).collect() }
    }
}

impl From<&v1::LabelSet> for Labels {
    fn from(set: &v1::LabelSet) -> Self {
        Self::from_pairs(set.labels.iter().map(|label| (label.name.as_str(), label.value.as_str())))
    }
}

impl From<QueryStats> for v1::QueryStats {
    fn from(stats: QueryStats) -> Self {
        Self {
            samples: stats.samples,
            profiles: stats.profiles,
            block_bytes: stats.block_bytes,
            excluded: stats.excluded,
            ring_epoch: stats.ring_epoch,
            head_start_ns: stats.head_start.map(|start| start.0),
            head: stats.head.as_ref().map(Into::into),
            time_since_delete_ms: stats.time_since_delete.map(|time| time.as_millis() as u64),
            answered_blocks: stats.answered_blocks,
        }
    }
}

impl From<v1::QueryStats> for QueryStats {
    fn from(stats: v1::QueryStats) -> Self {
        Self {
            samples: stats.samples,
            profiles: stats.profiles,
            block_bytes: stats.block_bytes,
            excluded: stats.excluded,
            ring_epoch: stats.ring_epoch,
            head_start: stats.head_start_ns.map(TimestampNs),
            head: stats.head.map(Into::into),
            time_since_delete: stats.time_since_delete_ms.map(std::time::Duration::from_millis),
            answered_blocks: stats.answered_blocks,
        }
    }
}
