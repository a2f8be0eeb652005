//! Configuration errors. Each message says what was given, where, and what to do.

use std::fmt;
use std::path::PathBuf;

use flamelake_model::{ErrorCode, HasErrorCode};

use crate::KeyAdvice;

/// Why a configuration is invalid.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// Keys that do not exist.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    UnknownKeys(Vec<UnknownKey>),
    /// A value of the wrong type.
    #[error("{key} is {given} in {origin}, expected {expected}")]
    BadValue {
        /// The configuration key that has the invalid value.
        key: String,
        /// The invalid value in quotes. If it is a secret or came from an environment variable, the word `wrong` is shown in its place.
        given: String,
        /// The file or flag that set it.
        origin: String,
        /// A description of the valid values.
        expected: String,
    },
    /// One source sets the same key twice, possibly under different names.
    #[error("{key} is given twice in {origin}: as {first} and as {second}; keep one")]
    GivenTwice {
        /// The configuration key that is set twice.
        key: String,
        /// The source that sets it twice.
        origin: String,
        /// The name under which the key was set first.
        first: String,
        /// The name under which the key was set again.
        second: String,
    },
    /// A file that cannot be read.
    #[error("cannot read {path}")]
    ReadFile {
        /// The path of the unreadable file.
        path: PathBuf,
        /// The I/O error.
        #[source]
        source: std::io::Error,
    },
    /// The file of a secret cannot be read. Its path is not shown, because the secret itself may be written there by mistake.
    #[error("cannot read the file that {key} in {origin} names")]
    ReadSecretFile {
        /// The key as written.
        key: String,
        /// The file or flag that set it.
        origin: String,
        /// The I/O error.
        #[source]
        source: std::io::Error,
    },
    /// A file that is not valid YAML.
    #[error("{origin} is not valid YAML")]
    Yaml {
        /// The name of the file with the syntax error.
        origin: String,
        /// The parser's error, with the position.
        #[source]
        source: yaml_serde::Error,
    },
    /// Valid YAML with the wrong structure, such as a list in place of a block.
    #[error("{path} in {origin} is {found}, expected {expected}")]
    Shape {
        /// The dotted path of the key whose value has the wrong structure.
        path: String,
        /// The name of the file that contains the key.
        origin: String,
        /// The kind of YAML value that the file has instead, such as a list.
        found: &'static str,
        /// The kind of YAML value that is required, such as a block of keys.
        expected: &'static str,
    },
    /// A `${VAR}` has no default, and the variable is not set.
    #[error(
        "{key} in {origin} needs the environment variable {variable}, which is not set; set it or write ${{{variable}:default}}"
    )]
    UnsetVariable {
        /// The configuration key whose value uses the variable.
        key: String,
        /// The name of the file that contains the key.
        origin: String,
        /// The name of the environment variable that is not set.
        variable: String,
    },
    /// A `${` lacks its closing brace or a valid name.
    #[error(
        "{key} in {origin} has a malformed variable reference in {text:?}. Write ${{VAR}} or ${{VAR:default}}. If you do not mean an environment variable, double the dollar sign: $${{"
    )]
    BrokenVariable {
        /// The configuration key whose value has the malformed variable reference.
        key: String,
        /// The name of the file that contains the key.
        origin: String,
        /// The value as written in the file.
        text: String,
    },
    /// A command-line argument that is not a flag.
    #[error("{argument:?} is not a flag; flags are written --key=value, see --help-all")]
    NotAFlag {
        /// The command-line argument as it was given.
        argument: String,
    },
    /// A flag that requires a value but has none.
    #[error("flag --{key} needs a value: --{key}={expected}")]
    NoValue {
        /// The name of the flag, without leading dashes.
        key: String,
        /// The type of the flag's value, such as `duration`.
        expected: &'static str,
    },
    /// An invalid tenant id in the runtime configuration file.
    #[error("invalid tenant id {tenant:?} under overrides in {origin}: {source}")]
    Tenant {
        /// The tenant id as written in the file.
        tenant: String,
        /// The name of the runtime configuration file.
        origin: String,
        /// Why the tenant id is invalid.
        #[source]
        source: flamelake_model::TenantSelectorError,
    },
    /// A value that parses but is not allowed, alone or in combination with others.
    #[error("{0}")]
    Invalid(String),
}

impl HasErrorCode for ConfigError {
    fn code(&self) -> ErrorCode {
        ErrorCode::InvalidArgument
    }
}

/// A key that does not exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownKey {
    /// The key as written.
    pub key: String,
    /// The file or flag that set it.
    pub origin: String,
    /// What to do about it, if that is known.
    pub advice: Option<KeyAdvice>,
}

impl fmt::Display for UnknownKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "unknown key {} in {}", self.key, self.origin)?;
        match &self.advice {
            Some(advice) => write!(f, "; {advice}"),
            None => f.write_str("; see --help-all for the keys that exist"),
        }
    }
}
