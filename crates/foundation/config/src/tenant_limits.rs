//! Resolves the limits of each tenant from three layers: the configured defaults, the runtime configuration file, and the values set
//! through the admin API. Later layers override earlier ones.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};

use flamelake_model::{TenantId, TenantLives, TenantSelector};

use crate::limits_file::{HOURLY_RETENTION, LimitsFile, NO_VALUES};
use crate::yaml::Entry;
use crate::{ConfigError, ConfigKeySpec, ConfigSection, ConfiguredValues, Limits, LimitsSource, read_text};

/// The limits of all tenants.
#[derive(Debug)]
pub struct TenantLimits {
    defaults: Arc<Limits>,
    file: Option<PathBuf>,
    state: RwLock<State>,
    lives: TenantLives,
    /// Whether the bucket cannot encrypt each tenant in its own way.
    lacks_s3: bool,
}

/// The value that one limit has for a tenant, and the layer that sets it.
#[derive(Debug)]
pub struct EffectiveLimit {
    /// The short name of the limit, such as `retention_period`.
    pub name: &'static str,
    /// The value, as text.
    pub value: String,
    /// The layer that sets the value: `api`, `file` or `default`.
    pub source: &'static str,
    /// If the source is `file`, the name or pattern of the line that sets the value.
    pub line: Option<String>,
}

#[derive(Debug, Default)]
struct State {
    /// The file content that the overrides were parsed from.
    content: Option<String>,
    of_file: LimitsFile,
    stored: BTreeMap<TenantId, BTreeMap<String, String>>,
    /// The effective limits of each tenant that has its own line in the file, or overrides from the admin API.
    overrides: Arc<BTreeMap<TenantId, Arc<Limits>>>,
}

impl State {
    fn combine(&mut self, tenant: &TenantId) {
        let of_file = self.of_file.limits_for(tenant);
        let overrides = Arc::make_mut(&mut self.overrides);
        match self.stored.get(tenant) {
            Some(texts) => overrides.insert(tenant.clone(), Arc::new(with_stored(&of_file, texts))),
            None if self.of_file.has_line_for(tenant) => overrides.insert(tenant.clone(), of_file),
            None => overrides.remove(tenant),
        };
    }
}

fn with_stored(below: &Limits, texts: &BTreeMap<String, String>) -> Limits {
    // Skip a stored value that this release cannot parse, for example one from a newer release, so that the other limits still apply.
    texts.iter().fold(below.clone(), |limits, (name, text)| set_limit(&limits, name, text).unwrap_or(limits))
}

/// Returns a copy of `limits` in which the limit `name` has the value `text`. Neither `${VAR}` references nor keys that end in `-file` are
/// resolved. A caller of the admin API therefore cannot use them to read the server's environment or files.
fn set_limit(limits: &Limits, name: &str, text: &str) -> Result<Limits, ConfigError> {
    let mut values =
        ConfiguredValues::new(NO_VALUES.spec_of(name).into_iter().filter(|spec| !spec.secret).cloned().collect());
    values.add(
        vec![Entry { path: name.to_owned(), text: text.to_owned(), template: None, as_number: None }],
        |_| "the request".to_owned(),
        true,
    )?;
    Limits::load_over(limits.clone(), &mut values)
}

/// The short name of a limit, such as `max_profile_size_bytes`.
pub type LimitShortName = &'static str;

impl TenantLimits {
    /// The names of the limits that decide how long profiles are kept.
    pub const RETENTION_LIMIT_NAMES: [&str; 2] = ["retention_period", "hourly_retention_period"];

    /// Loads the overrides from `overrides_file`, if there is one, on top of `defaults`. An invalid file is an error, so that the server
    /// does not start with it.
    pub fn open(defaults: Limits, overrides_file: Option<PathBuf>) -> Result<Self, ConfigError> {
        defaults.validate_hourly_retention("the configuration")?;
        let defaults = Arc::new(defaults);
        let state = RwLock::new(State { of_file: LimitsFile::new(Arc::clone(&defaults)), ..State::default() });
        let limits = Self { defaults, file: overrides_file, state, lives: TenantLives::default(), lacks_s3: false };
        limits.reload_if_changed()?;
        Ok(limits)
    }

    /// Refuses the limits that only S3 can fulfil, now and in all later changes. A key that is silently ignored would be a false promise.
    pub fn without_s3(self) -> Result<Self, ConfigError> {
        let limits = Self { lacks_s3: true, ..self };
        limits.check_encryption(&limits.defaults)?;
        limits.check_encryption_in(&limits.state.read().unwrap_or_else(PoisonError::into_inner).of_file)?;
        Ok(limits)
    }

    fn check_encryption_in(&self, file: &LimitsFile) -> Result<(), ConfigError> {
        let named = file.list_named_tenants().map(|tenant| file.limits_for(tenant));
        let mut all = named.chain(file.list_patterns().map(|(_, limits)| limits));
        all.try_for_each(|limits| self.check_encryption(&limits))
    }

    fn check_encryption(&self, limits: &Limits) -> Result<(), ConfigError> {
        let is_set = limits.s3_sse_type != crate::SseType::Inherited || !limits.s3_sse_kms_key_id.as_str().is_empty();
        if is_set && self.lacks_s3 {
            let why = "the limits s3_sse_type and s3_sse_kms_key_id require storage.backend=s3: remove them";
            return Err(ConfigError::Invalid(why.to_owned()));
        }
        Ok(())
    }

    /// Reloads the file, and returns true if its content has changed. On an error, the last valid limits stay in use.
    pub fn reload_if_changed(&self) -> Result<bool, ConfigError> {
        let Some(path) = &self.file else { return Ok(false) };
        let text = read_text(path).map_err(|source| ConfigError::ReadFile { path: path.clone(), source })?;
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        if state.content.as_ref() == Some(&text) {
            return Ok(false);
        }
        let file = LimitsFile::parse(&text, &path.display().to_string(), &self.defaults)?;
        self.check_encryption_in(&file)?;
        state.of_file = file;
        for tenant in state.overrides.keys().chain(state.of_file.list_named_tenants()).cloned().collect::<Vec<_>>() {
            state.combine(&tenant);
        }
        state.content = Some(text);
        Ok(true)
    }

    /// Checks a limit that the admin API is to set or to remove, and returns its short name. The error is a message for the user.
    pub fn validate_override_and_resolve_name(
        &self,
        limit_name: &str,
        new_value: Option<&str>,
    ) -> Result<LimitShortName, String> {
        let Some(spec) = NO_VALUES.spec_of(limit_name) else {
            let advice = NO_VALUES.advise(limit_name).map(|advice| format!("; {advice}")).unwrap_or_default();
            return Err(format!("{limit_name:?} is not a limit that can be set for a tenant{advice}"));
        };
        if spec.secret {
            return Err(format!(
                "the setting {} is a secret, so it cannot be changed through the admin API. Set it for the tenant in the file that runtime-config.file names",
                spec.field
            ));
        }
        let limits = new_value
            .map(|new_value| set_limit(&Limits::default(), limit_name, new_value))
            .transpose()
            .map_err(|error| error.to_string())?;
        limits.iter().try_for_each(|limits| self.check_encryption(limits)).map_err(|error| error.to_string())?;
        let mut periods = limits.iter().flat_map(|it| [it.retention_period, it.hourly_retention_period]);
        if periods.any(|period| !period.is_zero() && period < crate::SHORTEST_PLAUSIBLE_RETENTION_PERIOD) {
            return Err(format!(
                "the retention period {} would be less than an hour: `m` means minutes, so write months in days, such as 180d",
                spec.field
            ));
        }
        Ok(spec.field)
    }

    /// Checks that a tenant's limits from the admin API are consistent with each other, before they are stored. For example,
    /// `hourly_retention_period` must not be shorter than `retention_period`. The error is a message for the user.
    pub fn validate_retention_overrides(
        &self,
        tenant: &TenantId,
        values_by_limit_name: &BTreeMap<String, String>,
    ) -> Result<(), String> {
        if !values_by_limit_name.contains_key(HOURLY_RETENTION) {
            return Ok(());
        }
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        with_stored(&state.of_file.limits_for(tenant), values_by_limit_name)
            .validate_hourly_retention("the request")
            .map_err(|error| error.to_string())
    }

    /// Replaces the limits that were set for a tenant through the admin API. `values_by_limit_name` maps the names of limits to their
    /// values.
    pub fn set_overrides_from_admin_api(&self, tenant: &str, values_by_limit_name: &BTreeMap<String, String>) {
        let Ok(tenant) = TenantId::parse(tenant) else { return };
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        let before = if values_by_limit_name.is_empty() {
            state.stored.remove(&tenant)
        } else {
            state.stored.insert(tenant.clone(), values_by_limit_name.clone())
        };
        if before.unwrap_or_default() != *values_by_limit_name {
            state.combine(&tenant);
        }
    }

    /// Lists the name, the value and the source of each limit of a tenant: `api`, `file` or `default`.
    pub fn effective_limits(&self, tenant: &TenantId) -> Vec<EffectiveLimit> {
        let texts = self.for_tenant(tenant).texts();
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        let describe = |(spec, value): (&ConfigKeySpec, String)| {
            let name = spec.field;
            let (source, line) = match state.of_file.find_line(tenant, name) {
                _ if state.stored.get(tenant).is_some_and(|stored| stored.contains_key(name)) => ("api", None),
                Some(line) => ("file", Some(line.to_owned())),
                None => ("default", None),
            };
            EffectiveLimit { name, value, source, line }
        };
        NO_VALUES.key_specs().iter().zip(texts).map(describe).collect()
    }

    /// The limits of a tenant without overrides.
    pub fn defaults(&self) -> &Limits {
        &self.defaults
    }

    /// Lists each tenant that has overrides and each pattern of the file, with their limits.
    pub fn list_overrides_and_patterns(&self) -> Vec<(String, Arc<Limits>)> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        let named = state.overrides.iter().map(|(tenant, limits)| (tenant.to_string(), Arc::clone(limits)));
        named.chain(state.of_file.list_patterns().map(|(pattern, limits)| (pattern.to_string(), limits))).collect()
    }

    /// Returns a warning for each setting that probably does not do what its author has meant.
    pub fn list_warnings(&self) -> Vec<String> {
        let lines = self.list_overrides_and_patterns();
        let all = lines.iter().map(|(_, limits)| limits).chain([&self.defaults]);
        let labels: BTreeSet<_> = all.map(|limits| limits.tenant_from_label.as_str()).collect();
        let mut warnings = self.warn_of_tenant_names();
        warnings.extend(labels.into_iter().filter_map(Limits::warn_of_tenant_label));
        warnings
    }

    /// Returns a warning for each line of the file that probably applies to other tenants than its author has meant.
    fn warn_of_tenant_names(&self) -> Vec<String> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        let of_names = state.of_file.list_named_tenants().filter_map(TenantSelector::warn_of_star);
        let of_patterns = state.of_file.list_patterns().filter_map(|(pattern, _)| pattern.warn_of_regex());
        of_names.chain(of_patterns).map(|warning| format!("runtime-config.file: {warning}")).collect()
    }

    /// The limits of each tenant that has overrides under its own name.
    pub fn overrides(&self) -> Arc<BTreeMap<TenantId, Arc<Limits>>> {
        Arc::clone(&self.state.read().unwrap_or_else(PoisonError::into_inner).overrides)
    }
}

impl LimitsSource for TenantLimits {
    fn for_tenant(&self, tenant: &TenantId) -> Arc<Limits> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.overrides.get(tenant).map_or_else(|| state.of_file.limits_for(tenant), Arc::clone)
    }

    fn tenants_with_overrides(&self) -> Vec<TenantId> {
        self.overrides().keys().cloned().collect()
    }

    fn default_limits(&self) -> Arc<Limits> {
        Arc::clone(&self.defaults)
    }

    fn limits_of_unlisted_tenants(&self) -> Vec<Arc<Limits>> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state.of_file.list_patterns().map(|(_, limits)| limits).chain([self.default_limits()]).collect()
    }

    fn lives(&self) -> TenantLives {
        self.lives.clone()
    }

    fn has_stored_retention(&self, tenant: &TenantId) -> bool {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        state
            .stored
            .get(tenant)
            .is_some_and(|texts| Self::RETENTION_LIMIT_NAMES.iter().any(|name| texts.contains_key(*name)))
    }
}
