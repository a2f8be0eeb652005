//! Parses YAML while preserving how it was written: keys stay strings and numbers keep their spelling. Merge keys (`<<`) are resolved.
//!
//! A generic YAML value would turn the tenant `1.10` into the number 1.1. The library returns a scalar's source text only if a string is
//! requested. So a first pass learns the document's structure, and a second pass requests every scalar as a string.

use std::fmt;

use serde::de::{Deserialize, DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use yaml_serde::Value;

use crate::ConfigError;

const MERGE_KEY: &str = "<<";

/// A node of a YAML document.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Node {
    Nothing,
    /// A single value, such as a number or a string. `written` is its source text, and `value` is its YAML interpretation.
    Scalar {
        written: String,
        value: Value,
    },
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

/// A parsed YAML file.
#[derive(Debug)]
pub(crate) struct Document {
    pub(crate) root: Node,
    /// The YAML blocks that are included elsewhere in the document with the merge key `<<`.
    pub(crate) merged: Vec<Node>,
}

impl Document {
    pub(crate) fn parse(text: &str, origin: &str) -> Result<Self, ConfigError> {
        let parse = || {
            let mut root: Node = yaml_serde::from_str(text)?;
            SpellingVisitor(&mut root).deserialize(yaml_serde::Deserializer::from_str(text))?;
            let mut merged = Vec::new();
            root.merge(&mut merged).map_err(yaml_serde::Error::custom)?;
            // Ignore top-level keys that start with `x-`. By convention, they only hold YAML anchors for use elsewhere in the file.
            if let Node::Map(entries) = &mut root {
                entries.retain(|(key, _)| !key.starts_with("x-"));
            }
            Ok(Self { root, merged })
        };
        parse().map_err(|source| ConfigError::Yaml { origin: origin.to_owned(), source })
    }
}

impl Node {
    /// Describes the kind of node, for error messages.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Nothing => "nothing",
            Self::Scalar { value: Value::Bool(_), .. } => "true or false",
            Self::Scalar { value: Value::Number(_), .. } => "a number",
            Self::Scalar { .. } => "text",
            Self::List(_) => "a list",
            Self::Map(_) => "a block of keys",
        }
    }

    pub(crate) fn to_value(&self) -> Value {
        match self {
            Self::Nothing => Value::Null,
            Self::Scalar { value, .. } => value.clone(),
            Self::List(items) => items.iter().map(Self::to_value).collect(),
            Self::Map(entries) => {
                Value::Mapping(entries.iter().map(|(key, node)| (key.as_str().into(), node.to_value())).collect())
            }
        }
    }

    /// Writes the node as YAML on one line. It looks like JSON, except that numbers keep their spelling.
    pub(crate) fn to_line(&self) -> String {
        let quote = |text: &str| serde_json::Value::from(text).to_string();
        match self {
            Self::Nothing => "null".to_owned(),
            Self::Scalar { value: Value::String(text), .. } => quote(text),
            Self::Scalar { written, .. } => written.clone(),
            Self::List(items) => format!("[{}]", items.iter().map(Self::to_line).collect::<Vec<_>>().join(",")),
            Self::Map(entries) => {
                let entries = entries.iter().map(|(key, node)| format!("{}:{}", quote(key), node.to_line()));
                format!("{{{}}}", entries.into_iter().collect::<Vec<_>>().join(","))
            }
        }
    }

    /// Makes each scalar the text that it was written as, except below the keys in `number_keys`.
    pub(crate) fn make_scalars_text(&mut self, number_keys: &[&str]) {
        match self {
            Self::Nothing => {}
            Self::Scalar { written, value } => *value = Value::from(written.as_str()),
            Self::List(items) => {
                for item in items.iter_mut() {
                    item.make_scalars_text(number_keys);
                }
            }
            Self::Map(entries) => {
                let of_text = entries.iter_mut().filter(|(key, _)| !number_keys.contains(&key.as_str()));
                for (_, node) in of_text {
                    node.make_scalars_text(number_keys);
                }
            }
        }
    }

    /// Resolves merge keys recursively. A block's own keys override merged ones, and earlier blocks in a merge list override later ones.
    fn merge(&mut self, merged: &mut Vec<Self>) -> Result<(), &'static str> {
        let entries = match self {
            Self::Nothing | Self::Scalar { .. } => return Ok(()),
            Self::List(items) => return items.iter_mut().try_for_each(|item| item.merge(merged)),
            Self::Map(entries) => entries,
        };
        for (_, node) in entries.iter_mut() {
            node.merge(merged)?;
        }
        let Some(at) = entries.iter().position(|(key, _)| key == MERGE_KEY) else { return Ok(()) };
        let sources = match entries.remove(at).1 {
            Self::List(sources) => sources,
            source => vec![source],
        };
        for source in sources {
            let Self::Map(inherited) = &source else {
                return Err("the YAML merge key `<<` must refer to a block of keys, or to a list of them");
            };
            for (key, node) in inherited {
                if entries.iter().all(|(own, _)| own != key) {
                    entries.push((key.clone(), node.clone()));
                }
            }
            if !merged.contains(&source) {
                merged.push(source);
            }
        }
        Ok(())
    }

    fn scalar(written: impl ToString, value: impl Into<Value>) -> Self {
        Self::Scalar { written: written.to_string(), value: value.into() }
    }
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ShapeVisitor)
    }
}

/// The first pass, which builds the tree of nodes.
struct ShapeVisitor;

impl<'de> Visitor<'de> for ShapeVisitor {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value, a list or a block of keys, without a tag")
    }

    fn visit_unit<E>(self) -> Result<Node, E> {
        Ok(Node::Nothing)
    }

    fn visit_none<E>(self) -> Result<Node, E> {
        Ok(Node::Nothing)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Node, E> {
        Ok(Node::scalar(value, value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Node, E> {
        Ok(Node::scalar(value, value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Node, E> {
        Ok(Node::scalar(value, value))
    }

    fn visit_u128<E>(self, value: u128) -> Result<Node, E> {
        Ok(Node::scalar(value, value.to_string()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Node, E> {
        Ok(Node::scalar(value, value))
    }

    fn visit_str<E>(self, value: &str) -> Result<Node, E> {
        Ok(Node::scalar(value, value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Node, A::Error> {
        std::iter::from_fn(|| list.next_element().transpose()).collect::<Result<_, _>>().map(Node::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Node, A::Error> {
        let mut entries = Vec::new();
        let mut keys = std::collections::HashSet::new();
        while let Some((key, node)) = map.next_entry::<String, Node>()? {
            if !keys.insert(key.clone()) {
                return Err(A::Error::custom(format!(
                    "duplicate entry with key {key:?}: remove one of the two entries"
                )));
            }
            entries.push((key, node));
        }
        Ok(Node::Map(entries))
    }
}

/// The second pass, which fills in the source text of the scalars below a node.
struct SpellingVisitor<'a>(&'a mut Node);

impl<'de> DeserializeSeed<'de> for SpellingVisitor<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        match self.0 {
            Node::Nothing => IgnoredAny::deserialize(deserializer).map(drop),
            Node::Scalar { written, .. } => String::deserialize(deserializer).map(|text| *written = text),
            Node::List(_) | Node::Map(_) => deserializer.deserialize_any(self),
        }
    }
}

impl<'de> Visitor<'de> for SpellingVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the same document as in the first pass")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        let Node::List(items) = self.0 else { return Ok(()) };
        items.iter_mut().try_for_each(|item| list.next_element_seed(SpellingVisitor(item)).map(drop))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let Node::Map(entries) = self.0 else { return Ok(()) };
        for (_, node) in entries {
            map.next_key::<IgnoredAny>()?;
            map.next_value_seed(SpellingVisitor(node))?;
        }
        Ok(())
    }
}
