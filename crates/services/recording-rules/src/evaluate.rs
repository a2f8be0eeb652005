//! Evaluates all recording rules of a tenant for one window, the time interval for which each rule produces one value.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::{ProfileTotalsQuery, ProfileTotalsReader, SeriesGroupAggregate};
use flamelake_model::{ErrorCode, Label, PossiblyIncompleteAnswer, StatusError, TenantId, TimeRange};
use flamelake_runtime::clock::SharedClock;
use flamelake_tenant_rules::recording_rule::RecordingRuleQuery;
use futures::{StreamExt as _, stream};

use crate::rule::Rule;
use crate::window::{RuleOutcome, Series, Window};

/// The number of a tenant's rules that are evaluated concurrently.
const RULES_AT_ONCE: usize = 4;
/// After this many attempts to evaluate one time window, a rule that keeps failing is skipped, provided that other rules succeed.
const ATTEMPTS_MAX: u32 = 5;

/// Evaluates rules by querying profiles.
#[derive(Clone)]
pub(crate) struct Evaluator {
    pub(crate) querier: Arc<dyn ProfileTotalsReader>,
    pub(crate) clock: SharedClock,
    /// The label that names the tenant; empty for no label.
    pub(crate) tenant_label: String,
    pub(crate) series_max: usize,
    /// The timeout for evaluating one rule over one `recording-rules.interval`.
    pub(crate) timeout: Duration,
}

impl fmt::Debug for Evaluator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Evaluator").field("series_max", &self.series_max).finish_non_exhaustive()
    }
}

/// Tracks failed evaluations of a tenant's recording rules. It counts the attempts to evaluate the current time window. It also lists the
/// rules that were skipped in the previous window, which get no retries if they fail again.
#[derive(Debug, Default)]
pub(crate) struct RetryState {
    attempts: u32,
    given_up: BTreeSet<String>,
}

impl Evaluator {
    /// Evaluates the rules for one window. After an error, the window has no result and must be retried.
    pub(crate) async fn evaluate_window(
        &self,
        tenant: &TenantId,
        rules: Vec<Rule>,
        span: TimeRange,
        retries: &mut RetryState,
    ) -> Result<Window, StatusError> {
        let accept_gaps = retries.attempts + 1 >= ATTEMPTS_MAX;
        let evaluated: Vec<(Rule, Result<RuleOutcome, StatusError>)> = stream::iter(rules)
            .map(|rule| async move {
                let outcome = self.rule(tenant, &rule, span, accept_gaps).await;
                (rule, outcome)
            })
            .buffered(RULES_AT_ONCE)
            .collect()
            .await;
        let works = evaluated.iter().any(|(_, outcome)| outcome.is_ok());
        retries.attempts += 1;
        let mut given_up = BTreeSet::new();
        let mut outcomes = Vec::new();
        for (rule, outcome) in evaluated {
            match outcome {
                Ok(outcome) => outcomes.push(outcome),
                Err(error) if works && (retries.attempts >= ATTEMPTS_MAX || retries.given_up.contains(&rule.id)) => {
                    tracing::warn!(%tenant, rule = rule.id, %error, "skipping a failing recording rule for this evaluation interval, so that the tenant's other rules can continue");
                    outcomes.push(failed(&rule, error.to_string()));
                    given_up.insert(rule.id);
                }
                Err(error) => return Err(error),
            }
        }
        *retries = RetryState { attempts: 0, given_up };
        let rules = fail_duplicates(outcomes);
        Ok(Window { start_ms: span.from_ms - 1, end_ms: span.end().0, rules, ended: Vec::new() })
    }

    /// Evaluates one rule for one time window. A transient failure is returned as an error, and a permanent one as a failed `RuleOutcome`.
    /// If `accept_gaps` is true, a query result is used even if some data could not be read.
    async fn rule(
        &self,
        tenant: &TenantId,
        rule: &Rule,
        span: TimeRange,
        accept_gaps: bool,
    ) -> Result<RuleOutcome, StatusError> {
        let groups = tokio::select! {
            biased;
            groups = self.groups(tenant, rule, span, accept_gaps) => groups,
            () = self.clock.sleep(self.timeout) => {
                let timeout = self.timeout;
                let why = format!("the rule timed out after {timeout:?}: add matchers, or group by fewer labels");
                Err(StatusError::new(ErrorCode::DeadlineExceeded, why))
            }
        };
        let groups = match groups {
            Ok(groups) => groups,
            Err(error) if error.code == ErrorCode::InvalidArgument => return Ok(failed(rule, error.to_string())),
            // A damaged block can stay for days, and must not hold up the later windows.
            Err(error) if error.code == ErrorCode::DataLoss && accept_gaps => {
                return Ok(failed(rule, error.to_string()));
            }
            Err(error) => return Err(error),
        };
        if groups.len() > self.series_max {
            let why = format!(
                "the rule produces {} series, but the limit is {} (recording-rules.max-series-per-rule): group by fewer labels",
                groups.len(),
                self.series_max
            );
            return Ok(failed(rule, why));
        }
        let tenant_label = (!self.tenant_label.is_empty())
            .then(|| Label { name: self.tenant_label.as_str().into(), value: tenant.as_str().into() });
        let series = groups.into_iter().map(|SeriesGroupAggregate { group, total }| Series {
            labels: rule.spec.output_labels(&group, tenant_label.as_ref()),
            value: total,
        });
        Ok(RuleOutcome { series: series.collect(), ..outcome(rule) })
    }

    async fn groups(
        &self,
        tenant: &TenantId,
        rule: &Rule,
        span: TimeRange,
        accept_gaps: bool,
    ) -> Result<Vec<SeriesGroupAggregate>, StatusError> {
        let RecordingRuleQuery { profile_type, selector, value } =
            rule.spec.parse_query().map_err(|error| StatusError::from_error_with_code(&error))?;
        let query = ProfileTotalsQuery {
            tenant: tenant.clone(),
            profile_type,
            selector,
            function: rule.spec.function.clone(),
            group_by: rule.spec.group_by.clone(),
            value,
            start_ms: span.from_ms - 1,
            end_ms: span.end().0,
        };
        let PossiblyIncompleteAnswer { value, excluded } = self.querier.window_totals(query).await?;
        if !excluded.is_empty() {
            let left_out = excluded.join("; ");
            if !accept_gaps {
                return Err(StatusError::unavailable(format!(
                    "cannot evaluate the recording rule {}, because some of the profiles that it needs cannot be read: {left_out}",
                    rule.id
                )));
            }
            // Accept the partial result. Earlier attempts have already waited for unreachable cluster members, and waiting does not help
            // with damaged data.
            tracing::warn!(%tenant, rule = rule.id, left_out, "this recording rule's values for one interval may be wrong: they omit profiles that still cannot be read after retries (see `left_out`)");
        }
        Ok(value)
    }
}

fn outcome(rule: &Rule) -> RuleOutcome {
    let Rule { id, generation, .. } = rule;
    RuleOutcome { id: id.clone(), generation: *generation, series: Vec::new(), failed: None, waiting: Vec::new() }
}

fn failed(rule: &Rule, why: String) -> RuleOutcome {
    RuleOutcome { failed: Some(why), ..outcome(rule) }
}

/// Fails any rule that writes the same series as an earlier rule, because that series would get two values.
fn fail_duplicates(mut outcomes: Vec<RuleOutcome>) -> Vec<RuleOutcome> {
    let mut seen: BTreeMap<BTreeMap<String, String>, String> = BTreeMap::new();
    for outcome in &mut outcomes {
        let first = outcome.series.iter().find_map(|series| seen.get(&series.labels).map(|id| (id.clone(), series)));
        if let Some((first, series)) = first {
            outcome.failed = Some(format!("recording rule {first} already writes the series {:?}", series.labels));
            outcome.series = Vec::new();
            continue;
        }
        seen.extend(outcome.series.iter().map(|series| (series.labels.clone(), outcome.id.clone())));
    }
    outcomes
}
