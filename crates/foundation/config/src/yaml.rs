//! Flattens a YAML document into dotted keys and their values as text.

use yaml_serde::{Mapping, Value};

use crate::document::{Document, Node};
use crate::environment::ExpandError;
use crate::secret::MASK;
use crate::{ConfigError, ConfigKeySpec, EnvVariableSource};

/// One key of a document, with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// The key as written in the document, with the names of nested maps joined by dots, such as `log.level`.
    pub(crate) path: String,
    /// The value with its variables expanded. Lists are joined with `,`.
    pub(crate) text: String,
    /// The value as written, before its environment variables were expanded. `None` if it has no variables.
    pub(crate) template: Option<String>,
    /// The value's spelling after YAML has parsed it as a number, such as `1.1` for `1.10`. Set only if that differs from the written text,
    /// and only for keys that take text.
    pub(crate) as_number: Option<String>,
}

/// Flattens a YAML document into its keys and their values. `spec_of` returns the description of the configuration key with a given dotted
/// path, such as `log.level`.
pub(crate) fn entries<'a>(
    document: &Node,
    origin: &'a str,
    environment: &'a EnvVariableSource,
    spec_of: &'a dyn Fn(&str) -> Option<&'a ConfigKeySpec>,
) -> Result<Vec<Entry>, ConfigError> {
    let mut reader = Reader { origin, environment, spec_of, entries: Vec::new() };
    reader.map("", document)?;
    Ok(reader.entries)
}

struct Reader<'a> {
    origin: &'a str,
    environment: &'a EnvVariableSource,
    spec_of: &'a dyn Fn(&str) -> Option<&'a ConfigKeySpec>,
    entries: Vec<Entry>,
}

impl Reader<'_> {
    fn map(&mut self, path: &str, node: &Node) -> Result<(), ConfigError> {
        let entries = match node {
            Node::Nothing => return Ok(()),
            Node::Map(entries) => entries,
            other => return Err(self.shape(path, other, "a block of keys")),
        };
        for (key, node) in entries {
            self.value(if path.is_empty() { key.clone() } else { format!("{path}.{key}") }, node)?;
        }
        Ok(())
    }

    fn value(&mut self, path: String, node: &Node) -> Result<(), ConfigError> {
        let spec = (self.spec_of)(&path);
        // Treat a structured value, such as a list of relabelling rules, as a single value and do not flatten it. It may contain `$1` or
        // `${labels.team}`, which must not be expanded as environment variables.
        let is_value = match node {
            Node::Map(_) => spec.is_some_and(|spec| spec.structured),
            Node::List(items) => items.iter().any(|item| matches!(item, Node::Map(_))),
            Node::Nothing | Node::Scalar { .. } => false,
        };
        if is_value {
            // A secret has no such text, and often comes from a variable.
            let text = match spec.is_some_and(|spec| spec.secret) {
                true => self.expand_scalars(&path, node)?.to_line(),
                false => node.to_line(),
            };
            self.entries.push(Entry { path, text, template: None, as_number: None });
            return Ok(());
        }
        let takes_text = spec.is_none_or(|spec| matches!(spec.kind, "text" | "list" | "secret"));
        let (written, as_number) = match node {
            // Reject an empty value instead of using the default. It usually comes from a template with an unset variable, and the user
            // rarely wanted the default.
            Node::Nothing if !takes_text && spec.is_some_and(|spec| !spec.structured) => {
                return Err(self.shape(&path, node, "a value; leave the key out to get its default"));
            }
            Node::Map(_) | Node::Nothing => return self.map(&path, node),
            Node::List(items) => {
                let text = |item: &Node| match item {
                    Node::Scalar { written, .. } => Ok(written.clone()),
                    other => Err(self.shape(&path, other, "a list of plain values")),
                };
                (items.iter().map(text).collect::<Result<Vec<_>, _>>()?.join(","), None)
            }
            Node::Scalar { written, value: Value::Number(number) } if takes_text => {
                (written.clone(), Some(number.to_string()).filter(|number| number != written))
            }
            Node::Scalar { value: Value::Number(number), .. } => (number.to_string(), None),
            Node::Scalar { written, .. } => (written.clone(), None),
        };
        // A key that is not known may be a mistyped secret.
        let shown = if spec.is_none_or(|spec| spec.secret) { MASK } else { &written };
        let text = self.environment.expand(&written).map_err(|error| self.expand_error(&path, shown, error))?;
        let template = (text != written).then_some(written);
        self.entries.push(Entry { path, text, template, as_number });
        Ok(())
    }

    /// Expands each scalar by itself, so that the value of a variable stays text.
    fn expand_scalars(&self, path: &str, node: &Node) -> Result<Node, ConfigError> {
        Ok(match node {
            Node::Scalar { value: Value::String(text), .. } => {
                let text = self.environment.expand(text).map_err(|error| self.expand_error(path, MASK, error))?;
                Node::Scalar { value: Value::from(text.as_str()), written: text }
            }
            Node::List(items) => {
                Node::List(items.iter().map(|item| self.expand_scalars(path, item)).collect::<Result<_, _>>()?)
            }
            Node::Map(entries) => {
                let expand = |(key, node): &(String, Node)| Ok((key.clone(), self.expand_scalars(path, node)?));
                Node::Map(entries.iter().map(expand).collect::<Result<_, ConfigError>>()?)
            }
            Node::Nothing | Node::Scalar { .. } => node.clone(),
        })
    }

    fn expand_error(&self, key: &str, text: &str, error: ExpandError) -> ConfigError {
        let key = key.to_owned();
        let origin = self.origin.to_owned();
        match error {
            ExpandError::Unset(variable) => ConfigError::UnsetVariable { key, origin, variable },
            ExpandError::Broken => ConfigError::BrokenVariable { key, origin, text: text.to_owned() },
        }
    }

    fn shape(&self, path: &str, found: &Node, expected: &'static str) -> ConfigError {
        let path = if path.is_empty() { "the document" } else { path };
        ConfigError::Shape { path: path.to_owned(), origin: self.origin.to_owned(), found: found.name(), expected }
    }
}

/// Parses a structured value, and gives its keys underscores.
pub(crate) fn parse_with_underscores(text: &str) -> Option<Value> {
    put_underscores(yaml_serde::from_str(text).ok()?)
}

/// Like [`parse_with_underscores`], for rules whose fields are text except for `number_keys`. As in Prometheus, `true` and `1.10` do not
/// need quotes there.
pub(crate) fn parse_rules(text: &str, number_keys: &[&str]) -> Option<Value> {
    let mut root = Document::parse(text, "the rules").ok()?.root;
    root.make_scalars_text(number_keys);
    put_underscores(root.to_value())
}

/// Replaces dashes with underscores in the top-level keys, or in those of each list item. Deeper keys are left alone, because they may be
/// names that users chose.
fn put_underscores(value: Value) -> Option<Value> {
    match value {
        Value::Sequence(items) => items.into_iter().map(put_underscores).collect::<Option<_>>().map(Value::Sequence),
        Value::Mapping(map) => {
            let mut renamed = Mapping::new();
            for (key, value) in map {
                let key = key.as_str().map(|key| Value::from(key.replace('-', "_"))).unwrap_or(key);
                // Reject a key that appears both with dashes and with underscores, because it is unclear which value applies.
                if renamed.insert(key, value).is_some() {
                    return None;
                }
            }
            Some(Value::Mapping(renamed))
        }
        other => Some(other),
    }
}
