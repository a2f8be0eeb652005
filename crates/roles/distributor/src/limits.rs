//! The limits of one tenant, converted to plain bytes and counts for the push path.

use std::time::Duration;

use flamelake_config::Limits;
use flamelake_formats::DecodeLimits;
use flamelake_pprof::ProfileLimits;

use crate::active_series::SeriesLimits;
use crate::labels::LabelLimits;
use crate::rate_limit::Rate;

const MIB: f64 = 1_048_576.0;

/// The limits that apply to a push. A value of 0 means no limit. The limits in `labels` are the exception: there, 0 is an ordinary maximum.
#[derive(Clone, Debug)]
pub(crate) struct PushLimits {
    pub(crate) rate: Rate,
    /// Maximum uncompressed size of all profiles of a request.
    pub(crate) body_bytes_max: u64,
    /// The limits for one profile, without the current time. [`for_arrival_at`](Self::for_arrival_at) fills in the time.
    profile: ProfileLimits,
    pub(crate) labels: LabelLimits,
    pub(crate) series: SeriesLimits,
    pub(crate) drops_thread_labels: bool,
    /// How long profiles are kept.
    pub(crate) retention: Duration,
}

impl PushLimits {
    /// The limits for a profile that arrives at `now_ns`.
    pub(crate) fn for_arrival_at(&self, now_ns: i64) -> ProfileLimits {
        ProfileLimits { now_ns, ..self.profile }
    }

    /// Maximum uncompressed size of one profile. If the tenant has no limit per profile, the limit of the whole request applies.
    pub(crate) fn profile_bytes_max(&self) -> usize {
        let own = self.profile.max_profile_size_bytes;
        let body = usize::try_from(self.body_bytes_max).unwrap_or(usize::MAX);
        match (own, body) {
            (0, body) => body,
            (own, _) => own,
        }
    }
}

impl From<&Limits> for PushLimits {
    fn from(limits: &Limits) -> Self {
        Self {
            rate: Rate {
                bytes_per_second: limits.ingestion_rate_mb * MIB,
                burst_bytes: limits.ingestion_burst_size_mb * MIB,
            },
            body_bytes_max: (limits.ingestion_body_limit_mb * MIB) as u64,
            profile: ProfileLimits {
                max_profile_size_bytes: limits.max_profile_size_bytes,
                max_samples: limits.max_profile_stacktrace_samples,
                max_sample_labels: limits.max_profile_stacktrace_sample_labels,
                max_depth: limits.max_profile_stacktrace_depth,
                max_symbol_length: limits.max_profile_symbol_value_length,
                reject_older_than: limits.reject_older_than,
                reject_newer_than: limits.reject_newer_than,
                now_ns: 0,
            },
            labels: LabelLimits {
                names_max: limits.max_label_names_per_series,
                name_bytes_max: limits.max_label_name_length,
                value_bytes_max: limits.max_label_value_length,
                sanitizes: !limits.disable_label_sanitization,
            },
            series: SeriesLimits {
                series_max: limits.max_global_series_per_tenant,
                services_max: limits.max_services_per_tenant,
            },
            drops_thread_labels: limits.drop_thread_labels,
            retention: limits.retention_period,
        }
    }
}

/// The limits for decoders of formats other than pprof. A size or count of 0 (no limit) is replaced by a large number.
pub(crate) fn decode_limits(limits: &Limits) -> DecodeLimits {
    let or_all = |limit: usize, all: usize| if limit == 0 { all } else { limit };
    // The replacement for "no limit". It is small enough for every size and count to fit into 32 bits.
    const ALL: usize = 1 << 30;
    let ns = |time: Duration| i64::try_from(time.as_nanos()).unwrap_or(i64::MAX);
    let body_bytes_max = usize::try_from(PushLimits::from(limits).body_bytes_max).unwrap_or(ALL);
    DecodeLimits {
        bytes_max: or_all(PushLimits::from(limits).profile_bytes_max(), ALL).min(ALL),
        samples_max: or_all(limits.max_profile_stacktrace_samples, ALL),
        // Do not limit the stack depth while decoding. The validation that all formats share truncates deep stacks later.
        depth_max: ALL,
        name_bytes_max: or_all(limits.max_profile_symbol_value_length, ALL),
        body_bytes_max: or_all(body_bytes_max, ALL).min(ALL),
        age_max_ns: [limits.reject_older_than, limits.retention_period]
            .into_iter()
            .filter(|age| !age.is_zero())
            .min()
            .map_or(0, ns),
        ahead_max_ns: ns(limits.reject_newer_than),
        add_thread_names: limits.java_thread_names,
        add_allocated_classes: limits.java_allocation_classes,
    }
}
