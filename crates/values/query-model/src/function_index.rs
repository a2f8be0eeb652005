//! Finds the services that run a function: the query, its partial results, and how they are merged.
//!
//! The query reads only symbol tables and series, not samples. A symbol table is shared by a whole partition, which is all data of one
//! service in one block. A function is therefore reported with the time range and the profile types of all profiles that it is stored with,
//! even of those that do not contain it.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_model::TimestampNs;

/// Maximum number of (function, service) pairs in one result.
pub const FUNCTION_SEARCH_MATCHES_MAX: usize = 100_000;
/// Maximum number of source files reported for one function in one service.
const FILES_MAX: usize = 8;

/// When, and in which profile types and source files, a function was seen in one service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FunctionOccurrence {
    /// The ids of the service's profile types.
    pub profile_types: BTreeSet<String>,
    /// The function's source files. Only the first eight by name are kept.
    pub files: BTreeSet<String>,
    /// An estimate of when the function was first seen. It is the time of the earliest profile whose symbol table lists the function. Many
    /// profiles share one symbol table, so that profile may have no samples of the function.
    pub first: TimestampNs,
    /// An estimate of when the function was last seen. It is the time of the latest profile whose symbol table lists the function. Many
    /// profiles share one symbol table, so that profile may have no samples of the function.
    pub last: TimestampNs,
}

impl FunctionOccurrence {
    fn merge(&mut self, other: Self) {
        self.profile_types.extend(other.profile_types);
        for file in other.files {
            self.add_file(file);
        }
        self.first = self.first.min(other.first);
        self.last = self.last.max(other.last);
    }

    /// Records a source file. An empty name is ignored.
    pub fn add_file(&mut self, file: String) {
        if !file.is_empty() {
            self.files.insert(file);
        }
        while self.files.len() > FILES_MAX {
            self.files.pop_last();
        }
    }
}

/// The occurrences of one function, by service name.
pub type OccurrencesByService = BTreeMap<String, FunctionOccurrence>;

/// The result of a function search: for each function name, the services in which it occurs.
///
/// The result keeps the names that come first alphabetically, up to its limit on functions. A second limit applies to the number of
/// (function, service) pairs. The function that exceeds this second limit is still kept, but later names are dropped.
///
/// A partial result may exceed the second limit without an error. Merging can still replace its last names with earlier names from other
/// partial results. Only the final result can be rejected as too large.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FunctionSearchResult {
    functions: BTreeMap<String, OccurrencesByService>,
    limit: usize,
    /// Number of (function, service) pairs.
    places: usize,
    places_max: usize,
    /// True if more functions matched than were kept.
    pub more: bool,
}

impl FunctionSearchResult {
    /// Creates an empty search result that keeps at most `functions_max` functions.
    pub fn new(functions_max: usize) -> Self {
        Self::with_occurrence_limit(functions_max, FUNCTION_SEARCH_MATCHES_MAX)
    }

    /// Like [`new`](Self::new), but `places_max` sets the maximum number of (function, service) pairs.
    pub(crate) fn with_occurrence_limit(limit: usize, places_max: usize) -> Self {
        Self { functions: BTreeMap::new(), limit, places: 0, places_max, more: false }
    }

    /// The functions by name, each with its occurrences by service.
    pub fn occurrences_by_function(&self) -> &BTreeMap<String, OccurrencesByService> {
        &self.functions
    }

    /// Maximum number of functions that the search result keeps.
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Whether a function with this name may be added to the search result. A full result rejects names that sort after all those it has.
    /// If you skip a matching function for that reason, set the field `more`, which reports that the result is truncated.
    pub fn has_room_for(&self, function_name: &str) -> bool {
        let is_full = self.functions.len() >= self.limit || self.places > self.places_max;
        let is_beyond =
            is_full && self.functions.last_key_value().is_none_or(|(last, _)| last.as_str() < function_name);
        !is_beyond
    }

    /// Records that a function occurs in a service. If the search result is then too large, the alphabetically last names are removed.
    pub fn record_function_in_service(
        &mut self,
        function_name: &str,
        service_name: &str,
        occurrence: FunctionOccurrence,
    ) {
        if !self.has_room_for(function_name) {
            self.more = true;
            return;
        }
        let places = self.functions.entry(function_name.to_owned()).or_default();
        match places.get_mut(service_name) {
            Some(known) => known.merge(occurrence),
            None => {
                places.insert(service_name.to_owned(), occurrence);
                self.places += 1;
            }
        }
        while let Some(places) = self.functions.last_key_value().map(|(_, places)| places.len()) {
            if self.functions.len() <= self.limit && self.places - places <= self.places_max {
                return;
            }
            self.functions.pop_last();
            self.places -= places;
            self.more = true;
        }
    }

    /// Merges another partial result. The order of merging does not matter: a name that is early enough in the alphabet for the final
    /// result is never dropped from a partial result.
    pub fn merge(&mut self, part: Self) {
        self.more |= part.more;
        for (name, places) in part.functions {
            for (service, place) in places {
                self.record_function_in_service(&name, &service, place);
            }
        }
    }

    /// Number of (function, service) pairs.
    pub fn count_function_service_pairs(&self) -> usize {
        self.places
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(limit: usize, places: &[(&str, &str, i64)]) -> FunctionSearchResult {
        let mut index = FunctionSearchResult::new(limit);
        for (name, service, at) in places {
            let place = FunctionOccurrence {
                profile_types: BTreeSet::from([format!("type{at}")]),
                files: BTreeSet::from([format!("file{at}")]),
                first: TimestampNs(*at),
                last: TimestampNs(*at),
            };
            index.record_function_in_service(name, service, place);
        }
        index
    }

    fn text(index: &FunctionSearchResult) -> String {
        let place = |(service, place): (&String, &FunctionOccurrence)| {
            format!("{service} {}..{} {} types", place.first.0, place.last.0, place.profile_types.len())
        };
        let function = |(name, places): (&String, &BTreeMap<String, FunctionOccurrence>)| {
            format!("{name}: {}", places.iter().map(place).collect::<Vec<_>>().join(", "))
        };
        let lines: Vec<String> = index.occurrences_by_function().iter().map(function).collect();
        lines.join("; ") + if index.more { "; more" } else { "" }
    }

    #[test]
    fn the_first_names_are_kept_with_all_their_places_in_any_order() {
        let parts = [
            part(2, &[("d", "s", 1), ("b", "s", 5)]),
            part(2, &[("c", "s", 2), ("b", "t", 3)]),
            part(2, &[("b", "s", 4), ("a", "s", 9)]),
        ];
        let expected = "a: s 9..9 1 types; b: s 4..5 2 types, t 3..3 1 types; more";
        for order in [[0, 1, 2], [2, 1, 0], [1, 2, 0]] {
            let mut all = FunctionSearchResult::new(2);
            for at in order {
                all.merge(parts[at].clone());
            }
            assert_eq!(text(&all), expected);
            assert_eq!(all.count_function_service_pairs(), 3);
        }
        assert_eq!(text(&part(2, &[("b", "s", 1), ("a", "s", 2)])), "a: s 2..2 1 types; b: s 1..1 1 types");
    }

    #[test]
    fn files_are_bounded() {
        let mut place = part(1, &[("a", "s", 0)]).functions["a"]["s"].clone();
        for at in 1..20 {
            place.add_file(format!("file{}", at % 10));
        }
        place.add_file(String::new());
        assert_eq!((place.files.len(), place.files.last().map(String::as_str)), (8, Some("file7")));
    }
}
