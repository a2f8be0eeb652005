//! Rules that change the labels of a series or drop it (docs/compatibility/ingest.md#relabelling). They follow `relabel_config` in the
//! Prometheus documentation.

use std::borrow::Cow;
use std::sync::Arc;

use flamelake_model::LabelText;
use flamelake_model::selector::compile_anchored;
use md5::{Digest as _, Md5};
use regex_automata::meta::Regex;
use regex_automata::util::interpolate;

/// A rule as configured. Omitted fields have the same defaults as in Prometheus.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RelabelConfig {
    /// The labels that the relabel rule reads. Their values are joined with `separator` into one text. A missing label counts as empty.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub source_labels: Vec<String>,
    /// The text that is put between the values of `source_labels` when they are joined.
    pub separator: String,
    /// An RE2 expression that must match the whole of the joined values of `source_labels`. The actions `labelmap`, `labeldrop` and
    /// `labelkeep` match it against label names instead.
    pub regex: String,
    /// The action `hashmod` divides the hash of the label values by this number, and writes the remainder.
    #[serde(skip_serializing_if = "is_zero")]
    pub modulus: u64,
    /// The label to write. For `replace`, it may refer to capture groups (`$1`).
    #[serde(skip_serializing_if = "String::is_empty")]
    pub target_label: String,
    /// The value to write. It may refer to capture groups.
    pub replacement: String,
    /// What the rule does.
    pub action: RelabelAction,
}

impl Default for RelabelConfig {
    fn default() -> Self {
        Self {
            source_labels: Vec::new(),
            separator: ";".to_owned(),
            regex: "(.*)".to_owned(),
            modulus: 0,
            target_label: String::new(),
            replacement: "$1".to_owned(),
            action: RelabelAction::Replace,
        }
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the shape that serde calls")]
fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// What a rule does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RelabelAction {
    /// Sets `target_label` to `replacement` if `regex` matches the joined values of `source_labels`. An empty result removes the label.
    Replace,
    /// Sets `target_label` to the joined values of `source_labels`, in lower case.
    Lowercase,
    /// Sets `target_label` to the joined values of `source_labels`, in upper case.
    Uppercase,
    /// Keeps a series only if `regex` matches the joined values of `source_labels`.
    Keep,
    /// Drops a series if `regex` matches the joined values of `source_labels`.
    Drop,
    /// Keeps a series only if the value of `target_label` equals the joined values of `source_labels`.
    KeepEqual,
    /// Drops a series if the value of `target_label` equals the joined values of `source_labels`.
    DropEqual,
    /// Hashes the joined values of `source_labels`, and sets `target_label` to the hash modulo `modulus`.
    HashMod,
    /// Copies each label whose name matches `regex` to a new name, given by `replacement`.
    LabelMap,
    /// Removes the labels whose name matches `regex`.
    LabelDrop,
    /// Removes the labels whose name does not match `regex`.
    LabelKeep,
}

/// Why a rule is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("rule {number}: {reason}")]
pub struct RelabelError {
    /// The position of the rule, counted from 1.
    pub number: usize,
    /// A description of what is wrong with the rule.
    pub reason: String,
}

/// Whether a series remains after relabelling.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelabelOutcome {
    /// The series is kept. Its labels may have changed.
    Kept,
    /// A rule dropped the series.
    Dropped,
}

/// An ordered list of compiled rules. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct RelabelRules(Arc<[Rule]>);

impl PartialEq for RelabelRules {
    fn eq(&self, other: &Self) -> bool {
        self.configs().eq(other.configs())
    }
}

#[derive(Debug)]
struct Rule {
    config: RelabelConfig,
    regex: Regex,
}

impl RelabelRules {
    /// Compiles the rules.
    ///
    /// # Errors
    /// If a regex is invalid, or a rule lacks a field that its action requires.
    pub fn new(configs: impl IntoIterator<Item = RelabelConfig>) -> Result<Self, RelabelError> {
        let rule = |(at, config): (usize, RelabelConfig)| {
            let number = at + 1;
            check(&config).map_err(|reason| RelabelError { number, reason: reason.to_owned() })?;
            let regex = compile_anchored(&config.regex).map_err(|reason| RelabelError { number, reason })?;
            Ok(Rule { config, regex })
        };
        Ok(Self(configs.into_iter().enumerate().map(rule).collect::<Result<_, _>>()?))
    }

    /// The rules as configured.
    pub fn configs(&self) -> impl Iterator<Item = &RelabelConfig> {
        self.0.iter().map(|rule| &rule.config)
    }

    /// Whether there are no rules.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Applies the rules to `labels` in order. If there is at least one rule, `labels` is also sorted by name.
    pub fn apply<T: LabelText>(&self, labels: &mut Vec<(T, T)>) -> RelabelOutcome {
        if self.is_empty() {
            return RelabelOutcome::Kept;
        }
        let kept = self.0.iter().all(|rule| rule.apply(labels));
        labels.sort();
        if kept { RelabelOutcome::Kept } else { RelabelOutcome::Dropped }
    }

    /// Like [`Self::apply`], for labels to which the samples of a profile may add more. A rule does not drop the series if it reads a
    /// label that is missing, because it may decide otherwise once it has that label.
    pub fn apply_to_incomplete(&self, labels: &mut Vec<(String, String)>) -> RelabelOutcome {
        let kept = self.0.iter().all(|rule| rule.apply(labels) || rule.reads_missing_label(labels));
        if kept { RelabelOutcome::Kept } else { RelabelOutcome::Dropped }
    }

    /// Whether the value that the rules give the label `target` can depend on one of the labels `sources`, also through other labels.
    pub fn may_derive(&self, target: &str, sources: &[&str]) -> bool {
        let mut derived: Vec<_> = sources.iter().map(|name| (*name).to_owned()).collect();
        for rule in self.0.iter() {
            let config = &rule.config;
            if config.action == RelabelAction::LabelMap {
                let copies: Vec<_> = derived.iter().filter_map(|name| rule.expand(name, &config.replacement)).collect();
                derived.extend(copies);
            } else if config.source_labels.iter().any(|name| derived.contains(name)) {
                derived.push(config.target_label.clone());
            }
            derived.sort();
            derived.dedup();
        }
        // A name with a capture group, such as `$1`, can become any name.
        derived.iter().any(|name| name == target || name.contains('$'))
    }
}

fn check(config: &RelabelConfig) -> Result<(), &'static str> {
    use RelabelAction::{DropEqual, HashMod, KeepEqual, LabelMap, Lowercase, Replace, Uppercase};
    match config.action {
        Replace | Lowercase | Uppercase | HashMod | KeepEqual | DropEqual if config.target_label.is_empty() => {
            Err("target_label is missing, but the action of this relabel rule requires it")
        }
        HashMod if config.modulus == 0 => {
            Err("modulus is missing or 0, but the relabel action hashmod requires a positive modulus")
        }
        LabelMap if config.replacement.is_empty() => Err(
            "the field `replacement` is empty, but the relabel action labelmap requires it: set it to the new label name, such as `$1`",
        ),
        _ => Ok(()),
    }
}

impl Rule {
    /// Applies the rule to the labels. Returns false if the rule drops the series.
    fn apply<T: LabelText>(&self, labels: &mut Vec<(T, T)>) -> bool {
        let config = &self.config;
        let joined = || match &config.source_labels[..] {
            [name] => Cow::Borrowed(value(labels, name)),
            names => {
                Cow::Owned(names.iter().map(|name| value(labels, name)).collect::<Vec<_>>().join(&config.separator))
            }
        };
        match config.action {
            RelabelAction::Keep => return self.regex.is_match(&*joined()),
            RelabelAction::Drop => return !self.regex.is_match(&*joined()),
            RelabelAction::KeepEqual => return joined() == value(labels, &config.target_label),
            RelabelAction::DropEqual => return joined() != value(labels, &config.target_label),
            RelabelAction::Replace => {
                if let Some((target, text)) = self.find_replacement(&joined()) {
                    set(labels, &target, text);
                }
            }
            RelabelAction::Lowercase | RelabelAction::Uppercase => {
                let is_lower = config.action == RelabelAction::Lowercase;
                let text = if is_lower { joined().to_lowercase() } else { joined().to_uppercase() };
                set(labels, &config.target_label, text);
            }
            RelabelAction::HashMod => {
                let hash = hash(&joined()) % config.modulus.max(1);
                set(labels, &config.target_label, hash.to_string());
            }
            RelabelAction::LabelMap => self.map(labels),
            RelabelAction::LabelDrop => labels.retain(|(name, _)| !self.regex.is_match(&**name)),
            RelabelAction::LabelKeep => labels.retain(|(name, _)| self.regex.is_match(&**name)),
        }
        true
    }

    fn reads_missing_label(&self, labels: &[(String, String)]) -> bool {
        let config = &self.config;
        let reads_target = matches!(config.action, RelabelAction::KeepEqual | RelabelAction::DropEqual);
        let mut names = config.source_labels.iter().chain(reads_target.then_some(&config.target_label));
        names.any(|name| value(labels, name).is_empty())
    }

    /// Returns the name and the value of the label to set.
    fn find_replacement(&self, joined: &str) -> Option<(String, String)> {
        let target = self.expand(joined, &self.config.target_label).filter(|target| !target.is_empty())?;
        Some((target, self.expand(joined, &self.config.replacement).unwrap_or_default()))
    }

    fn map<T: LabelText>(&self, labels: &mut Vec<(T, T)>) {
        let mapped: Vec<(String, String)> = labels
            .iter()
            .filter_map(|(name, value)| Some((self.expand(name, &self.config.replacement)?, value.to_string())))
            .collect();
        for (name, value) in mapped.into_iter().filter(|(name, _)| !name.is_empty()) {
            set(labels, &name, value);
        }
    }

    /// Fills the template with the capture groups. `None` if the regex does not match.
    fn expand(&self, text: &str, template: &str) -> Option<String> {
        // Most rules match few series, and this test needs no memory for captures.
        if !self.regex.is_match(text) {
            return None;
        }
        let mut captures = self.regex.create_captures();
        self.regex.captures(text, &mut captures);
        let mut out = String::new();
        interpolate::string(
            template,
            |group, out| {
                let span = captures.get_group(group);
                out.push_str(span.and_then(|span| text.get(span.range())).unwrap_or_default());
            },
            |name| self.regex.group_info().to_index(regex_automata::PatternID::ZERO, name),
            &mut out,
        );
        Some(out)
    }
}

/// The value of the first label with this name. Empty if the label is missing.
fn value<'a, T: LabelText>(labels: &'a [(T, T)], name: &str) -> &'a str {
    labels.iter().find(|(own, _)| own == name).map_or("", |(_, value)| value)
}

/// Sets a label, or removes it if the value is empty.
fn set<T: LabelText>(labels: &mut Vec<(T, T)>, name: &str, value: String) {
    labels.retain(|(own, _)| own != name);
    if !value.is_empty() {
        labels.push((name.to_owned().into(), value.into()));
    }
}

/// The last eight bytes of the MD5 digest, big-endian. Prometheus does the same, so both assign a value to the same shard.
fn hash(text: &str) -> u64 {
    let digest = Md5::digest(text.as_bytes());
    digest.iter().skip(8).fold(0, |number, byte| number << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(change: impl FnOnce(&mut RelabelConfig)) -> RelabelConfig {
        let mut config = RelabelConfig::default();
        change(&mut config);
        config
    }

    /// Applies a rule to labels such as `a=1 b=2`. `expected` has the same form, or is `dropped`.
    fn check(config: RelabelConfig, labels: &str, expected: &str) {
        let pair = |pair: &str| pair.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())).unwrap();
        let mut labels: Vec<(String, String)> = labels.split_whitespace().map(pair).collect();
        let text = format!("{config:?}");
        let kept = RelabelRules::new([config]).unwrap().apply(&mut labels) == RelabelOutcome::Kept;
        let after: Vec<String> = labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(if kept { after.join(" ") } else { "dropped".to_owned() }, expected, "{text}");
    }

    #[test]
    fn each_action_does_what_prometheus_documents() {
        use RelabelAction::*;
        let sources = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let of = |action, names: &[&str], regex: &str, target: &str, replacement: &str| {
            rule(|rule| {
                rule.action = action;
                rule.source_labels = sources(names);
                rule.regex = regex.to_owned();
                rule.target_label = target.to_owned();
                rule.replacement = replacement.to_owned();
            })
        };
        check(of(Replace, &["a", "b"], "(.*);(.*)", "c", "$2-${1}"), "a=1 b=2", "a=1 b=2 c=2-1");
        check(of(Replace, &["a"], "x", "a", "y"), "a=1", "a=1");
        check(of(Replace, &["a"], "1", "a", ""), "a=1 b=2", "b=2");
        check(of(Replace, &["missing"], "(.*)", "a", "x$1"), "a=1", "a=x");
        check(of(Replace, &["a"], "(?P<n>.*)", "${n}_x", "v"), "a=1", "1_x=v a=1");
        check(of(Lowercase, &["a"], "(.*)", "a", "$1"), "a=QX", "a=qx");
        check(of(Uppercase, &["a"], "(.*)", "b", "$1"), "a=qx", "a=qx b=QX");
        check(of(Keep, &["a"], "1|2", "", "$1"), "a=2", "a=2");
        check(of(Keep, &["a"], "1", "", "$1"), "a=12", "dropped");
        check(of(Drop, &["a"], "1.*", "", "$1"), "a=12", "dropped");
        check(of(KeepEqual, &["a"], "(.*)", "b", "$1"), "a=1 b=1", "a=1 b=1");
        check(of(KeepEqual, &["a"], "(.*)", "b", "$1"), "a=1 b=2", "dropped");
        check(of(DropEqual, &["a"], "(.*)", "b", "$1"), "a=1 b=1", "dropped");
        check(of(LabelMap, &[], "k8s_(.+)", "", "$1"), "k8s_pod=p x=1", "k8s_pod=p pod=p x=1");
        check(of(LabelDrop, &[], "k8s_.+", "", "$1"), "k8s_pod=p x=1", "x=1");
        check(of(LabelKeep, &[], "k8s_.+", "", "$1"), "k8s_pod=p x=1", "k8s_pod=p");
        let hashed = rule(|rule| {
            rule.action = HashMod;
            rule.source_labels = sources(&["a"]);
            rule.target_label = "shard".to_owned();
            rule.modulus = 8;
        });
        check(hashed, "a=foo", &format!("a=foo shard={}", hash("foo") % 8));
    }

    #[test]
    fn the_hash_is_the_last_half_of_the_md5() {
        // md5("") = d41d8cd98f00b204e9800998ecf8427e
        assert_eq!(hash(""), 0xe980_0998_ecf8_427e);
    }

    #[test]
    fn rules_run_in_order_until_one_drops() {
        let keep = rule(|rule| {
            rule.action = RelabelAction::Keep;
            rule.source_labels = vec!["b".to_owned()];
            rule.regex = "x1".to_owned();
        });
        let write = rule(|rule| {
            rule.source_labels = vec!["a".to_owned()];
            rule.target_label = "b".to_owned();
            rule.replacement = "x$1".to_owned();
        });
        let mut labels = vec![("a".to_owned(), "1".to_owned())];
        assert_eq!(RelabelRules::new([write.clone(), keep.clone()]).unwrap().apply(&mut labels), RelabelOutcome::Kept);
        let mut labels = vec![("a".to_owned(), "1".to_owned())];
        assert_eq!(RelabelRules::new([keep, write]).unwrap().apply(&mut labels), RelabelOutcome::Dropped);
    }

    #[test]
    fn what_is_wrong_is_told_with_the_number_of_its_rule() {
        let told = |config| {
            RelabelRules::new([RelabelConfig { target_label: "a".to_owned(), ..RelabelConfig::default() }, config])
                .unwrap_err()
                .to_string()
        };
        assert_eq!(
            told(RelabelConfig::default()),
            "rule 2: target_label is missing, but the action of this relabel rule requires it"
        );
        let hashed = rule(|rule| {
            rule.action = RelabelAction::HashMod;
            rule.target_label = "a".to_owned();
        });
        assert_eq!(
            told(hashed),
            "rule 2: modulus is missing or 0, but the relabel action hashmod requires a positive modulus"
        );
        assert!(
            told(rule(|rule| {
                rule.action = RelabelAction::LabelDrop;
                rule.regex = "(".to_owned();
            }))
            .starts_with("rule 2: ")
        );
    }
}
