//! The relabelling rules of a push: the default rules, the sender's and the tenant's own (docs/compatibility/ingest.md#relabelling).

use flamelake_config::{BuiltInRelabelRulesPosition, Limits};
use flamelake_model::{LabelText, label_name};
use flamelake_tenant_rules::relabel::{RelabelConfig, RelabelError, RelabelOutcome, RelabelRules};

use crate::labels;

const NAME_REPLACED: &str = "__name_replaced__";

/// The relabelling rules of one tenant. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct PushRules {
    /// The rules for series labels, in the order in which they run.
    series: Vec<RelabelRules>,
    has_only_defaults: bool,
    sample_types: Vec<RelabelRules>,
}

impl PushRules {
    /// Combines the rules of the sender and of the tenant with `default`, which is the result of [`default_rules`]. The sender is another
    /// tenant if a label has chosen this one.
    pub(crate) fn new(sender: &Limits, tenant: &Limits, default: &RelabelRules) -> Self {
        let mut series = chain(&sender.ingestion_relabeling_rules, &tenant.ingestion_relabeling_rules);
        let has_only_defaults = series.is_empty();
        let position = match sender.ingestion_relabeling_default_rules_position {
            BuiltInRelabelRulesPosition::First => tenant.ingestion_relabeling_default_rules_position,
            chosen => chosen,
        };
        match position {
            BuiltInRelabelRulesPosition::First => series.insert(0, default.clone()),
            BuiltInRelabelRulesPosition::Last => series.push(default.clone()),
            BuiltInRelabelRulesPosition::Disabled => {}
        }
        Self {
            series,
            has_only_defaults,
            sample_types: chain(&sender.sample_type_relabeling_rules, &tenant.sample_type_relabeling_rules),
        }
    }

    /// Relabels the labels that were sent around a profile. Returns `false` if they are enough for a rule to drop it.
    pub(crate) fn relabel_outer(&self, labels: &mut Vec<(String, String)>) -> bool {
        self.series.iter().all(|rules| rules.apply_to_incomplete(labels) == RelabelOutcome::Kept)
    }

    /// Whether the value of `label` can depend on the name of the profile, which is the label `__name__`.
    pub(crate) fn may_derive_from_profile_name(&self, label: &str) -> bool {
        label == label_name::NAME
            || self.series.iter().any(|rules| rules.may_derive(label, &[label_name::NAME, NAME_REPLACED]))
    }

    /// Relabels a series whose labels are sorted. Returns `false` if a rule drops it.
    pub(crate) fn relabel_series<T: LabelText>(&self, labels: &mut Vec<(T, T)>) -> bool {
        if self.has_only_defaults && !may_be_renamed_by_default(labels::get(labels, label_name::NAME)) {
            return true;
        }
        self.series.iter().all(|rules| rules.apply(labels) == RelabelOutcome::Kept)
    }

    /// Whether the tenant has no rules for sample types.
    pub(crate) fn keeps_all_types(&self) -> bool {
        self.sample_types.is_empty()
    }

    /// Whether the rules keep this sample type of a series.
    pub(crate) fn keeps_type(&self, labels: &[(String, String)], kind: &str, unit: &str) -> bool {
        let mut labels = labels.to_vec();
        labels.retain(|(name, _)| name != label_name::SAMPLE_TYPE && name != label_name::SAMPLE_UNIT);
        labels.push((label_name::SAMPLE_TYPE.to_owned(), kind.to_owned()));
        labels.push((label_name::SAMPLE_UNIT.to_owned(), unit.to_owned()));
        self.sample_types.iter().all(|rules| rules.apply(&mut labels) == RelabelOutcome::Kept)
    }
}

/// Lists the sender's rules before the tenant's. Both may have them from the server's defaults, so equal lists run only once.
fn chain(sender: &RelabelRules, tenant: &RelabelRules) -> Vec<RelabelRules> {
    let mut lists: Vec<_> = [sender, tenant].into_iter().filter(|rules| !rules.is_empty()).cloned().collect();
    lists.dedup();
    lists
}

/// Whether one of the [`default_rules`] can match a series with this `__name__`. Most series need not be tested by their regexes.
fn may_be_renamed_by_default(name: &str) -> bool {
    name == "wall" || name.starts_with("godeltaprof_")
}

/// The rules that every tenant has by default. `godeltaprof_X` is renamed to `X` and marked as already being a delta. A series with
/// `__name__="wall"` and `__type__="cpu"` gets the name `process_cpu`.
pub(crate) fn default_rules() -> Result<RelabelRules, RelabelError> {
    let replace = |sources: &[&str], regex: &str, target: &str, replacement: &str| RelabelConfig {
        source_labels: sources.iter().map(|name| (*name).to_owned()).collect(),
        separator: "/".to_owned(),
        regex: regex.to_owned(),
        target_label: target.to_owned(),
        replacement: replacement.to_owned(),
        ..RelabelConfig::default()
    };
    let name = label_name::NAME;
    let kind = label_name::SAMPLE_TYPE;
    let godeltaprof = "godeltaprof_(.+)";
    RelabelRules::new([
        replace(&[name], godeltaprof, label_name::CONVERT_TO_DELTAS_LABEL, "false"),
        replace(&[name], godeltaprof, NAME_REPLACED, "$0"),
        replace(&[name], godeltaprof, name, "$1"),
        replace(&[name, kind], "wall/cpu", NAME_REPLACED, "wall"),
        replace(&[name, kind], "wall/cpu", name, "process_cpu"),
    ])
}

#[cfg(test)]
mod tests {
    use flamelake_config::ConfigValueType as _;

    use super::*;

    fn labels(text: &str) -> Vec<(String, String)> {
        let pair = |pair: &str| pair.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())).unwrap();
        text.split_whitespace().map(pair).collect()
    }

    fn rules(own: &str, position: BuiltInRelabelRulesPosition) -> PushRules {
        let limits = Limits {
            ingestion_relabeling_rules: RelabelRules::from_text(own).unwrap(),
            ingestion_relabeling_default_rules_position: position,
            ..Limits::default()
        };
        PushRules::new(&limits, &limits, &default_rules().unwrap())
    }

    fn check(rules: &PushRules, before: &str, after: &str) {
        let mut changed = labels(before);
        let kept = rules.relabel_series(&mut changed);
        let text: Vec<String> = changed.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(if kept { text.join(" ") } else { "dropped".to_owned() }, after);
    }

    #[test]
    fn everybody_has_the_rules_of_old_names() {
        let all = rules("", BuiltInRelabelRulesPosition::First);
        check(
            &all,
            "__name__=godeltaprof_memory a=b",
            "__delta__=false __name__=memory __name_replaced__=godeltaprof_memory a=b",
        );
        check(&all, "__name__=wall __type__=cpu", "__name__=process_cpu __name_replaced__=wall __type__=cpu");
        check(&all, "__name__=wall __type__=wall", "__name__=wall __type__=wall");
        check(
            &rules("", BuiltInRelabelRulesPosition::Disabled),
            "__name__=godeltaprof_memory",
            "__name__=godeltaprof_memory",
        );
    }

    #[test]
    fn own_rules_run_before_or_after() {
        let own = "[{action: drop, source_labels: [__name__], regex: memory}]";
        check(&rules(own, BuiltInRelabelRulesPosition::First), "__name__=godeltaprof_memory", "dropped");
        check(
            &rules(own, BuiltInRelabelRulesPosition::Last),
            "__name__=godeltaprof_memory",
            "__delta__=false __name__=memory __name_replaced__=godeltaprof_memory",
        );
    }

    #[test]
    fn the_rules_of_the_sender_run_first_and_once() {
        let append = |text: &str| {
            let rule = format!("[{{source_labels: [a], target_label: a, replacement: '$1-{text}'}}]");
            Limits { ingestion_relabeling_rules: RelabelRules::from_text(&rule).unwrap(), ..Limits::default() }
        };
        let none = RelabelRules::default();
        check(&PushRules::new(&append("sender"), &append("team"), &none), "a=x", "a=x-sender-team");
        check(&PushRules::new(&append("all"), &append("all"), &none), "a=x", "a=x-all");
    }

    #[test]
    fn types_of_values_are_kept_or_dropped() {
        let text = "[{action: drop, source_labels: [service_name, __type__], regex: 'a;alloc_.*'}]";
        let limits =
            Limits { sample_type_relabeling_rules: RelabelRules::from_text(text).unwrap(), ..Limits::default() };
        let rules = PushRules::new(&limits, &limits, &RelabelRules::default());
        assert!(!rules.keeps_type(&labels("service_name=a"), "alloc_space", "bytes"));
        assert!(rules.keeps_type(&labels("service_name=a"), "inuse_space", "bytes"));
        assert!(rules.keeps_type(&labels("service_name=b"), "alloc_space", "bytes"));
        assert!(!rules.keeps_all_types() && PushRules::default().keeps_all_types());
    }
}
