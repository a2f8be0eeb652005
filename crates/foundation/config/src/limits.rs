//! Per-tenant limits. The keys set the defaults, and the runtime configuration file overrides them for single tenants.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_tenant_rules::recording_rule::ConfiguredRecordingRules;
use flamelake_tenant_rules::relabel::RelabelRules;
use flamelake_tenant_rules::usage_group::{UsageGroupSamplingRules, UsageGroups};

use crate::{
    BlockedQueries, BuiltInRelabelRulesPosition, ByteSize, KmsKeyId, ReceiverConfig, ReceiverHosts, Secret, SseType,
    TenantPrefix,
};

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
/// The shortest retention period that is likely to be intended. A shorter one is probably a mistake, such as `6m`, which means six minutes
/// and not six months.
pub const SHORTEST_PLAUSIBLE_RETENTION_PERIOD: Duration = HOUR;
const DAY: Duration = Duration::from_secs(24 * 3600);

crate::section! {
    /// Limits: these apply to each tenant separately. Set the defaults under `limits:` by their short names
    /// (`max_profile_size_bytes`), and the values of single tenants by the same names under `overrides: {tenant: …}` of `runtime-config.file`.
    pub struct Limits in "limits" {
        /// Maximum rate of uncompressed profile data, in MiB per second. Above it, pushes fail with `resource_exhausted`. 0 = no limit,
        /// which is the default without `auth.multitenancy-enabled`.
        "distributor.ingestion-rate-limit-mb" => pub ingestion_rate_mb: f64 = 4.0,
        /// Amount of uncompressed profile data that a tenant may send at once, in MiB. A larger request is accepted only if the tenant has
        /// sent nothing for a while, and it still counts against the rate limit. Has no effect if `distributor.ingestion-rate-limit-mb` is
        /// 0.
        "distributor.ingestion-burst-size-mb" => pub ingestion_burst_size_mb: f64 = 2.0,
        /// Maximum size of a request body, uncompressed, in MiB. 0 = no limit.
        "distributor.ingestion-body-limit-mb" => pub ingestion_body_limit_mb: f64 = 256.0,
        /// Maximum number of profiles of one push that are processed at the same time. 0 = no limit.
        "distributor.push.max-concurrency" => pub push_max_concurrency: usize = 256,
        /// Label that chooses the tenant of each profile that this tenant sends, such as `namespace`. The profile goes to the tenant
        /// whose name is `distributor.tenant-prefix` followed by the label's value. Profiles without the label stay with this tenant.
        /// This tenant's relabelling rules run first, and can set the label. Empty: all profiles stay. Requires `auth.multitenancy-enabled`.
        "distributor.tenant-from-label" => pub tenant_from_label: String = String::new(),
        /// Beginning of the names of the tenants that `distributor.tenant-from-label` chooses, such as `ns-`.
        "distributor.tenant-prefix" => pub tenant_prefix: TenantPrefix = TenantPrefix::default(),
        /// Maximum number of tenants that have profiles and whose names begin with `distributor.tenant-prefix`. At the limit,
        /// `distributor.tenant-from-label` creates no further tenants, and their profiles are refused. 0 = no limit.
        "distributor.max-tenants-from-label" => pub max_tenants_from_label: usize = 1000,
        /// Maximum length of a label name in bytes. Profiles with longer names are refused.
        "validation.max-length-label-name" => pub max_label_name_length: usize = 1024,
        /// Maximum length of a label value in bytes. Profiles with longer values are refused.
        "validation.max-length-label-value" => pub max_label_value_length: usize = 2048,
        /// Maximum number of labels per series. Profiles with more labels are refused.
        "validation.max-label-names-per-series" => pub max_label_names_per_series: usize = 30,
        /// Maximum number of different values that the label `__session_id__` may have among otherwise equal series. 0 = the label is
        /// removed.
        "validation.max-sessions-per-series" => pub max_sessions_per_series: usize = 0,
        /// Maximum size of a profile in bytes, uncompressed. Larger profiles are refused. 0 = no limit. With less than 2 GiB of
        /// `memory.limit`, the default is smaller, but at least 4 MiB.
        "validation.max-profile-size-bytes" => pub max_profile_size_bytes: usize = 32 << 20,
        /// Maximum number of samples per profile. Profiles with more samples are refused. 0 = no limit. With less than 4 GiB of
        /// `memory.limit`, the default is smaller.
        "validation.max-profile-stacktrace-samples" => pub max_profile_stacktrace_samples: usize = 1_000_000,
        /// Maximum number of labels per sample. Profiles with more labels are refused. 0 = no limit.
        "validation.max-profile-stacktrace-sample-labels" => pub max_profile_stacktrace_sample_labels: usize = 100,
        /// Maximum number of frames per stack. Deeper stacks keep both ends, and the frame `[truncated]` replaces their middle. 0 = no
        /// limit.
        "validation.max-profile-stacktrace-depth" => pub max_profile_stacktrace_depth: usize = 1000,
        /// Maximum length of a function or file name in bytes. Longer names lose their beginning. 0 = no limit.
        "validation.max-profile-symbol-value-length" => pub max_profile_symbol_value_length: usize = 65_535,
        /// Maximum number of active series per tenant. A series is active if it was pushed within the last ten minutes. Profiles that would
        /// add more series are refused. Near the limit, sample labels that name threads or similar details, such as `thread.id`, are
        /// dropped to reduce the number of series. 0 = no limit.
        "ingester.max-global-series-per-tenant" => pub max_global_series_per_tenant: usize = 2_000_000,
        /// Maximum number of active services per tenant. A service is active if it was pushed within the last ten minutes. Profiles of
        /// further services are refused. 0 = no limit.
        "distributor.max-services-per-tenant" => pub max_services_per_tenant: usize = 50_000,
        /// If true, the sample labels `thread.id` and `cpu.logical_number` are always left out. OTLP profilers put them on every sample,
        /// which makes hundreds of series per process. If false, they are left out only near `ingester.max-global-series-per-tenant`.
        "distributor.drop-thread-labels" => pub drop_thread_labels: bool = false,
        /// If true, samples of Java Flight Recorder get the label `thread_name`. Numbers are removed from the name, so that all threads of
        /// a pool share one series. The label is left out when the tenant is close to `ingester.max-global-series-per-tenant`.
        "distributor.java-thread-names" => pub java_thread_names: bool = false,
        /// If true, the class of each allocated object is added as the last stack frame in the recordings that Java agents push. It is
        /// always added in files that you push or upload yourself.
        "distributor.java-allocation-classes" => pub java_allocation_classes: bool = false,
        /// Prometheus relabelling rules for the labels of each series. A series that a rule drops is counted, but is not an error for the
        /// client.
        "distributor.ingestion-relabeling-rules" => pub ingestion_relabeling_rules: RelabelRules = RelabelRules::default(),
        /// Whether the built-in relabelling rules run before or after the tenant's rules: `first`, `last` or `disabled`. For example, one
        /// built-in rule renames `godeltaprof_memory` to `memory`.
        "distributor.ingestion-relabeling-default-rules-position"
            => pub ingestion_relabeling_default_rules_position: BuiltInRelabelRulesPosition = BuiltInRelabelRulesPosition::First,
        /// Prometheus relabelling rules that decide which sample types are stored. Only `keep` and `drop` are allowed. The rules see the
        /// labels of the series, `__type__` and `__unit__`.
        "distributor.sample-type-relabeling-rules" => pub sample_type_relabeling_rules: RelabelRules = RelabelRules::default(),
        /// Groups of series for which received bytes are counted separately. Each group has a name and a label selector. `${labels.NAME}`
        /// in a name is replaced by the value of that label.
        "distributor.usage-groups" => pub distributor_usage_groups: UsageGroups = UsageGroups::default(),
        /// Share of the pushed profiles to store in full, for each group in `distributor.usage-groups`. Depending on the rule, the
        /// remaining profiles are either dropped and counted, or stored as totals without stacks.
        "distributor.sampling" => pub distributor_sampling: UsageGroupSamplingRules = UsageGroupSamplingRules::default(),
        /// If true, label names may contain any UTF-8 text. If false, `.` becomes `_`, and names with characters other than letters, digits
        /// and `_` are refused.
        "validation.disable-label-sanitization" => pub disable_label_sanitization: bool = true,
        /// Maximum age of a profile. Older profiles are refused. 0 = only `retention-period` applies. Raise it to import old profiles.
        "validation.reject-older-than" => pub reject_older_than: Duration = HOUR,
        /// How far in the future the time of a profile may be. Later profiles are refused. 0 = no limit.
        "validation.reject-newer-than" => pub reject_newer_than: Duration = MINUTE * 10,
        /// How far back queries can read. A range that starts earlier is cut, and the answer says so. 0 = as far back as
        /// `retention-period`.
        "querier.max-query-lookback" => pub max_query_lookback: Duration = Duration::ZERO,
        /// Maximum time range of a query. Longer ranges are refused. 0 = only `querier.max-query-lookback` and `retention-period` limit the
        /// range.
        "querier.max-query-length" => pub max_query_length: Duration = Duration::ZERO,
        /// Maximum size of a query, measured as the number of stored samples that the selected services have in its time range. For a query
        /// that reads only totals, profiles are counted instead. Larger queries are refused before anything is read. 0 = no limit.
        "querier.max-query-samples" => pub max_query_samples: u64 = 100_000_000_000,
        /// Maximum number of queries of a tenant that one querier runs at the same time. Further queries wait. 0 = only
        /// `querier.max-concurrent` applies.
        "querier.max-query-concurrency" => pub max_query_concurrency: usize = 0,
        /// Rules for queries that are refused, at most 100. A rule has a `pattern` that the selector contains, a `longer_than` that the
        /// time range exceeds, or both. With `regex: true`, the pattern is a regular expression. The client sees the rule's `reason`.
        "querier.blocked-queries" => pub blocked_queries: BlockedQueries = BlockedQueries::default(),
        /// Maximum number of asynchronous queries of a tenant that run at the same time, over all queriers. Further queries are refused. 0
        /// = asynchronous queries are disabled.
        "query-frontend.max-async-query-concurrency" => pub max_async_query_concurrency: usize = 5,
        /// Number of nodes of a flame graph if the request does not set it. 0 = all nodes.
        "querier.max-flamegraph-nodes-default" => pub max_flamegraph_nodes_default: i64 = 8192,
        /// Maximum number of nodes that a request for a flame graph may set. 0 = no limit.
        "querier.max-flamegraph-nodes-max" => pub max_flamegraph_nodes_max: i64 = 1_048_576,
        /// If true, `querier.max-flamegraph-nodes-default` and `querier.max-flamegraph-nodes-max` also apply to merged pprof profiles.
        "querier.max-flamegraph-nodes-on-select-merge-profile"
            => pub max_flamegraph_nodes_on_select_merge_profile: bool = false,
        /// Assumed price of one core for one hour, from which costs per year are calculated. 0 = CPU time has no price.
        "pricing.core-hour" => pub price_per_core_hour: f64 = 0.0425,
        /// Assumed price of one GiB of memory in use for one hour. 0 = memory has no price. Use 0 if `pricing.core-hour` already includes
        /// memory, because it is the price of a whole machine divided by its cores.
        "pricing.gib-hour" => pub price_per_gib_hour: f64 = 0.0,
        /// Currency of the prices, as a code such as `EUR`. It only labels the amounts, which are never converted.
        "pricing.currency" => pub price_currency: String = "USD".to_owned(),
        /// Recording rules that always exist, in addition to those that requests create. Each has `metric_name`, `matchers`, and optionally
        /// `group_by`, `external_labels` and `function`.
        "recording-rules.static" => pub recording_rules: ConfiguredRecordingRules = ConfiguredRecordingRules::default(),
        /// Maximum number of recording rules per tenant that requests may create. 0 = no limit.
        "recording-rules.max-rules-per-tenant" => pub max_recording_rules: usize = 25,
        /// If true, queriers check the tenant's profiles for incidents, restarts, regressions, leaks, outliers and known waste.
        "findings.enabled" => pub findings_enabled: bool = true,
        /// Names of the services that are not checked for findings, such as regressions and leaks. A trailing `*` is a wildcard: `test-*`
        /// matches all names that begin with `test-`.
        "findings.ignored-services" => pub findings_ignored_services: Vec<String> = Vec::new(),
        /// If true, the webhook and the metric `flamelake_findings_open` also get the tenant's incidents and restarts.
        "findings.notify-incidents" => pub findings_notify_incidents: bool = false,
        /// URL that is notified of the tenant's findings, in place of `findings.webhook-url`. A URL that ends with `/api/v2/alerts` gets
        /// Alertmanager alerts, and any other URL gets messages for Slack.
        "findings.tenant-webhook-url" => pub findings_webhook_url: Secret = Secret::default(),
        /// Chats and Alertmanagers that get the tenant's findings besides the webhook, each with a `name`, a `url` and the `kinds` that
        /// it wants.
        "findings.receivers" => pub findings_receivers: Vec<ReceiverConfig> = Vec::new(),
        /// Hosts to which the tenant may send findings with receivers of its own, such as `hooks.slack.com:443`. `*.example.org` allows
        /// all subdomains, and a host without a port allows all ports. Empty: the tenant cannot have receivers of its own.
        "findings.receiver-hosts" => pub findings_receiver_hosts: ReceiverHosts = ReceiverHosts::default(),
        /// PromQL query that returns the requests per second of a service. `$service` in it stands for the service's name. Without this
        /// query, a uniform slowdown of all code looks like more requests, and is not reported as a regression.
        "findings.requests-query" => pub findings_requests_query: String = String::new(),
        /// Labels that hold the version of a service. A new value of such a label counts as a release. For each service, the first label
        /// that its profiles have is used.
        "findings.version-labels" => pub findings_version_labels: Vec<String> = list_labels(&[WellKnownLabelKind::Version]),
        /// How long profiles are shown. Older ones are deleted after `compactor.retention-grace`, and refused if they are pushed. `m` means
        /// minutes, so write months in days. 0 = forever.
        "retention-period" => pub retention_period: Duration = DAY * 30,
        /// If true, `retention-period` also applies to uploaded files. A file is deleted once that period has passed since its upload.
        "retention-includes-uploads" => pub retention_includes_uploads: bool = false,
        /// Maximum size of a tenant's blocks and uploaded files. Above it, pushes and uploads fail with `resource_exhausted`, and nothing is deleted. 0 = no limit.
        "distributor.max-stored-bytes" => pub max_stored_bytes: ByteSize = ByteSize(0),
        /// Maximum uncompressed size of the profiles that a tenant may push per calendar month, in UTC. From 80 % on, the tenant sees a
        /// warning. At the limit, pushes fail with `resource_exhausted` until the month ends. 0 = no limit.
        "distributor.monthly-quota-bytes" => pub monthly_quota_bytes: ByteSize = ByteSize(0),
        /// How long profiles are kept in reduced form, as one summed profile per service and hour. If it is longer than `retention-period`,
        /// older profiles are replaced by such hourly sums instead of being deleted. 0 = no sums are made, and existing ones follow
        /// `retention-period`. Any other value shorter than `retention-period` is refused.
        "hourly-retention-period" => pub hourly_retention_period: Duration = Duration::ZERO,
        /// Labels that are kept, besides the service, when old profiles are summed per hour (see `hourly-retention-period`). All other
        /// labels are then lost for good.
        "hourly-labels" => pub hourly_labels: Vec<String> = list_labels(&[WellKnownLabelKind::Version, WellKnownLabelKind::Environment, WellKnownLabelKind::Container]),
        /// Server-side encryption to request from S3 for the tenant's blocks and documents: `SSE-S3` or `SSE-KMS`. Empty:
        /// `storage.s3.sse.type` applies.
        "s3-sse-type" => pub s3_sse_type: SseType = SseType::Inherited,
        /// ID, ARN or alias of the KMS key for the tenant's new blocks and documents on S3. A key implies `SSE-KMS`, whatever `s3-sse-type`
        /// is. It does not cover the write-ahead log, which all tenants share. Empty: `s3-sse-type` applies, with the default key.
        "s3-sse-kms-key-id" => pub s3_sse_kms_key_id: KmsKeyId = KmsKeyId::default(),
    }
}

fn list_labels(meanings: &[WellKnownLabelKind]) -> Vec<String> {
    WellKnownLabelKind::list_label_names(meanings).map(str::to_owned).collect()
}

impl Limits {
    /// Returns a warning if a value of `tenant_from_label` is probably a selector, a list or a template. It is not refused, because the
    /// name of a label may have any characters.
    pub fn warn_of_tenant_label(name: &str) -> Option<String> {
        let odd = name.chars().find(|c| !c.is_alphanumeric() && !"_./-".contains(*c))?;
        Some(format!(
            "tenant_from_label is {name:?}, but {odd:?} is unusual in a label name, so all profiles probably stay with the sender: write only the name of one label, such as namespace"
        ))
    }

    /// The age at which individual profiles are replaced by one summed profile per service and hour. `None` if the tenant does not use such
    /// hourly sums.
    pub fn profile_age_for_hourly_sums(&self) -> Option<Duration> {
        Some(self.retention_period).filter(|age| !age.is_zero() && *age < self.hourly_retention_period)
    }

    /// Refuses an `hourly-retention-period` that is shorter than `retention-period`. Such a value is usually a mistake, such as `13m` meant
    /// as months, and would make all hourly sums expire.
    pub(crate) fn validate_hourly_retention(&self, origin: &str) -> Result<(), crate::ConfigError> {
        if self.hourly_retention_period.is_zero() || self.hourly_retention_period >= self.retention_period {
            return Ok(());
        }
        Err(crate::ConfigError::BadValue {
            key: "hourly-retention-period".to_owned(),
            given: crate::format_duration(self.hourly_retention_period),
            origin: origin.to_owned(),
            expected: format!(
                "0, or at least the retention-period of {}: `m` means minutes, so write months in days, such as 400d",
                crate::format_duration(self.retention_period)
            ),
        })
    }

    /// How long any data is kept, whether as single profiles or as hourly sums. 0 = forever.
    pub fn longest_retention_period(&self) -> Duration {
        self.profile_age_for_hourly_sums().map_or(self.retention_period, |_| self.hourly_retention_period)
    }
}

/// Provides the limits of each tenant to the components of the server, such as the distributor and the querier.
pub trait LimitsSource: Debug + Send + Sync {
    /// The current limits of a tenant.
    fn for_tenant(&self, tenant: &TenantId) -> Arc<Limits>;
    /// The tenants that have overrides under their own name.
    fn tenants_with_overrides(&self) -> Vec<TenantId>;
    /// The limits of all tenants without overrides.
    fn default_limits(&self) -> Arc<Limits>;
    /// The limits that can apply to tenants which [`Self::tenants_with_overrides`] does not list: the defaults, and those of each pattern.
    fn limits_of_unlisted_tenants(&self) -> Vec<Arc<Limits>> {
        vec![self.default_limits()]
    }
    /// Returns the table that distinguishes tenants that had the same name at different times. Removing a tenant and creating it again
    /// under that name begins a new "life" of the name.
    fn lives(&self) -> flamelake_model::TenantLives {
        flamelake_model::TenantLives::default()
    }
    /// Whether a retention period of this tenant was set through the admin API. This matters during upgrades, because Flamelake releases
    /// without that API ignore such a retention period.
    fn has_stored_retention(&self, _tenant: &TenantId) -> bool {
        false
    }
}

/// Applies the same limits to all tenants.
impl LimitsSource for Arc<Limits> {
    fn for_tenant(&self, _: &TenantId) -> Arc<Limits> {
        Self::clone(self)
    }

    fn tenants_with_overrides(&self) -> Vec<TenantId> {
        Vec::new()
    }

    fn default_limits(&self) -> Arc<Limits> {
        Self::clone(self)
    }
}
