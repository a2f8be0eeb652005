//! Parses flags in all the forms that existing manifests use: one or two dashes, `=` or a space, and booleans with or without a value.

use crate::{ConfigError, ConfigKeySpec, normalise_key};

/// Flags in command-line order, not yet checked against the known keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandLineFlags {
    /// The normalised key and the value of each flag.
    pub given: Vec<(String, String)>,
}

/// The normalised key of an argument such as `-key=value` or `--key`. `None` if the argument is not a flag.
pub fn flag_name(argument: &str) -> Option<String> {
    let bare = argument.strip_prefix("--").or_else(|| argument.strip_prefix('-'))?;
    let name = bare.split('=').next().unwrap_or_default();
    (!name.is_empty() && !name.starts_with('-')).then(|| normalise_key(name))
}

impl CommandLineFlags {
    /// Parses a command line. `specs` identifies the boolean flags, which need no value.
    pub fn parse(arguments: &[String], specs: &[ConfigKeySpec]) -> Result<Self, ConfigError> {
        let mut given = Vec::new();
        let mut rest = arguments.iter().peekable();
        while let Some(argument) = rest.next() {
            let key = flag_name(argument).ok_or_else(|| ConfigError::NotAFlag { argument: argument.clone() })?;
            let spec = specs.iter().find(|spec| normalise_key(spec.key) == key || spec.aliases.contains(&key));
            let value = match argument.split_once('=') {
                Some((_, value)) => value.to_owned(),
                None if spec.is_some_and(|spec| spec.kind == "bool") => rest
                    .next_if(|next| matches!(next.as_str(), "true" | "false"))
                    .map_or_else(|| "true".to_owned(), Clone::clone),
                None => match (rest.next_if(|next| flag_name(next).is_none()), spec) {
                    (Some(value), _) => value.clone(),
                    (None, Some(spec)) => return Err(ConfigError::NoValue { key, expected: spec.kind }),
                    // The flag is unknown and has no value. Accept it for now: the flags are later checked against the known keys, and that
                    // error suggests a similar name.
                    (None, None) => String::new(),
                },
            };
            given.push((key, value));
        }
        Ok(Self { given })
    }

    /// Removes all occurrences of a flag and returns the last value.
    pub fn take_flag_value(&mut self, key: &str) -> Option<String> {
        let last = self.given.iter().rev().find(|(name, _)| name == key).map(|(_, value)| value.clone());
        self.given.retain(|(name, _)| name != key);
        last
    }
}
