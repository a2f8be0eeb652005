//! Recording rules compute metrics from profiles and write them to a Prometheus (`settings.v1.RecordingRulesService`;
//! `docs/formats/documents.md#recording-rules`).
//!
//! Each rule yields exactly one value per window, even if processes crash, are suspended or run concurrently. This crate does not depend on
//! the querier: it reads profiles through [`ProfileTotalsReader`].

mod config;
mod rule;
mod store;
mod ruler;
mod window;
mod evaluate;
mod remote_write;
mod metrics;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::ProfileTotalsReader;
use flamelake_api::settings::v1;
use flamelake_config::LimitsSource;
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_object_storage::Bucket;
use flamelake_rpc::{MethodIdempotence, RpcRouter};
use flamelake_runtime::clock::SharedClock;
use flamelake_tenant_rules::recording_rule::{is_static_rule_id, is_valid_prometheus_label_name};
use futures::future::BoxFuture;
use prometheus::Registry;
use tokio_util::sync::CancellationToken;
use ulid::Ulid;

pub use self::config::RecordingRulesConfig;
use self::metrics::Metrics;
use self::remote_write::{Receiver, RemoteWrite};
use self::rule::Rule;
use self::ruler::Ruler;
use self::store::RuleStore;

const WHAT: &str = "recording rules";
const INTERVAL_MIN: Duration = Duration::from_secs(1);
const INTERVAL_MAX: Duration = Duration::from_secs(24 * 3600);

/// Decides whether this process is responsible for evaluating a tenant's recording rules. If two processes both evaluate them, work is
/// duplicated but the values stay correct.
pub trait RecordingRuleOwnership: fmt::Debug + Send + Sync {
    /// Whether this process should evaluate the tenant's rules now. It is called before each time window is evaluated.
    fn owns(&self, tenant: &TenantId) -> bool;
}

/// The [`RecordingRuleOwnership`] for a server that is not part of a cluster. Such a server evaluates the recording rules of all tenants.
#[derive(Clone, Copy, Debug, Default)]
pub struct StandaloneRuleOwnership;

impl RecordingRuleOwnership for StandaloneRuleOwnership {
    fn owns(&self, _: &TenantId) -> bool {
        true
    }
}

/// The dependencies of [`RecordingRules`].
#[derive(Clone)]
pub struct RecordingRulesDeps {
    /// Answers the queries of rules.
    pub querier: Arc<dyn ProfileTotalsReader>,
    /// The bucket that stores the recording rules and their results.
    pub bucket: Bucket,
    /// Provides each tenant's maximum number of recording rules, and the rules that the configuration defines for that tenant.
    pub limits: Arc<dyn LimitsSource>,
    /// Decides which tenants this process evaluates.
    pub ownership: Arc<dyn RecordingRuleOwnership>,
    /// The source of time and of random ids.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
}

impl fmt::Debug for RecordingRulesDeps {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecordingRulesDeps").finish_non_exhaustive()
    }
}

/// Why the configuration of recording rules is invalid.
#[derive(Debug, thiserror::Error)]
pub enum RulesConfigError {
    /// The URL is missing or is not an HTTP URL.
    #[error("recording-rules.remote-write-url is {url:?}: set it to a URL such as http://prometheus:9090/api/v1/write")]
    Url {
        /// The configured URL, without any password.
        url: String,
    },
    /// A header name or value is invalid.
    #[error(
        "the setting {key} cannot be used in an HTTP header: remove line breaks and other control characters. \
         If it lists headers, write each as `Name: value`. A header name must not contain spaces"
    )]
    Header {
        /// The configuration key that sets the header.
        key: &'static str,
    },
    /// Both a user name and a bearer token are set.
    #[error(
        "recording-rules.remote-write-username and recording-rules.remote-write-bearer-token cannot both be set: remove one"
    )]
    ConflictingCredentials,
    /// The interval is out of range or not a whole number of seconds.
    #[error("recording-rules.interval must be from 1s to 1d, in whole seconds")]
    Interval,
    /// The tenant label is not a valid label name.
    #[error("recording-rules.tenant-label {label:?} is not a valid label name")]
    TenantLabel {
        /// The configured label.
        label: String,
    },
    /// The HTTP client could not be created.
    #[error("cannot create the HTTP client for recording-rules.remote-write-url")]
    Client(#[source] reqwest::Error),
}

/// The recording rules API and the background evaluation. Cheap to clone.
#[derive(Clone, Debug)]
pub struct RecordingRules {
    store: RuleStore,
    limits: Arc<dyn LimitsSource>,
    clock: SharedClock,
    ruler: Arc<Ruler>,
}

impl RecordingRules {
    /// Creates the service. Rules are not evaluated until you call [`run`](Self::run).
    pub fn new(config: RecordingRulesConfig, deps: RecordingRulesDeps) -> Result<Self, RulesConfigError> {
        let receiver = Arc::new(RemoteWrite::new(&config)?);
        Self::with_receiver(config, deps, receiver)
    }

    /// Validates the configuration as [`new`](Self::new) would, without sending a request.
    pub fn validate_config(config: &RecordingRulesConfig) -> Result<(), RulesConfigError> {
        RemoteWrite::new(config)?;
        check_series(config)
    }

    fn with_receiver(
        config: RecordingRulesConfig,
        deps: RecordingRulesDeps,
        receiver: Arc<dyn Receiver>,
    ) -> Result<Self, RulesConfigError> {
        check_series(&config)?;
        let metrics = Metrics::register(&deps.registry);
        let store = RuleStore::new(deps.bucket.clone(), SharedClock::clone(&deps.clock));
        let limits = Arc::clone(&deps.limits);
        let clock = SharedClock::clone(&deps.clock);
        let ruler = Arc::new(Ruler::new(config, deps, store.clone(), receiver, metrics));
        Ok(Self { store, limits, clock, ruler })
    }

    /// Evaluates the rules of the tenants that this process is responsible for, until `stop` is cancelled. The process that takes over a
    /// tenant completes any unfinished time window.
    pub fn run(self, stop: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            stop.run_until_cancelled(self.ruler.run()).await;
        })
    }

    /// Returns the RPC methods to serve on the public port.
    pub fn rpc_routes(&self) -> RpcRouter {
        const GET: &str = "/settings.v1.RecordingRulesService/GetRecordingRule";
        const LIST: &str = "/settings.v1.RecordingRulesService/ListRecordingRules";
        const UPSERT: &str = "/settings.v1.RecordingRulesService/UpsertRecordingRule";
        const DELETE: &str = "/settings.v1.RecordingRulesService/DeleteRecordingRule";
        let get = self.clone();
        let list = self.clone();
        let upsert = self.clone();
        let delete = self.clone();
        RpcRouter::new()
            .with_unary_method(GET, MethodIdempotence::Yes, move |context, request: v1::GetRecordingRuleRequest| {
                let rules = get.clone();
                async move { rules.get(context.tenants.require_single_tenant(WHAT)?, &request.id).await }
            })
            .with_unary_method(LIST, MethodIdempotence::Yes, move |context, _: v1::ListRecordingRulesRequest| {
                let rules = list.clone();
                async move {
                    match context.tenants.find_owner_of_list(WHAT)? {
                        Some(tenant) => rules.list(tenant).await,
                        None => Ok(v1::ListRecordingRulesResponse::default()),
                    }
                }
            })
            .with_unary_method(UPSERT, MethodIdempotence::No, move |context, request| {
                let rules = upsert.clone();
                async move { rules.upsert(context.tenants.require_single_tenant(WHAT)?, request).await }
            })
            .with_unary_method(
                DELETE,
                MethodIdempotence::No,
                move |context, request: v1::DeleteRecordingRuleRequest| {
                    let rules = delete.clone();
                    async move { rules.delete(context.tenants.require_single_tenant(WHAT)?, &request.id).await }
                },
            )
    }

    /// All rules of a tenant: those created through the API and those from the configuration.
    async fn all(&self, tenant: &TenantId) -> Result<store::RulesById, StatusError> {
        let mut rules = self.store.load(tenant).await?;
        let provisioned = &self.limits.for_tenant(tenant).recording_rules;
        rules.extend(provisioned.iter().map(|(id, spec)| (id.to_owned(), Rule::provisioned(id, spec, 0))));
        Ok(rules)
    }

    async fn get(&self, tenant: &TenantId, id: &str) -> Result<v1::GetRecordingRuleResponse, StatusError> {
        let rules = self.all(tenant).await?;
        let rule = rules.get(id).ok_or_else(|| missing(id))?;
        Ok(v1::GetRecordingRuleResponse { rule: Some(rule.to_message()) })
    }

    async fn list(&self, tenant: &TenantId) -> Result<v1::ListRecordingRulesResponse, StatusError> {
        let rules = self.all(tenant).await?;
        Ok(v1::ListRecordingRulesResponse { rules: rules.values().map(Rule::to_message).collect() })
    }

    async fn upsert(
        &self,
        tenant: &TenantId,
        request: v1::UpsertRecordingRuleRequest,
    ) -> Result<v1::UpsertRecordingRuleResponse, StatusError> {
        let rule = Rule::parse(request)?;
        let kept =
            if rule.id.is_empty() { self.create(tenant, rule).await? } else { self.replace(tenant, rule).await? };
        Ok(v1::UpsertRecordingRuleResponse { rule: Some(kept.to_message()) })
    }

    async fn create(&self, tenant: &TenantId, rule: Rule) -> Result<Rule, StatusError> {
        let created_at_ms = self.clock.unix_nanos() / 1_000_000;
        let id = Ulid::from_parts(u64::try_from(created_at_ms).unwrap_or_default(), self.clock.random()).to_string();
        let rule = Rule { id: id.clone(), generation: 1, created_at_ms, ..rule };
        let rules_max = self.limits.for_tenant(tenant).max_recording_rules;
        self.store
            .change(tenant, |rules| {
                if rules_max > 0 && rules.len() >= rules_max {
                    return Err(StatusError::resource_exhausted(format!(
                        "a tenant may have at most {rules_max} recording rules (recording-rules.max-rules-per-tenant): delete one first"
                    )));
                }
                rules.insert(id.clone(), rule.clone());
                Ok(())
            })
            .await?;
        Ok(rule)
    }

    async fn replace(&self, tenant: &TenantId, rule: Rule) -> Result<Rule, StatusError> {
        refuse_provisioned(&rule.id)?;
        let replaced =
            |kept: &Rule| Rule { generation: kept.generation + 1, created_at_ms: kept.created_at_ms, ..rule.clone() };
        self.store
            .change(tenant, |rules| {
                let kept = rules.get_mut(&rule.id).ok_or_else(|| missing(&rule.id))?;
                if kept.generation != rule.generation {
                    let why = format!(
                        "recording rule {:?} is at generation {}, but the update is for generation {}: fetch the rule again and retry",
                        rule.id, kept.generation, rule.generation
                    );
                    return Err(StatusError::new(ErrorCode::AlreadyExists, why));
                }
                *kept = replaced(kept);
                Ok(())
            })
            .await?;
        Ok(Rule { generation: rule.generation + 1, ..rule })
    }

    async fn delete(&self, tenant: &TenantId, id: &str) -> Result<v1::DeleteRecordingRuleResponse, StatusError> {
        refuse_provisioned(id)?;
        let removed = |rules: &mut store::RulesById| rules.remove(id).map(drop).ok_or_else(|| missing(id));
        self.store.change(tenant, removed).await?;
        Ok(v1::DeleteRecordingRuleResponse {})
    }
}

fn refuse_provisioned(id: &str) -> Result<(), StatusError> {
    if is_static_rule_id(id) {
        let why =
            "this rule comes from the configuration (recording-rules.static of the tenant's limits): change it there";
        return Err(StatusError::new(ErrorCode::FailedPrecondition, why));
    }
    Ok(())
}

fn missing(id: &str) -> StatusError {
    let id: String = id.chars().take(100).collect();
    StatusError::new(ErrorCode::NotFound, format!("there is no recording rule {id:?}"))
}

fn check_series(config: &RecordingRulesConfig) -> Result<(), RulesConfigError> {
    if config.interval < INTERVAL_MIN || config.interval > INTERVAL_MAX || config.interval.subsec_nanos() != 0 {
        return Err(RulesConfigError::Interval);
    }
    if !config.tenant_label.is_empty() && !is_valid_prometheus_label_name(&config.tenant_label) {
        return Err(RulesConfigError::TenantLabel { label: config.tenant_label.clone() });
    }
    Ok(())
}
