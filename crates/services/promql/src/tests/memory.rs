//! An in-memory source of series.

use std::collections::BTreeMap;

use async_trait::async_trait;
use flamelake_model::selector::Matcher;
use flamelake_model::{Labels, StatusError, label_name};

use crate::plan::LabelsToKeep;
use crate::source::{SampleLoadRequest, SeriesSource};
use crate::values::{PointRepresentation, SeriesWithSamples, TimedValue};

/// Series by name and labels.
#[derive(Clone, Debug, Default)]
pub(super) struct MemorySource(pub(super) BTreeMap<(String, Labels), Vec<TimedValue>>);

fn wanted(labels: &Labels, wanted: &LabelsToKeep) -> Labels {
    match wanted {
        LabelsToKeep::All => labels.clone(),
        LabelsToKeep::Only(names) => labels.only(names),
        LabelsToKeep::AllBut(names) => labels.without(names),
    }
}

/// True if all matchers accept the series.
pub(super) fn matches(matchers: &[Matcher], name: &str, labels: &Labels) -> bool {
    matchers.iter().all(|matcher| {
        matcher.matches_value(match matcher.name() {
            label_name::NAME => name,
            label => labels.value_or_empty(label),
        })
    })
}

#[async_trait]
impl SeriesSource for MemorySource {
    async fn load(&self, load: &SampleLoadRequest) -> Result<Vec<SeriesWithSamples>, StatusError> {
        let mut groups: BTreeMap<(&str, Labels), BTreeMap<i64, f64>> = BTreeMap::new();
        for ((name, labels), points) in
            self.0.iter().filter(|((name, labels), _)| matches(&load.matchers, name, labels))
        {
            let group = groups.entry((name.as_str(), wanted(labels, &load.labels))).or_default();
            for (at, value) in points.iter().filter(|(at, _)| load.after < *at && *at <= load.until) {
                let edge = load.until - (load.until - at) / load.bucket_ms * load.bucket_ms;
                // Starting from 0.0 would turn -0.0 into 0.0.
                group.entry(edge).and_modify(|sum| *sum += value).or_insert(*value);
            }
        }
        let series = groups.into_iter().filter(|(_, points)| !points.is_empty()).map(|((name, labels), points)| {
            SeriesWithSamples {
                name: Some(name.into()),
                labels,
                points: points.into_iter().collect(),
                layout: PointRepresentation::Samples,
            }
        });
        Ok(series.collect())
    }
}
