//! Adds up the rows of each profile within a time slice. A push whose samples have labels is stored in several series, and its value as an
//! exemplar or a dot is the sum of these rows.

use std::hash::BuildHasher as _;

use flamelake_model::rows::ProfileRow;
use flamelake_model::{Labels, ProfileId};
use foldhash::fast::RandomState;
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;

use crate::service_series::{GroupedSeries, ServiceSeries, find_exemplar_labels};

/// The rows of a slice should fit into the CPU's cache. Tests use a tiny limit, so that even small inputs are read in several slices.
const SLICE_ROWS: usize = if cfg!(test) { 2 } else { 8192 };
/// Each slice looks up every series, so it grows by this many rows per series.
const SLICE_ROWS_PER_SERIES: usize = if cfg!(test) { 0 } else { 32 };

/// The rows that one profile has in one group.
pub(crate) struct WholeProfile {
    pub(crate) group: u32,
    pub(crate) time_ns: i64,
    pub(crate) id: ProfileId,
    pub(crate) value: i64,
    /// An index into [`WholeProfiles::rows`].
    last_row: u32,
}

/// The profiles of one time slice.
#[derive(Default)]
pub(crate) struct WholeProfiles<'a> {
    profiles: Vec<WholeProfile>,
    /// Indexes into `profiles`.
    numbers: HashTable<u32>,
    /// The series of each row, and the index of the same profile's previous row.
    rows: Vec<(&'a GroupedSeries, Option<u32>)>,
    hasher: RandomState,
}

impl<'a> WholeProfiles<'a> {
    /// Estimated memory per row.
    pub(crate) const ROW_BYTES: usize = 96;

    /// Returns the number of rows that a slice of this service should have at most.
    pub(crate) fn choose_slice_rows(service: &ServiceSeries) -> usize {
        SLICE_ROWS + SLICE_ROWS_PER_SERIES * service.count_series()
    }

    /// Forgets all profiles, and makes room for `rows` rows.
    pub(crate) fn start_slice(&mut self, rows: usize) {
        self.profiles.clear();
        self.profiles.reserve_exact(rows);
        self.rows.clear();
        self.rows.reserve_exact(rows);
        // A table that is at most half full has short searches.
        self.numbers = HashTable::with_capacity(2 * rows);
    }

    /// Adds rows of one series.
    pub(crate) fn add(&mut self, series: &'a GroupedSeries, new_rows: &[ProfileRow]) {
        let Self { profiles, numbers, rows, hasher } = self;
        let group = series.group;
        let hash = |id: ProfileId, group: u32| hasher.hash_one((u128::from_le_bytes(id.0), group));
        for &ProfileRow { time_ns, id, total, .. } in new_rows {
            let is_same = |at: &u32| {
                let known = &profiles[*at as usize];
                known.id == id && known.group == group && known.time_ns == time_ns
            };
            let rehash = |at: &u32| hash(profiles[*at as usize].id, profiles[*at as usize].group);
            let last_row = rows.len() as u32;
            match numbers.entry(hash(id, group), is_same, rehash) {
                Entry::Occupied(known) => {
                    let profile = &mut profiles[*known.get() as usize];
                    profile.value = profile.value.wrapping_add(total);
                    rows.push((series, Some(profile.last_row)));
                    profile.last_row = last_row;
                }
                Entry::Vacant(new) => {
                    new.insert(profiles.len() as u32);
                    profiles.push(WholeProfile { group, time_ns, id, value: total, last_row });
                    rows.push((series, None));
                }
            }
        }
    }

    /// Lists the profiles in the order of their first rows.
    pub(crate) fn list(&self) -> &[WholeProfile] {
        &self.profiles
    }

    /// Returns the labels that a profile has as an exemplar.
    pub(crate) fn find_labels(&self, profile: &WholeProfile, group_by: &[String]) -> Labels {
        let rows = std::iter::successors(Some(profile.last_row), |row| self.rows[*row as usize].1);
        find_exemplar_labels(rows.map(|row| self.rows[row as usize].0), group_by)
    }
}
