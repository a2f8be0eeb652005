//! The content of the runtime configuration file: limits for single tenants, and for patterns such as `~ns-*`.
//!
//! All lines that match a tenant apply to it. For each limit, the tenant's own line wins, and then the pattern with the highest precedence.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use flamelake_model::{NamePattern, TenantId, TenantSelector};

use crate::document::{Document, Node};
use crate::{ConfigError, ConfigKeySpec, ConfigSection as _, ConfiguredValues, EnvVariableSource, Limits};

pub(crate) const HOURLY_RETENTION: &str = "hourly_retention_period";

pub(crate) static NO_VALUES: LazyLock<ConfiguredValues> =
    LazyLock::new(|| ConfiguredValues::new(Limits::keys().into_iter().map(by_field).collect()));

/// Maximum number of patterns. Each request compares its tenant with all of them.
const PATTERNS_MAX: usize = 1000;

/// The lines of the file.
#[derive(Debug, Default)]
pub(crate) struct LimitsFile {
    defaults: Arc<Limits>,
    names: BTreeMap<TenantId, Line>,
    /// Sorted by precedence, the weakest first.
    patterns: Vec<(NamePattern, Line)>,
    /// The limits for each set of matching patterns, by their indexes. The file bounds the number of such sets, however many tenants push.
    combined: Mutex<HashMap<Vec<usize>, Arc<Limits>>>,
}

/// One entry below `overrides`.
#[derive(Debug)]
struct Line {
    /// The name or pattern, as it is written.
    key: String,
    /// The defaults with the values of this line.
    limits: Arc<Limits>,
    /// The short names of the limits that this line sets.
    given: Vec<&'static str>,
}

impl LimitsFile {
    /// Creates a file without lines.
    pub(crate) fn new(defaults: Arc<Limits>) -> Self {
        Self { defaults, ..Self::default() }
    }

    /// Parses the file. `origin` is its name in messages.
    pub(crate) fn parse(text: &str, origin: &str, defaults: &Arc<Limits>) -> Result<Self, ConfigError> {
        let mut file = Self::new(Arc::clone(defaults));
        for (key, node) in read_overrides(text, origin)? {
            let invalid = |source| ConfigError::Tenant { tenant: key.clone(), origin: origin.to_owned(), source };
            let selector = TenantSelector::parse(&key).map_err(invalid)?;
            let line = Line::parse(key, &node, origin, defaults)?;
            match selector {
                TenantSelector::Name(tenant) => _ = file.names.insert(tenant, line),
                TenantSelector::Pattern(pattern) => file.patterns.push((pattern, line)),
            }
        }
        if file.patterns.len() > PATTERNS_MAX {
            let why = format!("{origin} has more than {PATTERNS_MAX} patterns: use fewer and wider ones");
            return Err(ConfigError::Invalid(why));
        }
        file.patterns.sort_by_key(|(pattern, _)| pattern.precedence());
        file.validate_hourly_retentions(origin)?;
        Ok(file)
    }

    /// Compares the two retention periods only for lines that set `hourly_retention_period` themselves. It is valid for a tenant to raise
    /// only `retention_period`, even above the default `hourly_retention_period`.
    fn validate_hourly_retentions(&self, origin: &str) -> Result<(), ConfigError> {
        let lines = self.names.values().chain(self.patterns.iter().map(|(_, line)| line));
        for line in lines.filter(|line| line.given.contains(&HOURLY_RETENTION)) {
            // A pattern without its sign is a name that only the wider patterns match.
            let below = self.combine_patterns(line.key.trim_start_matches(NamePattern::SIGN));
            line.apply_to(&below).validate_hourly_retention(&format!("overrides of {} in {origin}", line.key))?;
        }
        Ok(())
    }

    /// The tenants that have a line of their own.
    pub(crate) fn list_named_tenants(&self) -> impl Iterator<Item = &TenantId> {
        self.names.keys()
    }

    /// Whether the tenant has a line of its own.
    pub(crate) fn has_line_for(&self, tenant: &TenantId) -> bool {
        self.names.contains_key(tenant)
    }

    /// Each pattern, with the limits of a tenant that only this pattern and wider ones match.
    pub(crate) fn list_patterns(&self) -> impl Iterator<Item = (NamePattern, Arc<Limits>)> {
        self.patterns.iter().map(|(pattern, _)| (pattern.clone(), self.combine_patterns(&pattern.fill("*"))))
    }

    /// Returns the defaults with the values of all lines that match the tenant.
    pub(crate) fn limits_for(&self, tenant: &TenantId) -> Arc<Limits> {
        let of_patterns = self.combine_patterns(tenant.as_str());
        match self.names.get(tenant) {
            Some(line) if Arc::ptr_eq(&of_patterns, &self.defaults) => Arc::clone(&line.limits),
            Some(line) => Arc::new(line.apply_to(&of_patterns)),
            None => of_patterns,
        }
    }

    /// Returns the name or pattern of the line that gives the tenant its value of `limit`.
    pub(crate) fn find_line(&self, tenant: &TenantId, limit: &str) -> Option<&str> {
        let matching = self.patterns.iter().rev().filter(|(pattern, _)| pattern.matches(tenant.as_str()));
        let mut lines = self.names.get(tenant).into_iter().chain(matching.map(|(_, line)| line));
        lines.find(|line| line.given.contains(&limit)).map(|line| line.key.as_str())
    }

    fn combine_patterns(&self, name: &str) -> Arc<Limits> {
        let matching: Vec<_> = (0..self.patterns.len()).filter(|at| self.patterns[*at].0.matches(name)).collect();
        match matching[..] {
            [] => return Arc::clone(&self.defaults),
            [only] => return Arc::clone(&self.patterns[only].1.limits),
            _ => {}
        }
        let apply = |below: Limits, at: &usize| self.patterns[*at].1.apply_to(&below);
        let mut combined = self.combined.lock().unwrap_or_else(PoisonError::into_inner);
        let entry = combined.entry(matching);
        Arc::clone(entry.or_insert_with_key(|all| Arc::new(all.iter().fold(Limits::clone(&self.defaults), apply))))
    }
}

impl Line {
    fn parse(key: String, node: &Node, origin: &str, defaults: &Limits) -> Result<Self, ConfigError> {
        if *node == Node::Nothing {
            let expected = "a block of limits; write `{}` for an empty one";
            return Err(wrong_shape(&format!("overrides.{key}"), origin, node, expected));
        }
        let mut values = NO_VALUES.clone();
        values.add_parsed(node, &format!("overrides of {key} in {origin}"), &EnvVariableSource::Process)?;
        let given = values.key_specs().iter().filter(|spec| values.is_explicitly_set(spec.key));
        let given = given.map(|spec| spec.field).collect();
        let limits = Arc::new(Limits::load_over(defaults.clone(), &mut values)?);
        Ok(Self { key, limits, given })
    }

    fn apply_to(&self, below: &Limits) -> Limits {
        let mut limits = below.clone();
        for field in &self.given {
            limits.copy_field(&self.limits, field);
        }
        limits
    }
}

/// Returns the entries below `overrides`.
fn read_overrides(text: &str, origin: &str) -> Result<Vec<(String, Node)>, ConfigError> {
    let Document { root, merged } = Document::parse(text, origin)?;
    let top = match &root {
        Node::Nothing => &[][..],
        Node::Map(entries) => entries,
        other => return Err(wrong_shape("the document", origin, other, "a block of keys")),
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
        let expected = "a block of tenants; write `overrides: {}` for an empty one";
        return Err(wrong_shape("overrides", origin, overrides, expected));
    }
    Ok(entries.to_vec())
}

fn wrong_shape(path: &str, origin: &str, found: &Node, expected: &'static str) -> ConfigError {
    ConfigError::Shape { path: path.to_owned(), origin: origin.to_owned(), found: found.name(), expected }
}

/// Lets a limit be set by its bare field name, such as `retention_period`. A tenant's overrides are written without the `limits.` prefix.
fn by_field(spec: ConfigKeySpec) -> ConfigKeySpec {
    ConfigKeySpec { aliases: vec![crate::normalise_key(spec.field)], ..spec }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(lines: &str) -> Result<LimitsFile, String> {
        LimitsFile::parse(&format!("overrides:\n{lines}"), "limits.yaml", &Arc::default())
            .map_err(|error| error.to_string())
    }

    /// Returns the tenant's retention in days and its rate, each with the line that sets it.
    fn describe(file: &LimitsFile, name: &str) -> String {
        let tenant = TenantId::parse(name).unwrap();
        let limits = file.limits_for(&tenant);
        let line = |limit| file.find_line(&tenant, limit).unwrap_or("default");
        let days = limits.retention_period.as_secs() / 86_400;
        format!("{days} by {}, {} by {}", line("retention_period"), limits.ingestion_rate_mb, line("ingestion_rate_mb"))
    }

    #[test]
    fn each_limit_comes_from_the_most_specific_line_in_any_order() {
        let mut lines = [
            "  ~ns-*: {retention_period: 14d, ingestion_rate_mb: 8}\n",
            "  ~ns-pr-*: {retention_period: 2d}\n",
            "  ~*-qa: {retention_period: 5d}\n",
            "  ns-pr-1: {ingestion_rate_mb: 4}\n",
        ];
        for _ in 0..2 {
            let file = parse(&lines.concat()).unwrap();
            assert_eq!(describe(&file, "ns-shop"), "14 by ~ns-*, 8 by ~ns-*");
            assert_eq!(describe(&file, "ns-pr-2"), "2 by ~ns-pr-*, 8 by ~ns-*");
            assert_eq!(describe(&file, "ns-pr-1"), "2 by ~ns-pr-*, 4 by ns-pr-1");
            assert_eq!(describe(&file, "ns-a-qa"), "14 by ~ns-*, 8 by ~ns-*");
            assert_eq!(describe(&file, "a-qa"), "5 by ~*-qa, 4 by default");
            assert_eq!(describe(&file, "other"), "30 by default, 4 by default");
            lines.reverse();
        }
    }

    #[test]
    fn a_name_with_a_star_matches_only_itself() {
        let file = parse("  '*': {retention_period: 1d}\n  audit-*: {retention_period: 2d}\n").unwrap();
        assert_eq!(describe(&file, "audit-eu"), "30 by default, 4 by default");
        assert_eq!(describe(&file, "audit-*"), "2 by audit-*, 4 by default");
    }

    #[test]
    fn the_hourly_retention_is_compared_with_the_retention_of_wider_patterns() {
        for key in ["ns-a", "~ns-a*"] {
            let with = |days| {
                parse(&format!("  ~ns-*: {{retention_period: {days}d}}\n  {key}: {{hourly_retention_period: 20d}}\n"))
            };
            assert!(with(7).is_ok());
            assert!(with(25).unwrap_err().contains("at least the retention-period of 25d"));
        }
    }

    #[test]
    fn invalid_patterns_and_prefixes_are_explained() {
        assert!(parse("  ~ns: {}\n").unwrap_err().contains("exactly one *"));
        assert!(parse("  pods: {tenant_prefix: ns/}\n").unwrap_err().contains("the beginning of a tenant's name"));
    }
}
