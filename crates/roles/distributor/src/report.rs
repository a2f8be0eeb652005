//! Turns the outcomes of a request's profiles into the response, and decides whether the client should retry the request.

use std::fmt::Write as _;
use std::time::Duration;

use flamelake_model::{ErrorCode, HasErrorCode as _, StatusError, TenantId};
use flamelake_rpc::RpcError;

use crate::error::{DiscardReason, PushError};
use crate::request::ProfileJob;

/// Maximum length of the combined error message of a request. Further errors are only counted.
const ERRORS_TEXT_BYTES_MAX: usize = 64 << 10;

/// How long a client should wait before a retry if the distributor or the ingesters are full. It is fixed, because the real time is
/// unpredictable.
pub(crate) const BUSY_RETRY_AFTER: Duration = Duration::from_secs(2);
/// The longest `Retry-After` that is sent to a client. Collectors drop a request at once if the wait exceeds their own time limit.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(30);

/// The result of one profile.
pub(crate) type Outcome = Result<(), PushError>;

/// Identifies a profile in error messages.
#[derive(Debug)]
pub(crate) struct ProfileRef {
    series: usize,
    id: String,
}

impl ProfileRef {
    pub(crate) fn from_job(job: &ProfileJob) -> Self {
        Self { series: job.series, id: job.id.clone() }
    }
}

/// The outcome of a push: the profiles that failed, and whether any profile was stored.
#[derive(Debug, Default)]
pub(crate) struct PushReport {
    failed: Vec<(ProfileRef, PushError)>,
    /// The number of further profiles that failed for the same reason as one in `failed`.
    failed_alike: usize,
    has_stored: bool,
    /// If the rate limit refused the request, how long the client must wait until it would pass.
    rate_wait: Option<Duration>,
}

impl PushReport {
    pub(crate) fn new(outcomes: impl Iterator<Item = (ProfileRef, Outcome)>, rate_wait: Option<Duration>) -> Self {
        let mut report = Self { rate_wait, ..Self::default() };
        let mut has_rate_error = false;
        for (name, outcome) in outcomes {
            let Err(error) = outcome else {
                report.has_stored = true;
                continue;
            };
            // The rate limit refuses the whole request, so it is reported once.
            let is_rate_error = error.discard_reason() == Some(DiscardReason::RateLimited);
            if is_rate_error && has_rate_error {
                report.failed_alike += 1;
            } else {
                report.failed.push((name, error));
            }
            has_rate_error |= is_rate_error;
        }
        report
    }

    /// Adds the report of one tenant's part of a split request. `positions` has the index of each of its series in the request.
    pub(crate) fn add_part(&mut self, tenant: &TenantId, positions: &[usize], part: Self) {
        self.has_stored |= part.has_stored;
        self.failed_alike += part.failed_alike;
        for (name, error) in part.failed {
            self.failed.push((ProfileRef { series: positions[name.series], ..name }, error.for_split_request(tenant)));
        }
    }

    /// Adds a part that failed as a whole. `series` is the index of its first series in the request.
    pub(crate) fn add_failed_part(&mut self, series: usize, profiles: usize, error: PushError) {
        self.failed.push((ProfileRef { series, id: String::new() }, error));
        self.failed_alike += profiles.saturating_sub(1);
    }

    /// Combines all errors into one. A transient error determines the status code, so that the client retries instead of losing that
    /// profile.
    pub(crate) fn into_result(self) -> Result<(), RpcError> {
        let transient = self.errors().find(|error| error.is_transient());
        let Some(deciding) = transient.or_else(|| self.errors().next()) else { return Ok(()) };
        let code = deciding.code();
        let retry_after = (transient.is_some() && code == ErrorCode::ResourceExhausted)
            .then(|| self.rate_wait.unwrap_or(BUSY_RETRY_AFTER).min(RETRY_AFTER_MAX));
        Err(RpcError { status: StatusError::new(code, self.message()), retry_after })
    }

    /// Converts the report into a result that allows partial success. Returns `Ok(None)` if no profile failed.
    ///
    /// If some profiles were stored and all others were refused permanently, it returns the number of refused profiles and the error
    /// message. Otherwise it fails like [`PushReport::into_result`].
    pub(crate) fn into_partial_result(self) -> Result<Option<(usize, String)>, RpcError> {
        let is_refused = |error: &PushError| {
            matches!(error, PushError::Rejected { .. } | PushError::PartRefused(_))
                || error.code() == ErrorCode::InvalidArgument
        };
        let is_partial = self.has_stored && self.errors().all(|error| is_refused(error) && !error.is_transient());
        let refused = self.failed.len() + self.failed_alike;
        match self.into_result() {
            Err(error) if is_partial => Ok(Some((refused, error.status.message))),
            other => other.map(|()| None),
        }
    }

    fn errors(&self) -> impl Iterator<Item = &PushError> {
        self.failed.iter().map(|(_, error)| error)
    }

    /// Builds the error message of the request. Several errors are joined as `N errors: a; b`.
    fn message(&self) -> String {
        let failed = &self.failed;
        let mut text = if failed.len() > 1 { format!("{} errors: ", failed.len()) } else { String::new() };
        for (at, (name, error)) in failed.iter().enumerate() {
            if text.len() > ERRORS_TEXT_BYTES_MAX {
                write!(text, "; and {} more", failed.len() - at).expect("writing to a String");
                break;
            }
            let separator = if at > 0 { "; " } else { "" };
            let place = match &*name.id {
                // If the only profile of the request failed, the message need not identify it.
                _ if failed.len() == 1 && !self.has_stored => String::new(),
                "" => format!("series {}: ", name.series),
                id => format!("series {}, profile {id}: ", name.series),
            };
            write!(text, "{separator}{place}{error}").expect("writing to a String");
        }
        text
    }
}
