//! The description of a configuration key, and how key names are normalised.

/// The description of one configuration key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigKeySpec {
    /// The flag's name, which is also the dotted path in YAML (`server.http-listen-port`).
    pub key: &'static str,
    /// Other names of the key, spelled with dashes.
    pub aliases: Vec<String>,
    /// The name of the struct field. For limits, it is also the YAML name under `limits:` and `overrides:`.
    pub field: &'static str,
    /// The type of the value, such as `duration`, `size` or `bool`.
    pub kind: &'static str,
    /// The default value, as a user would write it.
    pub default: String,
    /// The help text, including the unit and the meaning of 0.
    pub doc: String,
    /// The doc comment of the key's section.
    pub section: String,
    /// If true, the value is never printed.
    pub secret: bool,
    /// If true, the value may be a YAML block.
    pub structured: bool,
}

/// Normalises a key for comparison: lower case, with `-` in place of `_`.
pub fn normalise_key(key: &str) -> String {
    key.to_ascii_lowercase().replace('_', "-")
}
