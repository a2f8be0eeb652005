//! What a request asks for, in the client's own words. The querier logs it, lists it, and compares it with the limit `blocked_queries`.

use std::fmt::Display;
use std::time::Duration;

/// The method, the selectors and the ranges of a request. They are not validated yet.
#[derive(Clone, Debug)]
pub struct QueryDescription {
    /// The kind of request. It is the label `method` of the querier's metrics.
    pub method: &'static str,
    selectors: Vec<String>,
    ranges: Vec<(i64, i64)>,
}

impl QueryDescription {
    /// Describes a request for one selector and one range, in Unix milliseconds.
    pub fn new(method: &'static str, selector: impl Display, range: (i64, i64)) -> Self {
        Self::of_method(method).and(selector, range)
    }

    /// Describes a request that has no selector and no range, or one of the server itself.
    pub fn of_method(method: &'static str) -> Self {
        Self { method, selectors: Vec::new(), ranges: Vec::new() }
    }

    /// Adds a selector with its range, such as the second side of a comparison. The range `(0, 0)` means that the request has none.
    #[must_use]
    pub fn and(mut self, selector: impl Display, range: (i64, i64)) -> Self {
        let selector = selector.to_string();
        if !self.selectors.contains(&selector) {
            self.selectors.push(selector);
        }
        if range != (0, 0) {
            self.ranges.push(range);
        }
        self
    }

    /// Returns all different selectors as one text.
    pub fn selector(&self) -> String {
        self.selectors.join(" ; ")
    }

    /// Returns the earliest start and the latest end of the ranges.
    pub fn covering_range(&self) -> Option<(i64, i64)> {
        self.ranges.iter().copied().reduce(|all, (start, end)| (all.0.min(start), all.1.max(end)))
    }

    /// Returns the length of the longest range.
    pub fn longest_range(&self) -> Duration {
        let longest_ms = self.ranges.iter().map(|(start, end)| end.saturating_sub(*start)).max().unwrap_or(0);
        Duration::from_millis(u64::try_from(longest_ms).unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gap_between_two_sides_is_not_part_of_the_longest_range() {
        let sides = QueryDescription::new("Diff", "a", (1000, 3000)).and("b", (9000, 9500)).and("a", (0, 0));
        assert_eq!(sides.selector(), "a ; b");
        assert_eq!(sides.covering_range(), Some((1000, 9500)));
        assert_eq!(sides.longest_range(), Duration::from_secs(2));
        assert_eq!(QueryDescription::new("Diff", "", (i64::MAX, i64::MIN)).longest_range(), Duration::ZERO);
    }
}
