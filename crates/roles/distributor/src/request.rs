//! The profiles of one push before they are prepared, and the state that they share.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use flamelake_config::Limits;
use flamelake_formats::ProfileContent;
use flamelake_model::TenantId;
use flamelake_tenant_rules::relabel::RelabelRules;

use crate::error::{DiscardReason, PushError};
use crate::labels;
use crate::limits::PushLimits;
use crate::relabel::PushRules;
use crate::usage::UsageRules;

/// One profile of a request, not yet decoded.
#[derive(Clone, Debug)]
pub(crate) struct ProfileJob {
    /// The index of the profile's series in the push request.
    pub(crate) series: usize,
    /// The client's id for the profile.
    pub(crate) id: String,
    pub(crate) content: ProfileContent,
    /// Whether the client has sent the profile as pprof.
    pub(crate) is_pprof: bool,
    /// The series labels, sorted and always including a service name.
    pub(crate) labels: Arc<labels::LabelPairs>,
    /// The labels with the client's original `__session_id__`, if it sent one. The session id distinguishes equal profiles of different
    /// processes.
    pub(crate) sent_labels: Option<Arc<labels::LabelPairs>>,
    /// The number of equal profiles earlier in the request.
    pub(crate) repeat: u64,
    /// Whether this is the only profile of the request.
    pub(crate) is_alone: bool,
}

/// Returns the time between the first and the last profile of a recording, such as a JFR file that was split into many profiles. A
/// recording is recognised by all its profiles having the same id. For other requests, the result is zero.
///
/// The caller adds this time to the age limit `reject_older_than`. So if the recording's last profile is recent enough, all its profiles
/// are.
pub(crate) fn recording_span(jobs: &[ProfileJob]) -> Duration {
    let time = |job: &ProfileJob| match &job.content {
        ProfileContent::Tables(tables) if job.id == jobs[0].id && !job.id.is_empty() => Some(tables.start_time_ns()),
        _ => None,
    };
    let times: Vec<i64> = jobs.iter().map(time).collect::<Option<_>>().unwrap_or_default();
    let ends = times.iter().max().zip(times.iter().min());
    Duration::from_nanos(ends.map_or(0, |(last, first)| last.abs_diff(*first)))
}

/// The state that the profiles of one request share.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) tenant: TenantId,
    pub(crate) limits: PushLimits,
    pub(crate) rules: PushRules,
    pub(crate) usage: UsageRules,
    /// The time covered by the recording (such as a JFR file) that the request contains, or zero; see [`recording_span`].
    pub(crate) recording_span: Duration,
    /// The estimated size of the request for the rate limit: the sum of [`Request::rate_estimate`] over its profiles. `None` for a single
    /// profile, whose exact size is used.
    pub(crate) rate_bytes: Option<u64>,
    /// Whether the rate limit has admitted this request. After a refusal, it holds the time to wait. One decision applies to all profiles
    /// of the request. Otherwise the first profiles of a large request would use up the allowance at each retry, and the later ones would
    /// never be stored.
    pub(crate) rate_decision: OnceLock<Result<(), Duration>>,
    /// Whether each profile is stored with its size, which requires storage format 4.
    pub(crate) stores_sizes: bool,
    /// The number of profiles decompressed so far.
    profiles: AtomicU64,
    /// The uncompressed bytes of the profiles decompressed so far.
    bytes: AtomicU64,
}

impl Request {
    /// `limits` are those of `tenant`. Of the limits of the `sender`, only the rules that leave data out apply.
    pub(crate) fn new(tenant: TenantId, sender: &Limits, limits: &Limits, default_rules: &RelabelRules) -> Self {
        let mut push_limits = PushLimits::from(limits);
        push_limits.drops_thread_labels |= sender.drop_thread_labels;
        let profiles = AtomicU64::new(0);
        let bytes = AtomicU64::new(0);
        Self {
            tenant,
            limits: push_limits,
            rules: PushRules::new(sender, limits, default_rules),
            usage: UsageRules::new(limits).with_sender(sender),
            recording_span: Duration::ZERO,
            rate_bytes: None,
            rate_decision: OnceLock::new(),
            stores_sizes: false,
            profiles,
            bytes,
        }
    }

    /// Estimates the uncompressed size of a profile from the last four bytes of its gzip stream, capped at the size limit.
    pub(crate) fn bytes_estimate(&self, content: &ProfileContent) -> u64 {
        let sent = content.size_bytes();
        let ProfileContent::Pprof(pprof) = content else { return sent };
        let Some((_, size)) = pprof.split_last_chunk::<4>().filter(|_| pprof.starts_with(&[0x1f, 0x8b])) else {
            return sent;
        };
        let unpacked = u64::from(u32::from_le_bytes(*size));
        let max = self.limits.profile_bytes_max() as u64;
        sent.max(if max > 0 { unpacked.min(max) } else { unpacked })
    }

    /// Estimates how many bytes a profile counts against the rate limit, before it is decompressed.
    pub(crate) fn rate_estimate(&self, content: &ProfileContent, labels: &labels::LabelPairs) -> u64 {
        self.bytes_estimate(content) + labels::total_bytes(labels) as u64
    }

    /// Counts a decompressed profile.
    pub(crate) fn record_decompressed(&self, bytes: u64) {
        self.profiles.fetch_add(1, Ordering::AcqRel);
        self.bytes.fetch_add(bytes, Ordering::AcqRel);
    }

    /// Returns the number of profiles decompressed so far, and their uncompressed bytes.
    pub(crate) fn totals(&self) -> (u64, u64) {
        (self.profiles.load(Ordering::Acquire), self.bytes.load(Ordering::Acquire))
    }

    /// Fails once the total size of the request's profiles exceeds the limit.
    pub(crate) fn check_size(&self) -> Result<(), PushError> {
        let bytes = self.bytes.load(Ordering::Acquire);
        let max = self.limits.body_bytes_max;
        if max == 0 || bytes <= max {
            return Ok(());
        }
        Err(PushError::Rejected {
            reason: DiscardReason::BodySizeLimitExceeded,
            message: format!(
                "the profiles of the request have {bytes} bytes uncompressed, which exceeds the limit of {max} (ingestion_body_limit_mb)"
            ),
        })
    }
}
