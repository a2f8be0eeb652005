//! Validates delete requests.

use flamelake_catalog::DeletePredicate;
use flamelake_model::sample_ids::CorrelationIdMatcher;
use flamelake_model::selector::Matcher;
use flamelake_model::{StatusError, TimestampMs};

/// Maximum length of a selector.
const SELECTOR_BYTES_MAX: usize = 16 << 10;

/// A validated request to delete rows.
#[derive(Clone, Debug)]
pub struct DeleteRequest {
    /// The token or the person that sent the request. Empty if that is unknown.
    pub(crate) by: String,
    pub(crate) selector: String,
    pub(crate) predicate: DeletePredicate,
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
            return Err(StatusError::invalid_argument(format!(
                "selector has more than {SELECTOR_BYTES_MAX} bytes, which is the limit: shorten it"
            )));
        }
        if selector.trim().is_empty() {
            return Err(StatusError::invalid_argument(
                "the label selector of the delete request is empty. Select the profiles to delete, for example with {service_name=\"checkout\"}, or use {} to match profiles with any labels",
            ));
        }
        let start = start.unwrap_or(TimestampMs(i64::MIN));
        let end = end.unwrap_or(TimestampMs(i64::MAX));
        Ok(Self {
            by: String::new(),
            selector: selector.to_owned(),
            predicate: DeletePredicate::parse(selector, profile_type, start, end)?,
        })
    }

    /// Refuses a delete request whose selector excludes some samples by span id or trace id, as in `span_id!="…"`. A query can filter
    /// single samples, but a delete removes whole profiles. It would therefore destroy more than a query with the same selector shows.
    /// Requests that are already stored are not checked again.
    pub(crate) fn refuse_sample_ids(self) -> Result<Self, StatusError> {
        let keeps_samples =
            |matcher: &&Matcher| CorrelationIdMatcher::new(matcher).is_some() && matcher.matches_value("");
        match self.predicate.selector.matchers().iter().find(keeps_samples) {
            None => Ok(self),
            Some(matcher) => Err(StatusError::invalid_argument(format!(
                "a delete request removes whole profiles, but the matcher on label {:?} selects only some samples of a profile: remove that matcher from the selector",
                matcher.name()
            ))),
        }
    }
}
