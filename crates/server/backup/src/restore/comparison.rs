//! Decides for each profile of a snapshot whether the target tenant already has it (docs/design/backup.md#counting). It does no I/O.
//!
//! Profiles are matched by their series and id, which stay the same when blocks are merged. That is impossible if old profiles were
//! replaced by one sum per hour. The sum still has their exact total, so the totals per service, profile type and hour are compared in that
//! case.

use std::collections::{BTreeMap, HashMap, HashSet};

use flamelake_model::{HOUR_MS, Labels, ProfileId, TimestampNs, empty_profile, hourly, label_name};

/// One profile of one series, or one hourly sum.
#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    pub(super) id: ProfileId,
    pub(super) time_ns: i64,
    /// The sum of the row's sample values.
    pub(super) total: i64,
    /// The number of profiles in the row: 1, or more for an hourly sum.
    pub(super) profiles: u64,
    pub(super) purpose: Purpose,
}

/// How a restore must treat a row of the snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The row must be in the target after the restore.
    Wanted,
    /// The restore was asked only to undo a delete request, and that request did not match this row. So it does not matter whether the
    /// target tenant has the row.
    Unaffected,
    /// The row is not restored, because a later delete matches it.
    Deleted,
    /// The row matches a delete request that is being undone. It is still not restored, because another delete request matches it too.
    Withheld,
}

/// Rows by the labels of their series.
pub(super) type Rows = BTreeMap<Labels, Vec<Row>>;

/// The rows to compare, for a group of services in the time range of one block.
#[derive(Debug, Default)]
pub(super) struct ComparedRows {
    /// The rows of the snapshot's block.
    pub(super) block: Rows,
    /// The rows that the snapshot's other blocks have in the same hours. They are needed only to compare totals, if some profiles are
    /// stored as one sum per hour.
    pub(super) neighbours: Rows,
    /// The rows that the target tenant has.
    pub(super) stored: Rows,
}

/// The profile counts that result from comparing a snapshot with the target tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Tally {
    pub(super) expected: u64,
    /// The number of expected profiles that the target has.
    pub(super) found: u64,
    /// The number of expected profiles that may or may not be contained in the target's hourly sums.
    pub(super) uncertain: u64,
    /// The number of profiles that are not restored although their delete request is undone, because another delete request matches them
    /// too ([`Purpose::Withheld`]).
    pub(super) withheld: u64,
    /// The number of found profiles that are older than the target's retention period.
    pub(super) past_retention: u64,
    /// The number of absent profiles that are not expected, because they are older than the target's retention period.
    pub(super) expired: u64,
    /// The number of absent profiles that are not expected, because `compactor.retention-size` has displaced them.
    pub(super) displaced: u64,
}

impl Tally {
    pub(super) fn add(&mut self, more: &Self) {
        self.expected += more.expected;
        self.found += more.found;
        self.uncertain += more.uncertain;
        self.withheld += more.withheld;
        self.past_retention += more.past_retention;
        self.expired += more.expired;
        self.displaced += more.displaced;
    }

    /// Counts the profiles that were not found as displaced instead of expected.
    pub(super) fn into_displaced(self) -> Self {
        Self { expected: self.found, uncertain: 0, displaced: self.expected - self.found, ..self }
    }
}

/// The result of comparing one block of the snapshot with the target tenant.
#[derive(Debug)]
pub(super) struct Comparison {
    pub(super) tally: Tally,
    /// The ids of the rows that must be restored and are certainly absent from the target, by series.
    pub(super) missing: BTreeMap<Labels, Vec<ProfileId>>,
    /// Whether every row of the block is missing, so that the block can be copied unchanged.
    pub(super) are_all_missing: bool,
    /// The time of the newest missing row, in Unix nanoseconds.
    pub(super) newest_missing_ns: Option<i64>,
    retained_from_ns: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Presence {
    Found,
    Missing,
    Uncertain,
}

impl Comparison {
    pub(super) fn new(retained_from_ns: i64) -> Self {
        Self {
            tally: Tally::default(),
            missing: BTreeMap::new(),
            are_all_missing: true,
            newest_missing_ns: None,
            retained_from_ns,
        }
    }

    /// Compares the snapshot's rows in `sides` with the target tenant's rows, and adds the counts and the missing rows to this comparison.
    pub(super) fn add(&mut self, sides: &ComparedRows) {
        let hours = balance_hours(sides);
        for (series, rows) in &sides.block {
            let stored = list_ids(series, &[&sides.stored]);
            for row in rows {
                if row.purpose != Purpose::Wanted {
                    self.are_all_missing = false;
                    self.tally.withheld += if row.purpose == Purpose::Withheld { row.profiles } else { 0 };
                } else if stored.contains(&row.id) {
                    self.count(series, row, Presence::Found);
                } else {
                    let balance = hours.get(&Hour::of(series, row));
                    self.count(series, row, balance.map_or(Presence::Missing, |balance| balance.judge(series)));
                }
            }
        }
    }

    fn count(&mut self, series: &Labels, row: &Row, presence: Presence) {
        if presence == Presence::Missing {
            self.missing.entry(series.clone()).or_default().push(row.id);
            self.newest_missing_ns = self.newest_missing_ns.max(Some(row.time_ns));
        } else {
            self.are_all_missing = false;
        }
        let tally = &mut self.tally;
        let is_past_retention = row.time_ns < self.retained_from_ns;
        if is_past_retention && presence != Presence::Found {
            tally.expired += row.profiles;
            return;
        }
        tally.expected += row.profiles;
        match presence {
            Presence::Found => tally.found += row.profiles,
            Presence::Uncertain => tally.uncertain += row.profiles,
            Presence::Missing => {}
        }
        tally.past_retention += if is_past_retention { row.profiles } else { 0 };
    }
}

/// Identifies the profiles of one service and profile type in one hour. Profiles with the same key may have been merged into one hourly
/// sum, so their totals are compared together.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Hour<'a> {
    service: &'a str,
    profile_type: Option<&'a str>,
    is_empty: bool,
    /// The number of hours since the Unix epoch.
    hour: i64,
}

impl<'a> Hour<'a> {
    fn of(series: &'a Labels, row: &Row) -> Self {
        Self {
            service: series.value_or_empty(label_name::SERVICE_NAME),
            profile_type: empty_profile::profile_type_from_labels(series),
            is_empty: empty_profile::has_empty_profile_marker(series),
            hour: TimestampNs(row.time_ns).to_ms().0.div_euclid(HOUR_MS),
        }
    }
}

/// The sums of the sample values in one hour, for the rows that could not be matched by id. `stored` is the sum in the target tenant.
/// `wanted`, `unaffected` and `deleted` are the sums of the snapshot's rows with that [`Purpose`].
#[derive(Debug, Default)]
struct Balance {
    stored: i64,
    has_stored_sums: bool,
    wanted: i64,
    unaffected: i64,
    deleted: i64,
}

impl Balance {
    /// Decides whether the target tenant has a row that must be restored and was not found by its id. The row may be part of an hourly sum,
    /// so this compares the totals of its hour.
    fn judge(&self, series: &Labels) -> Presence {
        if !self.has_stored_sums && !hourly::is_series_of_hourly_sums(series) {
            return Presence::Missing;
        }
        // Accept the target tenant's total both with and without the deleted rows. A delete request cannot remove single profiles once they
        // are part of an hourly sum.
        let is_stored = |total: i64| self.stored == total || self.stored == total.wrapping_add(self.deleted);
        // The hour's total can show that the target tenant has all the rows to restore, or none of them. With any other total, it is
        // unknown which rows are missing.
        if is_stored(self.unaffected.wrapping_add(self.wanted)) {
            Presence::Found
        } else if is_stored(self.unaffected) {
            Presence::Missing
        } else {
            Presence::Uncertain
        }
    }
}

/// Adds up the sample values per hour, for the rows that could not be matched by id. The target tenant's rows and the snapshot's rows get
/// separate sums, so that they can be compared.
///
/// An hour is included only if the target has a row in it that the snapshot lacks. That row may be an hourly sum that contains the
/// snapshot's profiles. The result is empty if neither the snapshot's block nor the target has hourly sums.
fn balance_hours(sides: &ComparedRows) -> HashMap<Hour<'_>, Balance> {
    let mut hours = HashMap::<Hour<'_>, Balance>::new();
    if !sides.block.keys().chain(sides.stored.keys()).any(hourly::is_series_of_hourly_sums) {
        return hours;
    }
    // Add up the target tenant's rows that the snapshot does not have. Each counted id is added to `known`, so that a row that is in two
    // blocks counts only once.
    for (series, rows) in &sides.stored {
        let mut known = list_ids(series, &[&sides.block, &sides.neighbours]);
        for row in rows.iter().filter(|row| known.insert(row.id)) {
            let balance = hours.entry(Hour::of(series, row)).or_default();
            balance.stored = balance.stored.wrapping_add(row.total);
            balance.has_stored_sums |= hourly::is_series_of_hourly_sums(series);
        }
    }
    let mut known = BTreeMap::new();
    for (series, rows) in sides.block.iter().chain(&sides.neighbours) {
        let known = known.entry(series).or_insert_with(|| list_ids(series, &[&sides.stored]));
        for row in rows.iter().filter(|row| known.insert(row.id)) {
            let Some(balance) = hours.get_mut(&Hour::of(series, row)) else { continue };
            let total = match row.purpose {
                Purpose::Wanted => &mut balance.wanted,
                Purpose::Unaffected => &mut balance.unaffected,
                Purpose::Deleted | Purpose::Withheld => &mut balance.deleted,
            };
            *total = total.wrapping_add(row.total);
        }
    }
    hours
}

fn list_ids(series: &Labels, sides: &[&Rows]) -> HashSet<ProfileId> {
    sides.iter().filter_map(|rows| rows.get(series)).flatten().map(|row| row.id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is a row of one service in one hour. Its letter is its id, and its number is its total. `S` is an hourly sum of three
    /// profiles. In the snapshot, `-` marks a deleted row, `!` a withheld one, and `=` an unaffected one.
    fn parse(words: &str) -> Rows {
        let mut rows = Rows::new();
        for word in words.split_whitespace() {
            let purpose = match word.as_bytes()[0] {
                b'-' => Purpose::Deleted,
                b'!' => Purpose::Withheld,
                b'=' => Purpose::Unaffected,
                _ => Purpose::Wanted,
            };
            let (letter, total) = word.trim_start_matches(['-', '!', '=']).split_at(1);
            let is_sum = letter.chars().all(char::is_uppercase);
            let form = if is_sum { (label_name::HOURLY_SUM_WEIGHT_LABEL, "100") } else { ("pod", "a") };
            let series = Labels::from_pairs([(label_name::SERVICE_NAME, "shop"), form]);
            let id = ProfileId([letter.as_bytes()[0]; 16]);
            let profiles = if is_sum { 3 } else { 1 };
            rows.entry(series).or_default().push(Row {
                id,
                time_ns: 5,
                total: total.parse().unwrap(),
                profiles,
                purpose,
            });
        }
        rows
    }

    fn compare(block: &str, neighbours: &str, stored: &str, retained_from_ns: i64) -> Comparison {
        let mut comparison = Comparison::new(retained_from_ns);
        comparison.add(&ComparedRows { block: parse(block), neighbours: parse(neighbours), stored: parse(stored) });
        comparison
    }

    /// `counts` are the expected, found and uncertain profiles.
    #[track_caller]
    fn check(block: &str, neighbours: &str, stored: &str, missing: &str, counts: [u64; 3]) {
        let comparison = compare(block, neighbours, stored, i64::MIN);
        let letters: String = comparison.missing.values().flatten().map(|id| char::from(id.0[0])).collect();
        let Tally { expected, found, uncertain, .. } = comparison.tally;
        assert_eq!((letters.as_str(), [expected, found, uncertain]), (missing, counts));
        assert_eq!(comparison.are_all_missing, missing.len() == block.split(' ').count());
    }

    #[test]
    fn single_profiles_are_found_by_their_ids_and_later_pushes_do_not_count() {
        check("a1 b2", "", "", "ab", [2, 0, 0]);
        check("a1 b2", "", "a1 x2 y2", "b", [2, 1, 0]);
        check("a1 b2", "", "b2 a1", "", [2, 2, 0]);
    }

    #[test]
    fn deleted_profiles_are_neither_added_nor_expected() {
        check("a1 -b2 !c4 =d8", "", "", "a", [1, 0, 0]);
        assert_eq!(compare("a1 -b2 !c4", "", "", i64::MIN).tally.withheld, 1);
    }

    #[test]
    fn profiles_that_have_become_sums_are_found_by_their_totals() {
        check("a1 b2", "c4", "S7", "", [2, 2, 0]);
        check("a1 b2 -c4", "", "S7", "", [2, 2, 0]);
        check("S7", "", "a1 b2 c4", "", [3, 3, 0]);
        check("S7", "", "T7", "", [3, 3, 0]);
    }

    #[test]
    fn a_sum_of_exactly_the_other_profiles_lacks_the_wanted_ones() {
        check("a1 =b2", "=c4", "S6", "a", [1, 0, 0]);
        check("a1", "S6", "S6", "a", [1, 0, 0]);
    }

    #[test]
    fn nothing_is_added_to_a_sum_of_unknown_content() {
        check("a1 b2", "c4", "S3", "", [2, 0, 2]);
        check("a1 b2", "", "S9", "", [2, 0, 2]);
        check("S7", "", "a1", "", [3, 0, 3]);
    }

    #[test]
    fn profiles_past_the_retention_are_added_but_not_required() {
        let comparison = compare("a1 b2", "", "a1", 6);
        assert_eq!(
            comparison.tally,
            Tally { expected: 1, found: 1, past_retention: 1, expired: 1, ..Tally::default() }
        );
        assert_eq!(comparison.missing.len(), 1);
    }
}
