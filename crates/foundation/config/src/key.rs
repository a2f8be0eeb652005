//! What is known of a key, and how keys are compared.

/// All that is known of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeySpec {
    /// The flag and the dotted path in YAML (`server.http-listen-port`).
    pub key: &'static str,
    /// Other names the same value may be given under, dashes written.
    pub aliases: Vec<String>,
    /// Name of the field; for limits also the YAML name under `limits:` and `overrides:`.
    pub field: &'static str,
    /// What the value looks like (`duration`, `size`, `bool`, …).
    pub kind: &'static str,
    /// The default as one would write it.
    pub default: String,
    /// What it does, unit and meaning of 0.
    pub doc: String,
    /// What the section is about.
    pub section: String,
    /// Never printed.
    pub secret: bool,
    /// Its value may be a block of YAML.
    pub structured: bool,
}

/// A key as all keys are compared: lower case, `-` for `_`.
pub fn normal(key: &str) -> String {
    key.to_ascii_lowercase().replace('_', "-")
}
