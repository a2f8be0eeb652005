//! Validates delete requests and decides which rows they match. The merge code uses the predicate to drop those rows.

use flamelake_model::sample_ids::IdMatcher;
use flamelake_model::selector::{Matcher, Selector};
use flamelake_model::{Labels, ProfileType, StatusError, TimeRange, TimestampMs, empty_profile, label_name};

/// Maximum length of a selector.
const SELECTOR_BYTES_MAX: usize = 16 << 10;

/// A validated request to delete rows.
#[derive(Clone, Debug)]
pub struct DeleteRequest {
    pub(crate) selector: String,
    pub(crate) profile_type: Option<String>,
    pub(crate) predicate: DeletePredicate,
}

/// Decides whether a row is to be deleted.
#[derive(Clone, Debug)]
pub(crate) struct DeletePredicate {
    pub(crate) selector: Selector,
    pub(crate) profile_type: Option<String>,
    pub(crate) range: TimeRange,
}

impl DeleteRequest {
    /// Validates a request. The selector `{}` matches everything, and a missing `start` or `end` leaves the range open on that side.
    pub fn parse(
        selector: &str,
        profile_type: Option<&str>,
        start: Option<TimestampMs>,
        end: Option<TimestampMs>,
    ) -> Result<Self, StatusError> {
        if selector.len() > SELECTOR_BYTES_MAX {
            return Err(StatusError::invalid_argument(format!("selector has more than {SELECTOR_BYTES_MAX} bytes")));
        }
        if selector.trim().is_empty() {
            return Err(StatusError::invalid_argument("selector is empty: write {} to delete everything"));
        }
        if let Some(profile_type) = profile_type {
            ProfileType::parse(profile_type).map_err(|error| StatusError::invalid_argument(error.to_string()))?;
        }
        let (start, end) = (start.unwrap_or(TimestampMs(i64::MIN)), end.unwrap_or(TimestampMs(i64::MAX)));
        let range = TimeRange::new(start, end)
            .map_err(|_| StatusError::invalid_argument(format!("start {start} lies after end {end}")))?;
        let profile_type = profile_type.map(str::to_owned);
        let predicate =
            DeletePredicate { selector: Selector::parse(selector)?, profile_type: profile_type.clone(), range };
        Ok(Self { selector: selector.to_owned(), profile_type, predicate })
    }

    /// Refuses a new request that would destroy more than a query with its selector shows. A query can leave out the samples of one span,
    /// but a delete takes whole profiles. Requests that were accepted earlier are not checked again.
    pub(crate) fn refuse_sample_ids(self) -> Result<Self, StatusError> {
        let keeps_samples = |matcher: &&Matcher| IdMatcher::new(matcher).is_some() && matcher.matches_value("");
        match self.predicate.selector.matchers().iter().find(keeps_samples) {
            None => Ok(self),
            Some(matcher) => Err(StatusError::invalid_argument(format!(
                "a delete removes whole profiles, so it cannot keep samples by {:?}: remove that matcher",
                matcher.name()
            ))),
        }
    }
}

impl DeletePredicate {
    /// Whether the series matches. Its rows are deleted if they are also within `range`.
    pub(crate) fn matches_series(&self, labels: &Labels) -> bool {
        // Empty profiles have the labels of their process too, so a delete must find them.
        let labels = &empty_profile::unmark(labels);
        let is_type = |wanted: &str| labels.get(label_name::PROFILE_TYPE) == Some(wanted);
        self.profile_type.as_deref().is_none_or(is_type) && self.selector.matches(labels)
    }
}
