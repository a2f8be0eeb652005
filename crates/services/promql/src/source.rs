//! The interface through which the evaluator loads samples from storage. Selectors that need the same samples share one request.

use async_trait::async_trait;
use flamelake_model::StatusError;
use flamelake_model::selector::Matcher;

use crate::eval::SelectorSamples;
use crate::plan::{LabelsToKeep, Plan, SelectorPlan, SelectorUsage};
use crate::values::{EvaluationTimes, SeriesWithSamples, check_sample_limit};

/// A request for the samples in `(after, until]`.
#[derive(Clone, Debug, PartialEq)]
pub struct SampleLoadRequest {
    /// Selects the series. The metric name is the label `__name__`.
    pub matchers: Vec<Matcher>,
    /// The labels that the returned series must keep. Series that differ only in other labels may be merged by adding up their samples.
    pub labels: LabelsToKeep,
    /// Start in Unix milliseconds, exclusive.
    pub after: i64,
    /// End in Unix milliseconds, inclusive.
    pub until: i64,
    /// Width in milliseconds of the time buckets in which samples are added up. The last bucket ends at `until`. 1 = single samples.
    pub bucket_ms: i64,
    /// The end time of each window that the query evaluates. For example, `x[5m]` has one window of 5 minutes per evaluation time. The
    /// first window starts at `after`.
    pub ends: EvaluationTimes,
    /// What the query does with the samples.
    pub usage: SelectorUsage,
}

impl SampleLoadRequest {
    /// The length of each window in milliseconds.
    pub fn window_ms(&self) -> i64 {
        self.ends.start - self.after
    }
}

/// The storage from which PromQL queries read their series.
#[async_trait]
pub trait SeriesSource: Send + Sync {
    /// Returns the matching series, with their samples in order of time. The fields `labels` and `bucket_ms` of the request are optional
    /// hints: a source may return more labels and finer samples than they ask for.
    async fn load(&self, load: &SampleLoadRequest) -> Result<Vec<SeriesWithSamples>, StatusError>;
}

/// Loads all samples of a plan, and returns them with their count. Fails with `resource_exhausted` if there are more than `samples_max`.
pub(crate) async fn load_all(
    source: &dyn SeriesSource,
    plan: &Plan,
    samples_max: usize,
) -> Result<(SelectorSamples, usize), StatusError> {
    let mut known: Vec<(SampleLoadRequest, Vec<SeriesWithSamples>)> = Vec::new();
    let mut data = SelectorSamples::default();
    let mut samples = 0_usize;
    for plan in &plan.selectors {
        let load = load(plan);
        let index = match known.iter().position(|(asked, _)| *asked == load) {
            Some(index) => index,
            None => {
                let value = source.load(&load).await?;
                samples += value.iter().map(|series| series.points.len()).sum::<usize>();
                check_sample_limit(samples, samples_max)?;
                known.push((load, value));
                known.len() - 1
            }
        };
        data.selectors.push(known[index].1.clone());
    }
    Ok((data, samples))
}

fn load(plan: &SelectorPlan) -> SampleLoadRequest {
    SampleLoadRequest {
        matchers: plan.selector.matchers.clone(),
        labels: plan.labels.clone(),
        after: plan.times.start - plan.window_ms,
        until: plan.times.last_ms(),
        bucket_ms: plan.bucket_ms.unwrap_or(1),
        ends: plan.times,
        usage: plan.usage,
    }
}
