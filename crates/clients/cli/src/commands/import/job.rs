//! Runs an import. Time is divided into intervals of length `--step`, and the profiles of one process in one interval are copied as one
//! merged profile. Progress is recorded per series.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context as _;
use flamelake_api::push::v1::PushRequest;
use flamelake_client::{Client, push, retry_transient};
use flamelake_model::{ProfileType, is_gauge_profile_type, label_name};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use indicatif::ProgressBar;
use prost::Message as _;
use uuid::Uuid;

use super::cadence::{Arrival, sample_labels, step_of, steps};
use super::join::MergedProfile;
use super::plan::{Unit, windows};
use super::progress_file::ProgressFile;
use super::source::{MeasuredStep, RANGE_MAX_MS, Source, has_step};

/// Maximum number of time steps (intervals of length `--step`) that the import plans in one batch.
const STEPS_MAX: usize = 1000;
/// Extra time before and after an imported time range for which the times of pushes are also fetched. A profile's duration is estimated
/// from the gaps to neighbouring pushes, so the first and last pushes of the range need neighbours too.
const MARGIN_MS: i64 = 10 * 60 * 1000;

/// A running import.
pub(super) struct Job {
    pub(super) source: Source,
    /// Whether the source server has `/api/v1/readings`, which reports the durations of profiles. If not, durations are estimated from the
    /// gaps between pushes.
    pub(super) has_readings: bool,
    pub(super) target: Client,
    pub(super) parallel: usize,
    pub(super) step_ms: i64,
    pub(super) range: [i64; 2],
    pub(super) done: ProgressFile,
    pub(super) bar: ProgressBar,
}

/// The series of one profiled process, each with a list of its pushes. The list covers the time range that is being copied, plus a margin
/// on both sides.
type ProcessSeries<'a> = Vec<(&'a Unit, &'a [Arrival])>;

impl Job {
    /// Copies all series. Returns the number of time steps that were stored, summed over all series.
    pub(super) async fn run(&self, units: &[Unit]) -> anyhow::Result<u64> {
        let steps: u64 = self.windows().map(|window| self.count_steps(window)).sum();
        self.bar.set_length(units.len() as u64 * steps);
        let mut services: BTreeMap<_, Vec<&Unit>> = BTreeMap::new();
        for unit in units {
            services.entry((&unit.profile_type, unit.service())).or_default().push(unit);
        }
        let work = stream::iter(services.values()).map(|units| self.copy_service(units));
        let stored = work.buffer_unordered(self.parallel).try_fold(0, async |sum, stored| Ok(sum + stored)).await?;
        self.bar.finish_and_clear();
        Ok(stored)
    }

    /// Splits the import's time range into batches of time steps that each fit into one request. Yields the first and last step of each
    /// batch.
    fn windows(&self) -> impl Iterator<Item = (i64, i64)> + use<> {
        let steps_of_range = usize::try_from(RANGE_MAX_MS / self.step_ms).unwrap_or(STEPS_MAX);
        windows(self.range[0], self.range[1], self.step_ms, steps_of_range.clamp(1, STEPS_MAX))
    }

    fn count_steps(&self, (first, last): (i64, i64)) -> u64 {
        ((last - first) / self.step_ms + 1).unsigned_abs()
    }

    /// Copies the series of one service and profile type.
    async fn copy_service(&self, units: &[&Unit]) -> anyhow::Result<u64> {
        let mut stored = 0;
        let mut of_samples = BTreeSet::new();
        for window in self.windows() {
            let around = [(window.0 - self.step_ms - MARGIN_MS).max(1000), window.1 + MARGIN_MS];
            let arrivals = stream::iter(units).map(|unit| self.source.arrivals(unit, around));
            let arrivals: Vec<Vec<Arrival>> = arrivals.buffered(self.parallel).try_collect().await?;
            let series = || units.iter().copied().zip(arrivals.iter().map(Vec::as_slice));
            // Find the sample labels, which are set on single samples and not on a whole process. Series that differ only in such labels
            // come from one process, and are imported as one profile.
            of_samples.extend(sample_labels(series()));
            let mut processes: BTreeMap<Unit, ProcessSeries<'_>> = BTreeMap::new();
            for series in series() {
                processes.entry(series.0.without(&of_samples)).or_default().push(series);
            }
            let work = stream::iter(&processes).map(|(process, series)| self.copy_process(process, series, window));
            stored += work.buffer_unordered(self.parallel).try_fold(0, async |sum, stored| Ok(sum + stored)).await?;
        }
        Ok(stored)
    }

    async fn copy_process(
        &self,
        process: &Unit,
        series: &ProcessSeries<'_>,
        window: (i64, i64),
    ) -> anyhow::Result<u64> {
        let derived = steps(series.iter().flat_map(|(_, arrivals)| *arrivals), self.step_ms);
        let mut units_of: BTreeMap<i64, BTreeSet<&Unit>> = BTreeMap::new();
        for (unit, arrivals) in series {
            for arrival in *arrivals {
                units_of.entry(step_of(arrival.time_ms, self.step_ms)).or_default().insert(unit);
            }
        }
        if self.has_readings {
            let range = [window.0 - self.step_ms + 1, window.1];
            for at in self.source.idle_steps(process, range, self.step_ms).await? {
                units_of.entry(at).or_default();
            }
        }
        let mut stored = 0;
        for (&at, units) in units_of.range(window.0..=window.1) {
            let is_state = is_gauge_profile_type(&process.profile_type);
            let derived = MeasuredStep { pushes: derived.get(&at).copied().unwrap_or_default(), is_state };
            let copied = self.copy_step(process, units, at, derived).await;
            stored += copied.with_context(|| format!("{process} at {}", crate::time::format_utc(at)))?;
        }
        self.bar.inc(series.len() as u64 * self.count_steps(window));
        Ok(stored)
    }

    /// Copies one process's profiles of the time step that ends at `at`. `units` lists the series of the process, and is empty if the
    /// process was idle. Series that were already copied for this step are skipped. Returns the number of series that were stored.
    async fn copy_step(
        &self,
        process: &Unit,
        units: &BTreeSet<&Unit>,
        at: i64,
        derived: MeasuredStep,
    ) -> anyhow::Result<u64> {
        let mut left = Vec::new();
        for &unit in units.iter().chain(units.is_empty().then_some(&process)) {
            if self.done.is_done(unit, at) {
                continue;
            }
            // An earlier import may have pushed this time step and been killed before it recorded that. So check whether the target server
            // already has the profile.
            if self.done.is_begun(unit, at) && has_step(&self.target, unit, at, self.step_ms).await? {
                self.done.finish(unit, at)?;
            } else {
                left.push(unit);
            }
        }
        if left.is_empty() {
            return Ok(0);
        }
        let range = [at - self.step_ms + 1, at];
        let step = if self.has_readings { self.source.measure(process, range).await? } else { derived };
        if units.is_empty() && step.pushes.profiles == 0 {
            return Ok(0);
        }
        let with_samples = if units.is_empty() { &[] } else { &left[..] };
        let request = self.request(process, with_samples, range, step).await?;
        // Record the attempt before the push. If this import is killed, the next one then checks whether the profile reached the target
        // server.
        for unit in &left {
            self.done.begin(unit, at)?;
        }
        self.push(&request).await?;
        for unit in &left {
            self.done.finish(unit, at)?;
        }
        Ok(with_samples.len() as u64)
    }

    /// Builds the push request for one time step of one process. The profiles in that interval are summed. Snapshot values, such as memory
    /// in use, are averaged instead.
    async fn request(
        &self,
        process: &Unit,
        units: &[&Unit],
        range: [i64; 2],
        step: MeasuredStep,
    ) -> anyhow::Result<PushRequest> {
        let mut joint = MergedProfile::new(&ProfileType::parse(&process.profile_type)?);
        let merged = stream::iter(units).map(async |unit| anyhow::Ok((unit, self.source.merged(unit, range).await?)));
        let mut merged = merged.buffered(self.parallel);
        while let Some((unit, profile)) = merged.try_next().await? {
            joint.add(&profile, unit.labels_beyond(process))?;
        }
        let pushes = step.pushes;
        let divisor = if step.is_state { pushes.profiles } else { 1 };
        let profile = joint.finish(pushes.time_ms.saturating_mul(1_000_000), pushes.duration_ns, divisor);
        // Snapshot values, such as memory in use, must be averaged and not summed. The label `GAUGE_SAMPLE_TYPES_LABEL` marks them for the
        // target server, unless the profile type already implies snapshots.
        let is_declared = step.is_state && !is_gauge_profile_type(&process.profile_type);
        let labels = process.push_labels().chain(is_declared.then_some((label_name::GAUGE_SAMPLE_TYPES_LABEL, "*")));
        Ok(PushRequest { series: vec![push::build_push_series(labels, profile.encode_to_vec(), Uuid::new_v4())] })
    }

    async fn push(&self, request: &PushRequest) -> anyhow::Result<()> {
        let pushed = retry_transient(async || self.target.push(request).await).await;
        pushed.map_err(|error| match error.to_string() {
            text if text.contains("too old") || text.contains("window") => anyhow::Error::from(error).context(
                "the target server rejects old profiles: ask its operator to set reject_older_than: 0 for the tenant during the import",
            ),
            text if text.contains("retention_period") => anyhow::Error::from(error).context(
                "the target server does not keep profiles this old: use a later --from, or ask its operator for a longer retention_period",
            ),
            _ => error.into(),
        })
    }
}
