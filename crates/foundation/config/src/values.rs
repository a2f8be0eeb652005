//! Layers the configured values: flags override the file, which overrides the sections' defaults. Each value remembers its origin.

use std::collections::BTreeMap;
use std::path::Path;

use crate::advice::KeysByName;
use crate::document::{Document, Node};
use crate::yaml::{self, Entry};
use crate::{
    CommandLineFlags, ConfigError, ConfigKeySpec, ConfigValueType, EnvVariableSource, KeyAdvice, UnknownKey,
    normalise_key, read_text,
};

/// The values that files and flags have set, by key.
#[derive(Clone, Debug)]
pub struct ConfiguredValues {
    specs: Vec<ConfigKeySpec>,
    names: KeysByName,
    given: BTreeMap<&'static str, Setting>,
}

/// Two spellings of a configured value that YAML reads as a number.
#[derive(Clone, Copy, Debug)]
pub struct NumberSpellings<'a> {
    /// The value as the user wrote it, such as `1.10`.
    pub written: &'a str,
    /// The value as YAML normalises it, such as `1.1`.
    pub normalised: &'a str,
}

#[derive(Clone)]
struct Setting {
    text: String,
    /// The key as the user spelt it in the file or flag. It may be an alias of the key's canonical name.
    name: String,
    origin: String,
    /// The text before its variables were expanded, if it had any.
    template: Option<String>,
    /// The value's spelling after YAML has parsed it as a number, such as `1.1` for `1.10`. `None` unless that differs from the written
    /// text.
    as_number: Option<String>,
    /// If true, `text` is the path of a file that holds the value.
    in_file: bool,
}

/// Omits the value, which may be a secret.
impl std::fmt::Debug for Setting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} in {}", self.name, self.origin)
    }
}

const FILE_SUFFIX: &str = "-file";
const FLAG_ORIGIN: &str = "flag --";

impl ConfiguredValues {
    /// Creates an empty set of values for these keys.
    pub fn new(specs: Vec<ConfigKeySpec>) -> Self {
        let mut names = BTreeMap::new();
        for spec in &specs {
            let spellings = spec.aliases.iter().map(|alias| normalise_key(alias)).chain([normalise_key(spec.key)]);
            for name in spellings {
                if spec.secret {
                    names.insert(format!("{name}{FILE_SUFFIX}"), spec.key);
                }
                names.insert(name, spec.key);
            }
        }
        Self { specs, names, given: BTreeMap::new() }
    }

    /// The descriptions of all keys that can be set.
    pub(crate) fn key_specs(&self) -> &[ConfigKeySpec] {
        &self.specs
    }

    /// Adds a YAML file, overriding earlier values.
    pub fn add_file(&mut self, path: &Path, environment: &EnvVariableSource) -> Result<(), ConfigError> {
        let text = read_text(path).map_err(|source| ConfigError::ReadFile { path: path.to_owned(), source })?;
        self.add_yaml(&text, &path.display().to_string(), environment)
    }

    /// Adds a YAML document, overriding earlier values. `origin` names it in errors.
    pub fn add_yaml(&mut self, text: &str, origin: &str, environment: &EnvVariableSource) -> Result<(), ConfigError> {
        self.add_parsed(&Document::parse(text, origin)?.root, origin, environment)
    }

    /// Like [`add_yaml`](Self::add_yaml), for a node that is already parsed.
    pub(crate) fn add_parsed(
        &mut self,
        document: &Node,
        origin: &str,
        environment: &EnvVariableSource,
    ) -> Result<(), ConfigError> {
        let entries = yaml::entries(document, origin, environment, &|path| self.spec_of(path))?;
        self.add(entries, |_| origin.to_owned(), true)
    }

    /// Looks up a key by any of its spellings.
    pub(crate) fn spec_of(&self, path: &str) -> Option<&ConfigKeySpec> {
        let key = self.names.get(&normalise_key(path))?;
        self.specs.iter().find(|spec| spec.key == *key)
    }

    /// Adds flags, overriding earlier values. If a flag is repeated, the last one wins.
    pub fn add_flags(&mut self, flags: CommandLineFlags) -> Result<(), ConfigError> {
        let entries =
            flags.given.into_iter().map(|(path, text)| Entry { path, text, template: None, as_number: None }).collect();
        self.add(entries, |key| format!("{FLAG_ORIGIN}{key}"), false)
    }

    pub(crate) fn add(
        &mut self,
        entries: Vec<Entry>,
        origin: impl Fn(&str) -> String,
        unique: bool,
    ) -> Result<(), ConfigError> {
        let mut layer: BTreeMap<&'static str, Setting> = BTreeMap::new();
        let mut unknown = Vec::new();
        for Entry { path, text, template, as_number } in entries {
            let name = normalise_key(&path);
            let origin = origin(&name);
            let Some(key) = self.names.get(&name).copied() else {
                unknown.push(UnknownKey { advice: self.advise(&path), key: path, origin });
                continue;
            };
            let in_file = name.ends_with(FILE_SUFFIX) && self.is_secret(key);
            let given = Setting { text, name: path, origin, template, as_number, in_file };
            if let Some(before) = layer.get(key).filter(|_| unique) {
                return Err(given_twice(key, before, &given));
            }
            layer.insert(key, given);
        }
        if !unknown.is_empty() {
            return Err(ConfigError::UnknownKeys(unknown));
        }
        self.given.extend(layer);
        Ok(())
    }

    fn is_secret(&self, key: &str) -> bool {
        self.specs.iter().any(|spec| spec.secret && spec.key == key)
    }

    /// Says what to do about a key that does not exist.
    pub(crate) fn advise(&self, unknown: &str) -> Option<KeyAdvice> {
        KeyAdvice::find(unknown, &self.names)
    }

    /// Parses the value of `key`, or returns `default` if the key is not set.
    pub fn get<T: ConfigValueType>(&self, key: &str, default: T) -> Result<T, ConfigError> {
        let Some(given) = self.given.get(key) else { return Ok(default) };
        let text = given.read()?;
        let value = T::from_text(&text).map(|value| if given.in_file { value.read_from(&given.text) } else { value });
        value.ok_or_else(|| ConfigError::BadValue {
            key: key.to_owned(),
            given: match T::locate_mistake(&text) {
                Some(place) => format!("wrong ({place})"),
                None if T::SECRET || given.template.is_some() => "wrong".to_owned(),
                None => format!("{text:?}"),
            },
            origin: given.origin.clone(),
            expected: T::EXPECTED.to_owned(),
        })
    }

    /// Whether a file or flag set the key.
    pub fn is_explicitly_set(&self, key: &str) -> bool {
        self.given.contains_key(key)
    }

    /// Whether a flag set the key.
    pub fn is_set_by_flag(&self, key: &str) -> bool {
        self.given.get(key).is_some_and(|given| given.origin.starts_with(FLAG_ORIGIN))
    }

    /// Returns two spellings of the value of `key`: as the user wrote it, and as YAML normalises the number, such as `1.10` and `1.1`.
    /// Returns `None` unless the value looks like a number and the two spellings differ.
    pub fn original_and_normalised_number_text(&self, key: &str) -> Option<NumberSpellings<'_>> {
        let given = self.given.get(key)?;
        Some(NumberSpellings { written: &given.text, normalised: given.as_number.as_deref()? })
    }

    /// Where the key was set, for error messages.
    pub fn describe_key_origin(&self, key: &str) -> String {
        self.given.get(key).map_or_else(|| "the defaults".to_owned(), |given| given.origin.clone())
    }

    /// Returns the value of `key` as written, before its environment variables were expanded. `None` if the key is not set or its value has
    /// no variables.
    pub(crate) fn template(&self, key: &str) -> Option<&str> {
        self.given.get(key)?.template.as_deref()
    }
}

impl Setting {
    fn read(&self) -> Result<String, ConfigError> {
        if !self.in_file {
            return Ok(self.text.clone());
        }
        let text = read_text(Path::new(&self.text)).map_err(|source| ConfigError::ReadSecretFile {
            key: self.name.clone(),
            origin: self.origin.clone(),
            source,
        })?;
        Ok(crate::text_file::trim_blank_lines(&text).to_owned())
    }
}

fn given_twice(key: &str, before: &Setting, again: &Setting) -> ConfigError {
    ConfigError::GivenTwice {
        key: key.to_owned(),
        origin: again.origin.clone(),
        first: before.name.clone(),
        second: again.name.clone(),
    }
}
