//! The errors that refuse a profile or a whole push, and the reasons under which the metrics count discarded profiles
//! (docs/compatibility/ingest.md#refusals).

use flamelake_model::{ErrorCode, HasErrorCode, StatusError, TenantId};
use flamelake_pprof::{DecodeError, RejectReason};

/// Why a profile or a part of it was discarded. It is the value of the metric label `reason`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiscardReason {
    /// The series has no labels, or no service name.
    MissingLabels,
    /// The series has more labels than allowed.
    MaxLabelNamesPerSeries,
    /// A label name or value is invalid.
    InvalidLabels,
    /// A label name is longer than allowed.
    LabelNameTooLong,
    /// A label value is longer than allowed.
    LabelValueTooLong,
    /// A label name occurs twice.
    DuplicateLabelNames,
    /// The profile cannot be decoded or is inconsistent.
    MalformedProfile,
    /// The profile's time is too far in the past or the future.
    NotInIngestionWindow,
    /// One profile is larger than allowed.
    ProfileSizeLimit,
    /// The profiles of the request together are larger than allowed.
    BodySizeLimitExceeded,
    /// The profile has more samples than allowed.
    SamplesLimit,
    /// A sample has more labels than allowed.
    SampleLabelsLimit,
    /// The tenant has exceeded its ingestion rate.
    RateLimited,
    /// A relabelling rule of the tenant dropped the series. The push succeeds.
    DroppedByRelabelRules,
    /// A sampling rule of the tenant dropped the profile. The push succeeds.
    DroppedBySamplingRules,
    /// Part of the body could not be used, and the rest is stored. The push succeeds.
    PartlyLeftOut,
    /// Negative values were treated as 0. The push succeeds. If the profile has positive values too, it is not counted as discarded, and
    /// only a note is recorded for `/api/v1/discarded`.
    NegativeValues,
    /// A source map was uploaded for a JavaScript file in the profile, but it changed no stack frame. The push succeeds, and only a note is
    /// recorded for `/api/v1/discarded`.
    SourceMapUnused,
    /// The tenant has too many active series.
    SeriesLimit,
    /// The tenant has too many active services.
    ServiceLimit,
    /// Labels that identify threads, such as `thread.id`, were left out, because the tenant is near its limit of series. The push succeeds,
    /// and only a note is recorded for `/api/v1/discarded`.
    ThreadLabels,
    /// This process has reached `distributor.inflight-bytes-max`.
    InflightBytes,
    /// The blocks of the tenant are larger than allowed.
    StoredBytesLimit,
    /// The tenant has used up its `monthly_quota_bytes`.
    MonthlyQuota,
    /// The tenant has nearly used up its quota. The push succeeds, and only a note is recorded for `/api/v1/discarded`.
    QuotaNearlyUsed,
    /// The label that `tenant_from_label` names does not give a valid tenant name.
    InvalidTenant,
    /// The token does not allow the tenant that the label chooses, or that tenant is suspended or removed. `/api/v1/discarded` also uses this
    /// reason for a tenant's own token that is no longer valid.
    TenantRefused,
    /// The label would create a tenant beyond `max_tenants_from_label`.
    TenantLimit,
    /// The profile is valid, but no ingester has confirmed that it is stored.
    ServerFailure,
}

impl DiscardReason {
    /// Returns the value of the metric label `reason`.
    pub fn name(self) -> &'static str {
        match self {
            Self::MissingLabels => "missing_labels",
            Self::MaxLabelNamesPerSeries => "max_label_names_per_series",
            Self::InvalidLabels => "invalid_labels",
            Self::LabelNameTooLong => "label_name_too_long",
            Self::LabelValueTooLong => "label_value_too_long",
            Self::DuplicateLabelNames => "duplicate_label_names",
            Self::MalformedProfile => "malformed_profile",
            Self::NotInIngestionWindow => "not_in_ingestion_window",
            Self::ProfileSizeLimit => "profile_size_limit",
            Self::BodySizeLimitExceeded => "body_size_limit_exceeded",
            Self::SamplesLimit => "samples_limit",
            Self::SampleLabelsLimit => "sample_labels_limit",
            Self::RateLimited => "rate_limited",
            Self::DroppedByRelabelRules => "dropped_by_relabel_rules",
            Self::DroppedBySamplingRules => "dropped_by_sampling_rules",
            Self::PartlyLeftOut => "partly_left_out",
            Self::NegativeValues => "negative_values",
            Self::SourceMapUnused => "source_map_unused",
            Self::SeriesLimit => "series_limit",
            Self::ServiceLimit => "service_limit",
            Self::ThreadLabels => "thread_labels",
            Self::StoredBytesLimit => "stored_bytes_limit",
            Self::MonthlyQuota => "monthly_quota",
            Self::QuotaNearlyUsed => "quota_nearly_used",
            Self::InflightBytes => "inflight_bytes",
            Self::InvalidTenant => "invalid_tenant",
            Self::TenantRefused => "tenant_refused",
            Self::TenantLimit => "tenant_limit",
            Self::ServerFailure => "server_failure",
        }
    }

    /// Returns advice on how to avoid this kind of discard. It speaks to the sender, who may be a customer and cannot change limits.
    pub(crate) fn remedy(self) -> &'static str {
        match self {
            Self::MissingLabels => "Give each profile the labels service_name and __name__.",
            Self::MaxLabelNamesPerSeries => {
                "Send fewer labels, or ask the operator for a higher max_label_names_per_series."
            }
            Self::InvalidLabels | Self::DuplicateLabelNames => "Correct the labels.",
            Self::LabelNameTooLong => {
                "Send shorter label names, or ask the operator for a higher max_label_name_length."
            }
            Self::LabelValueTooLong => {
                "Send shorter label values, or ask the operator for a higher max_label_value_length."
            }
            Self::MalformedProfile => "Send a complete profile in one of the formats of docs/ingest.md.",
            Self::NotInIngestionWindow => {
                "Check the sender's clock, push an old file with --now, or ask the operator for a higher reject_older_than or reject_newer_than."
            }
            Self::ProfileSizeLimit => "Send shorter profiles, or ask the operator for a higher max_profile_size_bytes.",
            Self::BodySizeLimitExceeded => {
                "Send fewer profiles per request, or ask the operator for a higher ingestion_body_limit_mb."
            }
            Self::SamplesLimit => {
                "Send shorter profiles, or ask the operator for a higher max_profile_stacktrace_samples."
            }
            Self::SampleLabelsLimit => {
                "Send fewer labels per sample, or ask the operator for a higher max_profile_stacktrace_sample_labels."
            }
            Self::RateLimited => {
                "Send less, or ask the operator for a higher ingestion_rate_mb and ingestion_burst_size_mb."
            }
            Self::DroppedByRelabelRules => {
                "To keep these profiles, ask the operator to change the tenant's relabelling rules."
            }
            Self::DroppedBySamplingRules => "To keep these profiles, ask the operator to change distributor_sampling.",
            Self::PartlyLeftOut => "Check that the file is complete and has samples.",
            Self::NegativeValues => "Send profiles, not comparisons of profiles.",
            Self::SourceMapUnused => "Upload the maps of the build that runs, and use a profiler that records columns.",
            Self::SeriesLimit | Self::ThreadLabels => {
                "Give labels fewer values, or ask the operator for a higher max_global_series_per_tenant."
            }
            Self::StoredBytesLimit => {
                "Delete profiles, or ask the operator for a higher max_stored_bytes or a shorter retention."
            }
            Self::ServiceLimit => {
                "Keep ids out of service_name, or ask the operator for a higher max_services_per_tenant."
            }
            Self::MonthlyQuota => "Wait for the next month, or ask the operator for a larger quota.",
            Self::QuotaNearlyUsed => "Send fewer profiles, or ask the operator for a larger quota.",
            Self::InvalidTenant => "Give the label of tenant_from_label one value that is valid in a tenant's name.",
            Self::TenantRefused => {
                "Give the sender a valid token that allows the tenant, or ask the operator to resume or create the tenant."
            }
            Self::TenantLimit => "Ask the operator to create the tenant, or for a higher max_tenants_from_label.",
            Self::ServerFailure => {
                "The fault is the server's, not the sender's. Agents that retry send these profiles again."
            }
            Self::InflightBytes => {
                "Repeat the push. If this happens often, tell the operator that distributor.inflight-bytes-max is reached."
            }
        }
    }

    fn code(self) -> ErrorCode {
        match self {
            Self::RateLimited
            | Self::SeriesLimit
            | Self::ServiceLimit
            | Self::StoredBytesLimit
            | Self::MonthlyQuota
            | Self::InflightBytes => ErrorCode::ResourceExhausted,
            Self::TenantRefused => ErrorCode::PermissionDenied,
            Self::TenantLimit => ErrorCode::FailedPrecondition,
            Self::ServerFailure => ErrorCode::Unavailable,
            _ => ErrorCode::InvalidArgument,
        }
    }
}

impl From<RejectReason> for DiscardReason {
    fn from(reason: RejectReason) -> Self {
        match reason {
            RejectReason::MalformedProfile => Self::MalformedProfile,
            RejectReason::NotInIngestionWindow => Self::NotInIngestionWindow,
            RejectReason::ProfileSizeLimit => Self::ProfileSizeLimit,
            RejectReason::SamplesLimit => Self::SamplesLimit,
            RejectReason::SampleLabelsLimit => Self::SampleLabelsLimit,
        }
    }
}

/// Why a push failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PushError {
    /// A rule or a limit refused the profile. It is counted as discarded.
    #[error("{message}")]
    Rejected {
        /// The reason under which the refusal is counted in the metrics.
        reason: DiscardReason,
        /// The explanation for the client.
        message: String,
    },
    /// The request contains no profiles.
    #[error("no profiles received")]
    NoProfiles,
    /// The ingester refused the push or failed. A retry may succeed.
    #[error("{0}")]
    Storage(StatusError),
    /// One tenant's part of a split request was refused. The code is one that agents do not retry.
    #[error("{0}")]
    PartRefused(StatusError),
}

impl PushError {
    /// Converts the error of one tenant's part into an error of the split request. A refusal that concerns only this tenant becomes
    /// final, because a retry would delay the profiles of all other tenants (docs/design/teams.md#what-the-agents-do-with-the-answer).
    pub(crate) fn for_split_request(self, tenant: &TenantId) -> Self {
        use ErrorCode::{DataLoss, FailedPrecondition, InvalidArgument, PermissionDenied};
        let code = self.code();
        let is_of_server = match &self {
            Self::Rejected { reason, .. } => *reason == DiscardReason::InflightBytes,
            Self::Storage(_) => !matches!(code, InvalidArgument | PermissionDenied | DataLoss),
            Self::NoProfiles | Self::PartRefused(_) => false,
        };
        let message = format!("tenant {tenant}: {self}");
        match code {
            _ if is_of_server => Self::Storage(StatusError::new(code, message)),
            InvalidArgument | PermissionDenied => Self::PartRefused(StatusError::new(code, message)),
            _ => Self::PartRefused(StatusError::new(FailedPrecondition, message)),
        }
    }

    /// The reason under which the error is counted, or `None` if the profile itself is not the cause.
    pub(crate) fn discard_reason(&self) -> Option<DiscardReason> {
        match self {
            Self::Rejected { reason, .. } => Some(*reason),
            Self::NoProfiles | Self::Storage(_) | Self::PartRefused(_) => None,
        }
    }

    /// Whether a retry of the same push can succeed soon.
    ///
    /// The limits on active series and services are not transient, because room appears only when other series become inactive. If a
    /// collector kept retrying such a push, it would delay the profiles of all other programs that send through it.
    pub(crate) fn is_transient(&self) -> bool {
        use ErrorCode::{Aborted, Canceled, DeadlineExceeded, ResourceExhausted, Unavailable};
        match self {
            Self::Rejected { reason, .. } => {
                matches!(reason, DiscardReason::RateLimited | DiscardReason::InflightBytes)
            }
            Self::NoProfiles | Self::PartRefused(_) => false,
            Self::Storage(error) => {
                matches!(error.code, ResourceExhausted | Unavailable | DeadlineExceeded | Aborted | Canceled)
            }
        }
    }
}

impl From<DecodeError> for PushError {
    fn from(error: DecodeError) -> Self {
        Self::Rejected { reason: error.reason().into(), message: error.to_string() }
    }
}

impl HasErrorCode for PushError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Rejected { reason, .. } => reason.code(),
            Self::NoProfiles => ErrorCode::InvalidArgument,
            Self::Storage(error) | Self::PartRefused(error) => error.code,
        }
    }
}
