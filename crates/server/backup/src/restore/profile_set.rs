//! A set of profiles, identified by series and id. A repair uses it to track which profiles of a damaged block it has saved.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_compactor::ProfileIdsBySeries;
use flamelake_model::rows::ProfileRow;
use flamelake_model::{Labels, ProfileId, label_name};

/// Profiles by series, each with its time in Unix nanoseconds.
#[derive(Debug, Default)]
pub(super) struct ProfileSet(BTreeMap<Labels, BTreeMap<ProfileId, i64>>);

impl ProfileSet {
    pub(super) fn extend(&mut self, series: &Labels, rows: &[ProfileRow]) {
        self.0.entry(series.clone()).or_default().extend(rows.iter().map(|row| (row.id, row.time_ns)));
    }

    pub(super) fn contains(&self, series: &Labels, row: &ProfileRow) -> bool {
        self.0.get(series).is_some_and(|own| own.contains_key(&row.id))
    }

    pub(super) fn remove(&mut self, rows: &[(Labels, Vec<ProfileRow>)]) {
        for (series, rows) in rows {
            let Some(own) = self.0.get_mut(series) else { continue };
            for row in rows {
                own.remove(&row.id);
            }
        }
        self.0.retain(|_, own| !own.is_empty());
    }

    /// Returns the ids of those of the given rows that are in the set.
    pub(super) fn find(&self, rows: Vec<(Labels, Vec<ProfileRow>)>) -> BTreeMap<Labels, Vec<ProfileId>> {
        let mut found = BTreeMap::<_, Vec<_>>::new();
        for (series, rows) in rows {
            let Some(own) = self.0.get(&series) else { continue };
            found.entry(series).or_default().extend(rows.iter().map(|row| row.id).filter(|id| own.contains_key(id)));
        }
        found.retain(|_, ids| !ids.is_empty());
        found
    }

    pub(super) fn list_services(&self) -> BTreeSet<String> {
        self.0.keys().map(|series| series.value_or_empty(label_name::SERVICE_NAME).to_owned()).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn to_ids(&self) -> ProfileIdsBySeries {
        self.0.iter().map(|(series, ids)| (series.clone(), ids.keys().copied().collect())).collect()
    }

    /// Returns the service and the time of each profile.
    pub(super) fn list_times(&self) -> impl Iterator<Item = (&str, i64)> {
        self.0.iter().flat_map(|(series, ids)| {
            let service = series.value_or_empty(label_name::SERVICE_NAME);
            ids.values().map(move |time_ns| (service, *time_ns))
        })
    }
}
