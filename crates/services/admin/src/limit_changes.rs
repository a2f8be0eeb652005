//! The limits that a request sets or removes, for a tenant or for a plan.

use std::collections::BTreeMap;
use std::fmt;

use flamelake_config::TenantLimits;
use flamelake_model::StatusError;
use serde_json::Value;

use crate::records::LimitTexts;

/// Validated values by the short names of their limits. `None` removes a limit.
#[derive(Debug)]
pub(crate) struct LimitChanges(BTreeMap<&'static str, Option<String>>);

impl LimitChanges {
    pub(crate) fn parse(limits: &TenantLimits, requested: &BTreeMap<String, Value>) -> Result<Self, StatusError> {
        let mut changes = BTreeMap::new();
        for (name, value) in requested {
            let text = to_text(value);
            let name = limits.validate_override_and_resolve_name(name, text.as_deref());
            changes.insert(name.map_err(StatusError::invalid_argument)?, text);
        }
        Ok(Self(changes))
    }

    pub(crate) fn sets_retention(&self) -> bool {
        TenantLimits::RETENTION_LIMIT_NAMES.iter().any(|name| self.0.get(name).is_some_and(Option::is_some))
    }

    pub(crate) fn apply_to(&self, limits: &mut LimitTexts) {
        limits.retain(|name, _| !self.0.contains_key(name.as_str()));
        limits.extend(self.0.iter().filter_map(|(name, text)| Some(((*name).to_owned(), text.clone()?))));
    }
}

/// Writes ` NAME=VALUE` for each limit, for the audit trail.
impl fmt::Display for LimitChanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(name, text)| write!(f, " {name}={}", text.as_deref().unwrap_or("(unset)")))
    }
}

fn to_text(value: &Value) -> Option<String> {
    let words = value.as_array().and_then(|list| list.iter().map(Value::as_str).collect::<Option<Vec<_>>>());
    let text = value.as_str().map(str::to_owned).or_else(|| words.map(|words| words.join(",")));
    (!value.is_null()).then(|| text.unwrap_or_else(|| value.to_string()))
}
