//! Per-tenant limits: the configured defaults, with overrides from a file that is reloaded when it changes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};

use flamelake_model::TenantId;

use crate::document::{Document, Node};
use crate::{ConfigError, Environment, KeySpec, Limits, LimitsSource, Section, Values, read_text};

/// The limits of all tenants.
#[derive(Debug)]
pub struct TenantLimits {
    defaults: Arc<Limits>,
    file: Option<PathBuf>,
    state: RwLock<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The file content that the overrides were parsed from.
    content: Option<String>,
    overrides: Arc<BTreeMap<TenantId, Arc<Limits>>>,
}

impl TenantLimits {
    /// Loads the overrides from `file`, if there is one, on top of `defaults`. An invalid file is an error, so that the server does not
    /// start with it.
    pub fn open(defaults: Limits, file: Option<PathBuf>) -> Result<Self, ConfigError> {
        let limits = Self { defaults: Arc::new(defaults), file, state: RwLock::default() };
        limits.reload()?;
        Ok(limits)
    }

    /// Reloads the file, and returns true if its content has changed. On an error, the last valid limits stay in use.
    pub fn reload(&self) -> Result<bool, ConfigError> {
        let Some(path) = &self.file else { return Ok(false) };
        let text = read_text(path).map_err(|source| ConfigError::ReadFile { path: path.clone(), source })?;
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        if state.content.as_ref() == Some(&text) {
            return Ok(false);
        }
        let parsed = parse(&text, &path.display().to_string(), &self.defaults);
        state.overrides = Arc::new(parsed?);
        state.content = Some(text);
        Ok(true)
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

    fn named(&self) -> Vec<TenantId> {
        self.overrides().keys().cloned().collect()
    }

    fn default_limits(&self) -> Arc<Limits> {
        Arc::clone(&self.defaults)
    }
}

fn parse(text: &str, origin: &str, defaults: &Limits) -> Result<BTreeMap<TenantId, Arc<Limits>>, ConfigError> {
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
    // Users define tiers under other top-level keys, to hold YAML anchors. Such a key is not a typo if a tenant uses one of its blocks.
    let is_used = |node: &Node| merged.contains(node) || entries.iter().any(|(_, limits)| limits == node);
    let holds_tiers = |node: &Node| match node {
        Node::Map(tiers) => is_used(node) || tiers.iter().any(|(_, tier)| is_used(tier)),
        _ => false,
    };
    if let Some((key, _)) = top.iter().find(|(key, node)| key != "overrides" && !holds_tiers(node)) {
        let (key, origin, nearest) = (key.clone(), origin.to_owned(), Some("overrides".to_owned()));
        return Err(ConfigError::UnknownKeys(vec![crate::UnknownKey { key, origin, nearest }]));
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
        tenants.insert(tenant, Arc::new(limits_of(limits, &format!("overrides of {name} in {origin}"), defaults)?));
    }
    Ok(tenants)
}

fn limits_of(value: &Node, origin: &str, defaults: &Limits) -> Result<Limits, ConfigError> {
    let mut values = Values::new(Limits::keys().into_iter().map(by_field).collect());
    values.add_parsed(value, origin, &Environment::Process)?;
    Limits::load_over(defaults.clone(), &mut values)
}

/// Makes the bare field name an alias, because overrides have no `limits.` prefix.
fn by_field(spec: KeySpec) -> KeySpec {
    KeySpec { aliases: vec![crate::normalise_key(spec.field)], ..spec }
}
