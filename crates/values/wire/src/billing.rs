//! The admin API's types for plans, quotas and closed months.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A named set of limits, which applies to all tenants that have the plan.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Plan {
    pub name: String,
    /// The values that the plan sets, by the names of the limits.
    pub limits: BTreeMap<String, String>,
    /// The number of tenants that have the plan.
    pub tenants: usize,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct PlanList {
    pub plans: Vec<Plan>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PlanPatch {
    /// The limits to change, keyed by their names in the configuration section `overrides`. `null` removes a limit.
    pub limits: BTreeMap<String, Value>,
}

/// How much of its `monthly_quota_bytes` a tenant has used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Quota {
    pub used_bytes: u64,
    pub limit_bytes: u64,
    pub state: QuotaState,
    /// The end of the month, in Unix milliseconds.
    pub resets_at_ms: i64,
}

/// `warning` from 80 % of the quota on, and `exhausted` while pushes are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum QuotaState {
    Ok,
    Warning,
    Exhausted,
}

impl Quota {
    /// Returns `None` if `limit_bytes` is 0, which means that the tenant has no quota.
    pub fn new(used_bytes: u64, limit_bytes: u64, resets_at_ms: i64) -> Option<Self> {
        let warning_bytes = limit_bytes - limit_bytes / 5;
        let state = if used_bytes >= limit_bytes {
            QuotaState::Exhausted
        } else if used_bytes >= warning_bytes {
            QuotaState::Warning
        } else {
            QuotaState::Ok
        };
        (limit_bytes > 0).then_some(Self { used_bytes, limit_bytes, state, resets_at_ms })
    }
}

/// The progress of closing a month.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct MonthClosing {
    pub month: String,
    /// When the month was closed, in Unix milliseconds. If it is absent, repeat the request.
    pub closed_at_ms: Option<i64>,
    /// The number of tenants that still have to be counted.
    pub tenants_left: usize,
}
