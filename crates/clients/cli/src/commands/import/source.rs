//! The requests that an import sends to the source server.

use std::collections::{BTreeSet, HashMap};

use flamelake_api::google::v1::Profile;
use flamelake_api::querier::v1::{
    SelectMergeProfileRequest, SelectSeriesRequest, SelectSeriesResponse, SeriesRequest, SeriesResponse,
};
use flamelake_api::types::v1::{ExemplarType, Labels, Point, TimeSeriesAggregationType};
use flamelake_client::query::QUERIER_SERVICE;
use flamelake_client::readings::{ProfileReportRequest, ProfileReportSection};
use flamelake_client::{Client, retry_transient};
use flamelake_model::{ProfileType, is_gauge_profile_type};
use flamelake_readings::reading::{AggregatedProfileValue, AggregationMethod, rate_unit_of};
use flamelake_readings::report::AggregatedProfileReport;
use prost::Message;
use tokio::sync::Semaphore;

use super::cadence::{Arrival, StepPushes};
use super::plan::Unit;

/// Maximum range of one request, which keeps it within a `max_query_length` of one day on the source server.
pub(super) const RANGE_MAX_MS: i64 = 24 * 3600 * 1000;
/// Maximum time range of a request that lists individual pushes. This limits the size of the response.
const ARRIVALS_RANGE_MS: i64 = 6 * 3600 * 1000;
/// The step of the queries that list individual pushes, which is also the precision of their timestamps. 250 ms is chosen because it
/// divides every `--step`, and because 0.25 seconds is exact in floating point.
const TICK_MS: i64 = 250;

/// A server that supports the Pyroscope API.
#[derive(Debug)]
pub(super) struct Source {
    client: Client,
    /// Limits the requests that run at the same time.
    slots: Semaphore,
}

/// The pushes of a process in one time step, and whether their values are snapshots, such as memory in use. Snapshots are averaged instead
/// of summed.
#[derive(Clone, Copy, Debug)]
pub(super) struct MeasuredStep {
    pub(super) pushes: StepPushes,
    pub(super) is_state: bool,
}

impl Source {
    pub(super) fn new(client: Client, parallel: usize) -> Self {
        Self { client, slots: Semaphore::new(parallel.min(Semaphore::MAX_PERMITS)) }
    }

    /// Lists the label sets of the series in a range.
    pub(super) async fn series(&self, query: &str, [mut start, last]: [i64; 2]) -> anyhow::Result<Vec<Labels>> {
        let mut sets = Vec::new();
        while start <= last {
            let end = last.min(start.saturating_add(RANGE_MAX_MS - 1));
            let request = SeriesRequest { matchers: vec![query.to_owned()], label_names: Vec::new(), start, end };
            sets.extend(self.call::<SeriesResponse>("Series", &request).await?.labels_set);
            start = end + 1;
        }
        Ok(sets)
    }

    /// Returns the pushes of a series that are later than `start` and not later than `last`. Both times are Unix milliseconds and must fall
    /// on whole seconds.
    pub(super) async fn arrivals(&self, unit: &Unit, [mut start, last]: [i64; 2]) -> anyhow::Result<Vec<Arrival>> {
        let mut arrivals = Vec::new();
        while start < last {
            let end = last.min(start + ARRIVALS_RANGE_MS);
            let mut request = points_request(unit, [start, end], TICK_MS);
            let mut averages = HashMap::new();
            if is_gauge_profile_type(&unit.profile_type) {
                let aggregation = Some(TimeSeriesAggregationType::Average.into());
                let points = self.points(&SelectSeriesRequest { aggregation, ..request.clone() }).await?;
                averages.extend(points.into_iter().map(|point| (point.timestamp, point.value)));
            }
            request.exemplar_type = ExemplarType::Individual.into();
            // Skip the data point at `start`, which belongs to the preceding time range.
            for point in self.points(&request).await?.into_iter().filter(|point| point.timestamp > start) {
                arrivals.push(arrival(averages.get(&point.timestamp).copied(), point));
            }
            start = end;
        }
        Ok(arrivals)
    }

    /// Returns the merged profile of a series. Both ends of the range are included.
    pub(super) async fn merged(&self, unit: &Unit, [start, end]: [i64; 2]) -> anyhow::Result<Profile> {
        let request = SelectMergeProfileRequest {
            profile_type_id: unit.profile_type.clone(),
            label_selector: unit.selector(),
            start,
            end,
            ..SelectMergeProfileRequest::default()
        };
        self.call("SelectMergeProfile", &request).await
    }

    /// Whether the source server has Flamelake's route `/api/v1/readings`, which reports the durations of profiles and counts empty ones.
    /// Any error gives false, because other servers respond to unknown routes in many ways.
    pub(super) async fn has_readings(&self, unit: &Unit, end: i64) -> bool {
        let request = ProfileReportRequest::new(&unit.profile_type, &unit.selector(), [end - 1000, end]);
        self.readings(&request).await.is_ok()
    }

    /// Returns the end times of the time steps in which a process may have pushed only empty profiles. The source server must [have
    /// `/api/v1/readings`](Self::has_readings).
    pub(super) async fn idle_steps(
        &self,
        process: &Unit,
        range: [i64; 2],
        step_ms: i64,
    ) -> anyhow::Result<BTreeSet<i64>> {
        let request = ProfileReportRequest::new(&process.profile_type, &process.selector(), range);
        let request =
            ProfileReportRequest { step_ms: Some(step_ms), include: vec![ProfileReportSection::Series], ..request };
        let report = self.readings(&request).await?;
        // Keep the time steps in which the process may have pushed. The server fills a step without a push by repeating the previous value,
        // so a repeated value other than 0 is not a sign of a push.
        let before = std::iter::once(&None).chain(&report.series);
        let steps = report.timestamps.iter().zip(report.series.iter().zip(before));
        let idle = steps.filter(|(_, (value, before))| value.is_some() && (**value == Some(0.0) || value != before));
        // The report's intervals include their start, but the import's time steps include their end. So each interval overlaps two steps:
        // return both. For example, the interval from 60 s to 120 s overlaps the steps that end at 60 s and at 120 s.
        Ok(idle.flat_map(|(start, _)| [*start, start + step_ms]).collect())
    }

    /// Asks the source server about the pushes of one process in a time range: their number, the time of the first, and their total
    /// duration. With that duration, the merged profile shows the same cost per second as on the source server. That server must [have
    /// `/api/v1/readings`](Self::has_readings).
    pub(super) async fn measure(&self, process: &Unit, range: [i64; 2]) -> anyhow::Result<MeasuredStep> {
        let request = ProfileReportRequest::new(&process.profile_type, &process.selector(), range);
        let report = self.readings(&request).await?;
        let AggregatedProfileValue { first_ms, profiles, measure, .. } = report.total;
        let duration_ns = (seconds(&report.total, &ProfileType::parse(&process.profile_type)?) * 1e9).round() as i64;
        let pushes = StepPushes { time_ms: first_ms.clamp(range[0], range[1]), duration_ns, profiles };
        Ok(MeasuredStep { pushes, is_state: measure == AggregationMethod::Average })
    }

    async fn readings(&self, request: &ProfileReportRequest) -> anyhow::Result<AggregatedProfileReport> {
        let _slot = self.slots.acquire().await?;
        Ok(retry_transient(async || self.client.fetch_profile_report(request).await).await?)
    }

    async fn points(&self, request: &SelectSeriesRequest) -> anyhow::Result<Vec<Point>> {
        let _slot = self.slots.acquire().await?;
        points(&self.client, request).await
    }

    async fn call<Answer: Message + Default>(&self, method: &str, request: &impl Message) -> anyhow::Result<Answer> {
        let _slot = self.slots.acquire().await?;
        call(&self.client, method, request).await
    }
}

/// Whether `server` has a profile of the series `unit` in the `step_ms` milliseconds that end at the time `at`.
pub(super) async fn has_step(server: &Client, unit: &Unit, at: i64, step_ms: i64) -> anyhow::Result<bool> {
    // Request two data points and check only the second, at `at`. The first point of a response is unreliable here, because it also counts
    // profiles on the boundary with the previous time step.
    let points = points(server, &points_request(unit, [at - step_ms, at], step_ms)).await?;
    Ok(points.iter().any(|point| point.timestamp == at))
}

/// Returns the total duration, in seconds, of the profiles that the server aggregated into `reading`. Returns 0 if the profiles state no
/// duration.
fn seconds(reading: &AggregatedProfileValue, kind: &ProfileType) -> f64 {
    match reading.measure {
        AggregationMethod::Sum => 0.0,
        AggregationMethod::Rate if reading.sum > 0 && reading.value > 0.0 => {
            reading.sum as f64 * rate_unit_of(kind).scale / reading.value
        }
        AggregationMethod::Rate | AggregationMethod::Average => reading.seconds,
    }
}

fn arrival(average: Option<f64>, point: Point) -> Arrival {
    let profiles = average.filter(|average| *average > 0.0).map_or(1.0, |average| (point.value / average).round());
    let tick = point.timestamp - TICK_MS + 1..=point.timestamp;
    let exemplar = point.exemplars.into_iter().find(|exemplar| tick.contains(&exemplar.timestamp));
    let (time_ms, id) = exemplar.map_or((point.timestamp, String::new()), |it| (it.timestamp, it.profile_id));
    Arrival { time_ms, profiles: profiles.max(1.0) as u64, id }
}

fn points_request(unit: &Unit, [start, end]: [i64; 2], step_ms: i64) -> SelectSeriesRequest {
    SelectSeriesRequest {
        profile_type_id: unit.profile_type.clone(),
        label_selector: unit.selector(),
        start,
        end,
        step: step_ms as f64 / 1000.0,
        ..SelectSeriesRequest::default()
    }
}

async fn points(server: &Client, request: &SelectSeriesRequest) -> anyhow::Result<Vec<Point>> {
    let answer: SelectSeriesResponse = call(server, "SelectSeries", request).await?;
    Ok(answer.series.into_iter().flat_map(|series| series.points).collect())
}

/// Calls a method of the querier, and retries transient errors.
async fn call<Answer: Message + Default>(
    server: &Client,
    method: &str,
    request: &impl Message,
) -> anyhow::Result<Answer> {
    let method = format!("{QUERIER_SERVICE}/{method}");
    Ok(retry_transient(async || server.call_connect_method(&method, request).await).await?)
}
