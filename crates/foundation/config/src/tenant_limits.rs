//! Resolves the limits of each tenant from three layers: the configured defaults, the runtime configuration file, and the values set
//! through the admin API. Later layers override earlier ones.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock, PoisonError, RwLock};

use flamelake_model::{TenantId, TenantLives};

use crate::document::{Document, Node};
use crate::yaml::Entry;
use crate::{
    ConfigError, ConfigKeySpec, ConfigSection, ConfiguredValues, EnvVariableSource, Limits, LimitsSource, read_text,
};

/// The limits of all tenants.
#[derive(Debug)]
pub struct TenantLimits {
    defaults: Arc<Limits>,
    file: Option<PathBuf>,
    state: RwLock<State>,
    lives: TenantLives,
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
}

#[derive(Debug, Default)]
struct State {
    /// The file content that the overrides were parsed from.
    content: Option<String>,
    of_file: BTreeMap<TenantId, FileLimits>,
    stored: BTreeMap<TenantId, BTreeMap<String, String>>,
    /// The effective limits of each tenant that has overrides in the file or from the admin API.
    overrides: Arc<BTreeMap<TenantId, Arc<Limits>>>,
}

/// A tenant's limits after applying the runtime configuration file. The list names the limits that the file sets for this tenant.
type FileLimits = (Arc<Limits>, Vec<&'static str>);

const HOURLY_RETENTION: &str = "hourly_retention_period";

static NO_VALUES: LazyLock<ConfiguredValues> =
    LazyLock::new(|| ConfiguredValues::new(Limits::keys().into_iter().map(by_field).collect()));

impl State {
    fn combine(&mut self, tenant: &TenantId, defaults: &Limits) {
        let of_file = self.of_file.get(tenant).map(|(limits, _)| Arc::clone(limits));
        let stored =
            self.stored.get(tenant).map(|texts| Arc::new(with_stored(of_file.as_deref().unwrap_or(defaults), texts)));
        let overrides = Arc::make_mut(&mut self.overrides);
        overrides.remove(tenant);
        overrides.extend(stored.or(of_file).map(|limits| (tenant.clone(), limits)));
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
        let limits = Self {
            defaults: Arc::new(defaults),
            file: overrides_file,
            state: RwLock::default(),
            lives: TenantLives::default(),
        };
        limits.reload_if_changed()?;
        Ok(limits)
    }

    /// Reloads the file, and returns true if its content has changed. On an error, the last valid limits stay in use.
    pub fn reload_if_changed(&self) -> Result<bool, ConfigError> {
        let Some(path) = &self.file else { return Ok(false) };
        let text = read_text(path).map_err(|source| ConfigError::ReadFile { path: path.clone(), source })?;
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        if state.content.as_ref() == Some(&text) {
            return Ok(false);
        }
        let parsed = parse(&text, &path.display().to_string(), &self.defaults);
        let before = std::mem::replace(&mut state.of_file, parsed?);
        for tenant in Vec::from_iter(before.into_keys().chain(state.of_file.keys().cloned())) {
            state.combine(&tenant, &self.defaults);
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
        let below = state.of_file.get(tenant).map_or(&self.defaults, |(limits, _)| limits);
        with_stored(below, values_by_limit_name)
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
            state.combine(&tenant, &self.defaults);
        }
    }

    /// Lists the name, the value and the source of each limit of a tenant: `api`, `file` or `default`.
    pub fn effective_limits(&self, tenant: &TenantId) -> Vec<EffectiveLimit> {
        let texts = self.for_tenant(tenant).texts();
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        let source = |name: &'static str| match (state.stored.get(tenant), state.of_file.get(tenant)) {
            (Some(stored), _) if stored.contains_key(name) => "api",
            (_, Some((_, given))) if given.contains(&name) => "file",
            _ => "default",
        };
        let limits = NO_VALUES.key_specs().iter().zip(texts);
        limits.map(|(spec, value)| EffectiveLimit { name: spec.field, value, source: source(spec.field) }).collect()
    }

    /// The limits of a tenant without overrides.
    pub fn defaults(&self) -> &Limits {
        &self.defaults
    }

    /// The limits of each tenant that has overrides.
    pub fn overrides(&self) -> Arc<BTreeMap<TenantId, Arc<Limits>>> {
        Arc::clone(&self.state.read().unwrap_or_else(PoisonError::into_inner).overrides)
    }
}

impl LimitsSource for TenantLimits {
    fn for_tenant(&self, tenant: &TenantId) -> Arc<Limits> {
        self.overrides().get(tenant).map_or_else(|| Arc::clone(&self.defaults), Arc::clone)
    }

    fn tenants_with_overrides(&self) -> Vec<TenantId> {
        self.overrides().keys().cloned().collect()
    }

    fn default_limits(&self) -> Arc<Limits> {
        Arc::clone(&self.defaults)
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

fn parse(text: &str, origin: &str, defaults: &Limits) -> Result<BTreeMap<TenantId, FileLimits>, ConfigError> {
    let shape = |path: &str, found: &Node, expected| ConfigError::Shape {
        path: path.to_owned(),
        origin: origin.to_owned(),
        found: found.name(),
        expected,
    };
    let Document { root, merged } = Document::parse(text, origin)?;
    let top = match &root {
        Node::Nothing => &[][..],
        Node::Map(entries) => entries,
        other => return Err(shape("the document", other, "a block of keys")),
    };
    let overrides = top.iter().find(|(key, _)| key == "overrides").map_or(&Node::Nothing, |(_, node)| node);
    let entries = if let Node::Map(entries) = overrides { &entries[..] } else { &[] };
    // A top-level key other than `overrides` is normally reported as a typo. But users also define shared sets of limits ("tiers") under
    // such keys, as YAML anchors. So accept the key if some tenant uses a set from it.
    let is_used = |node: &Node| merged.contains(node) || entries.iter().any(|(_, limits)| limits == node);
    let holds_tiers = |node: &Node| match node {
        Node::Map(tiers) => is_used(node) || tiers.iter().any(|(_, tier)| is_used(tier)),
        _ => false,
    };
    if let Some((key, _)) = top.iter().find(|(key, node)| key != "overrides" && !holds_tiers(node)) {
        let key = key.clone();
        let origin = origin.to_owned();
        let advice = Some(crate::KeyAdvice::Typo("overrides".to_owned()));
        return Err(ConfigError::UnknownKeys(vec![crate::UnknownKey { key, origin, advice }]));
    }
    // An empty or truncated file must not silently reset every tenant's retention.
    if !matches!(overrides, Node::Map(_)) {
        return Err(shape("overrides", overrides, "a block of tenants; write `overrides: {}` for an empty one"));
    }
    let mut tenants = BTreeMap::new();
    for (name, limits) in entries {
        let tenant = TenantId::parse(name).map_err(|source| ConfigError::Tenant {
            tenant: name.clone(),
            origin: origin.to_owned(),
            source,
        })?;
        if *limits == Node::Nothing {
            return Err(shape(&format!("overrides.{name}"), limits, "a block of limits; write `{}` for an empty one"));
        }
        tenants.insert(tenant, limits_of(limits, &format!("overrides of {name} in {origin}"), defaults)?);
    }
    Ok(tenants)
}

fn limits_of(value: &Node, origin: &str, defaults: &Limits) -> Result<FileLimits, ConfigError> {
    let mut values = NO_VALUES.clone();
    values.add_parsed(value, origin, &EnvVariableSource::Process)?;
    let given: Vec<_> =
        values.key_specs().iter().filter(|spec| values.is_explicitly_set(spec.key)).map(|spec| spec.field).collect();
    let limits = Limits::load_over(defaults.clone(), &mut values)?;
    // Compare the two retention periods only if this tenant sets `hourly_retention_period` itself. It is valid for a tenant to raise only
    // `retention_period`, even above the default `hourly_retention_period`.
    if given.contains(&HOURLY_RETENTION) {
        limits.validate_hourly_retention(origin)?;
    }
    Ok((Arc::new(limits), given))
}

/// Lets a limit be set by its bare field name, such as `retention_period`. A tenant's overrides are written without the `limits.` prefix.
fn by_field(spec: ConfigKeySpec) -> ConfigKeySpec {
    ConfigKeySpec { aliases: vec![crate::normalise_key(spec.field)], ..spec }
}
