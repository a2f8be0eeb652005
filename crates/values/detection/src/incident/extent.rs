//! Says where a trouble is, and how many pods have it. A trouble in staging and the same one in production are two verdicts.

use std::collections::BTreeSet;

use super::grid::Grid;

/// The pods that a verdict is about.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Extent {
    /// The location of the pods. `None` if the whole service has stopped.
    pub location: Option<Vec<String>>,
    /// The values that tell this location from the service's others, joined by `/`. Empty if it has no others.
    pub name: String,
    /// The number of pods that have the trouble.
    pub pod_count: usize,
}

impl Extent {
    /// Whether the two have no pod in common, because they are in different locations.
    pub fn is_apart_from(&self, other: &Self) -> bool {
        self.location.as_ref().zip(other.location.as_ref()).is_some_and(|(own, other)| own != other)
    }
}

impl Grid {
    /// Lists the locations of the pods.
    pub(super) fn list_locations(&self) -> BTreeSet<&[String]> {
        self.pods.keys().map(|id| id.location.as_slice()).collect()
    }

    /// Returns the extent of a trouble of the whole service.
    pub(super) fn to_whole_extent(&self) -> Extent {
        let at_once = |minute: usize| self.pods.values().filter(|pod| pod.is_profiled[minute]).count();
        let pod_count = (0..self.count_minutes()).map(at_once).max().unwrap_or_default();
        Extent { location: None, name: String::new(), pod_count: pod_count.max(1) }
    }

    /// Returns the extent of a trouble of some pods in one location.
    pub(super) fn to_extent(&self, location: &[String], pod_count: usize) -> Extent {
        let others = self.list_locations();
        let mut telling = Vec::new();
        for (place, value) in location.iter().enumerate() {
            if !value.is_empty() && others.iter().any(|other| other.get(place) != Some(value)) {
                telling.push(value.as_str());
            }
        }
        Extent { location: Some(location.to_vec()), name: telling.join("/"), pod_count }
    }
}
