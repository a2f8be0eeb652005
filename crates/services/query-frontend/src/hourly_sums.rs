//! Finds the hours for which old profiles have been replaced by hourly sums, and adapts ranges and steps of queries to them
//! (docs/design/hourly-sums.md#queries).
//!
//! These hours are read from the blocks and not from the configuration, because the retention and `hourly_labels` may have changed since
//! the sums were made.

use std::collections::BTreeSet;
use std::sync::Arc;

use flamelake_model::empty_profile::is_storage_marker_label;
use flamelake_model::hourly::{HourlySumsBlock, start_of_hour};
use flamelake_model::selector::Selector;
use flamelake_model::{HOUR_MS, StatusError, TimeRange, TimestampMs, label_name};
use flamelake_query_model::query::Selection;
use flamelake_wire::moment::format_rfc_3339;

/// The maximum number of labels that a notice lists, and the maximum length of each name. The notice must stay short, because it is also
/// sent as a header.
const NAMES_MAX: usize = 4;
const NAME_CHARS_MAX: usize = 64;

/// The blocks in which old profiles of a request's tenants are stored as one sum per hour instead of individually.
#[derive(Clone, Debug, Default)]
pub struct HourlySums(Vec<Arc<dyn HourlySumsBlock>>);

impl HourlySums {
    /// Wraps the blocks that the tenants' catalogs list.
    pub fn new(blocks: Vec<Arc<dyn HourlySumsBlock>>) -> Self {
        Self(blocks)
    }

    fn during(&self, start: i64, end: i64) -> impl Iterator<Item = &dyn HourlySumsBlock> {
        let overlaps = move |(first, last): (i64, i64)| first <= end && start <= last;
        self.0.iter().map(Arc::as_ref).filter(move |block| overlaps(block.whole_hours()))
    }

    /// Whether any part of the inclusive time range is stored as hourly sums instead of single profiles.
    pub fn overlap(&self, start: i64, end: i64) -> bool {
        self.during(start, end).next().is_some()
    }

    /// Widens a time range to whole hours at each end that falls into an hour which is stored as one sum.
    pub fn widen(&self, start: i64, end: i64) -> (i64, i64) {
        let start = if self.overlap(start, start) { start_of_hour(start) } else { start };
        // A range that ends exactly on the hour is not meant to include the hour that begins there.
        let last = end.saturating_sub(1).max(start);
        (start, if self.overlap(last, end) { start_of_hour(last) + HOUR_MS - 1 } else { end })
    }

    /// Rounds the time between the points of a series up to whole hours, if any part of the range is stored as hourly sums.
    pub fn step_ms(&self, start: i64, end: i64, step_ms: i64) -> i64 {
        if self.overlap(start, end) { start_of_hour(step_ms.saturating_add(HOUR_MS - 1)) } else { step_ms }
    }

    /// Aligns the range and step of a time series to whole hours, if part of the range is stored as one sum per hour. Returns the
    /// milliseconds that the caller must add to the time of each point: 1 if it aligned the range, and otherwise 0.
    ///
    /// The point at 11:00 normally includes profiles with the timestamp 11:00. But the sum of the hour from 11:00 to 12:00 can have that
    /// timestamp, and belongs to the next point. So the range starts 1 ms early, which makes each point end just before the hour.
    pub fn align(&self, range: &mut TimeRange, step_ms: &mut i64) -> i64 {
        let start = range.start().0;
        let end = range.end().0;
        if !self.overlap(start, end) {
            return 0;
        }
        *step_ms = self.step_ms(start, end, *step_ms);
        *range = TimeRange::new(TimestampMs(start_of_hour(start).saturating_sub(1)), range.end()).unwrap_or(*range);
        1
    }

    /// Changes a selection so that it skips hourly sums. This is for queries that need single profiles.
    pub(crate) fn exclude(&self, selection: &mut Selection) {
        if self.overlap(selection.range.start().0, selection.range.end().0) {
            selection.selector = without_hourly_sums(&selection.selector);
        }
    }

    /// Shortens the two time ranges of a comparison so that they do not both include an hour that is stored as one sum. That sum would
    /// otherwise be compared with itself.
    ///
    /// For example, if one range ends and the other begins at 10:30, both lose the hour from 10:00 to 11:00. Fails if nothing is left of a
    /// range.
    pub fn separate(&self, mut sides: [(&mut i64, &mut i64); 2]) -> Result<(), StatusError> {
        sides.sort();
        let [(first_start, first_end), (second_start, second_end)] = sides;
        let first = self.widen(*first_start, *first_end);
        let second = self.widen(*second_start, *second_end);
        let shares_hour = *first_end <= *second_start && first.1 >= second.0 && self.overlap(second.0, second.0);
        let is_left = first.0 < second.0 && first.1 < second.1;
        if (*first_start, *first_end) != (*second_start, *second_end) && (first == second || shares_hour && !is_left) {
            return Err(StatusError::invalid_argument(format!(
                "cannot compare the two time ranges: both include the hour that starts at {}, and data this old is stored as one sum per hour, which cannot be split. Choose ranges that do not share an hour",
                format_rfc_3339(second.0)
            )));
        }
        if shares_hour && is_left {
            *first_end = second.0 - 1;
            *second_start = first.1 + 1;
        }
        Ok(())
    }

    /// Returns a notice for the user on how hourly sums affect a query of the given range, or `None` if the range has no such sums.
    pub fn describe(&self, start: i64, end: i64, selector: &Selector, group_by: &[String]) -> Option<String> {
        // As in `widen`, a range that ends exactly on the hour does not include the hour that begins there.
        let blocks: Vec<_> = self.during(start, end.saturating_sub(1).max(start)).collect();
        let border = self.0.iter().map(|block| block.whole_hours().1 + 1).max().filter(|_| !blocks.is_empty())?;
        let mut text = format!("Before {}, profiles are stored as sums of whole hours", format_rfc_3339(border));
        if !reads_hourly_sums(selector) {
            return Some(text + ". This query needs single profiles, so it leaves the sums out.");
        }
        text += ", without span ids. Ranges and steps are widened to whole hours.";
        let matchers = selector
            .matchers()
            .iter()
            .filter(|matcher| blocks.iter().any(|block| block.may_have_dropped_matcher_label(matcher)));
        if let Some(names) = list(matchers.map(|matcher| matcher.name())) {
            text += &format!(
                " Sums that were made without the label {names} (hourly_labels) are left out, because the selector needs it."
            );
        }
        let is_hidden = |name: &str| name == label_name::SAMPLING_RULE_LABEL || is_storage_marker_label(name);
        let groups = group_by.iter().map(String::as_str).filter(|name| !is_hidden(name));
        if let Some(names) =
            list(groups.filter(|name| blocks.iter().any(|block| block.hourly_sums_may_omit_label(name))))
        {
            text +=
                &format!(" Sums that were made without the label {names} are in the group that has no value for it.");
        }
        Some(text)
    }
}

/// Returns a selector that matches only single profiles.
pub fn without_hourly_sums(selector: &Selector) -> Selector {
    selector.clone().with_equal(label_name::HOURLY_SUM_WEIGHT_LABEL, "")
}

/// Whether a selector can match hourly sums. It is false for the result of [`without_hourly_sums`].
pub(crate) fn reads_hourly_sums(selector: &Selector) -> bool {
    selector.may_match_series_with_label(label_name::HOURLY_SUM_WEIGHT_LABEL, "100")
}

/// Quotes the first few label names, escapes them to ASCII, and joins them with "or". Returns `None` for an empty list.
fn list<'a>(names: impl Iterator<Item = &'a str>) -> Option<String> {
    let quote = |name: &str| format!("\"{}\"", name.chars().take(NAME_CHARS_MAX).collect::<String>().escape_default());
    let names: Vec<_> = names.into_iter().collect::<BTreeSet<_>>().into_iter().take(NAMES_MAX).map(quote).collect();
    (!names.is_empty()).then(|| names.join(" or "))
}

#[cfg(test)]
mod tests {
    use flamelake_model::TimestampNs;

    use super::*;

    const MINUTE_MS: i64 = 60_000;

    /// The hours 10 to 19 are summed.
    #[derive(Debug)]
    struct TenHours;

    impl HourlySumsBlock for TenHours {
        fn time_bounds(&self) -> [TimestampNs; 2] {
            [10, 19].map(|hour| TimestampNs((hour * HOUR_MS + 5) * 1_000_000))
        }

        fn hourly_sums_may_omit_label(&self, _label: &str) -> bool {
            true
        }
    }

    fn sums() -> HourlySums {
        HourlySums::new(vec![Arc::new(TenHours)])
    }

    /// Separates two ranges that are given in minutes. An end that is returned is rounded up.
    fn separate(minutes: [i64; 4]) -> Option<[i64; 4]> {
        let mut times = minutes.map(|minute| minute * MINUTE_MS);
        let [a, b, c, d] = times.each_mut();
        sums().separate([(a, b), (c, d)]).ok()?;
        Some(times.map(|ms| (ms + 1) / MINUTE_MS))
    }

    #[test]
    fn only_ends_in_summed_hours_move() {
        let widen = |start: i64, end: i64| sums().widen(start * MINUTE_MS, end * MINUTE_MS);
        assert_eq!(widen(610, 650), (10 * HOUR_MS, 11 * HOUR_MS - 1));
        assert_eq!(widen(590, 660), (590 * MINUTE_MS, 11 * HOUR_MS - 1));
        assert_eq!(widen(1190, 1210), (19 * HOUR_MS, 1210 * MINUTE_MS));
        assert_eq!(widen(590, 600), (590 * MINUTE_MS, 10 * HOUR_MS - 1));
    }

    #[test]
    fn no_sum_is_compared_with_itself() {
        assert_eq!(separate([600, 620, 630, 650]), None);
        assert_eq!(separate([600, 640, 610, 650]), None);
        assert_eq!(separate([660, 690, 690, 900]), None, "nothing is left of the first side");
        assert_eq!(separate([750, 900, 600, 750]), Some([780, 900, 600, 720]));
        for unchanged in [[600, 660, 660, 720], [610, 650, 610, 650], [1200, 1220, 1220, 1240], [600, 900, 700, 900]] {
            assert_eq!(separate(unchanged), Some(unchanged));
        }
    }
}
