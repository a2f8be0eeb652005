//! Renders the keys for people: `--help-all`, the reference page, and the resolved configuration.

use std::fmt::Write;

use yaml_serde::{Mapping, Value};

use crate::{ConfigKeySpec, ConfigSection, ConfiguredValues, mask_url_credentials};

/// Groups the configuration keys by section, in the order of their declaration.
fn sections(specs: &[ConfigKeySpec]) -> Vec<(&str, Vec<&ConfigKeySpec>)> {
    let mut sections: Vec<(&str, Vec<&ConfigKeySpec>)> = Vec::new();
    for spec in specs {
        match sections.iter_mut().find(|(about, _)| *about == spec.section) {
            Some((_, keys)) => keys.push(spec),
            None => sections.push((&spec.section, vec![spec])),
        }
    }
    sections
}

/// Splits a configuration section's description at its first `: ` into a title and a sentence. For example, `Limits: these apply to each
/// tenant` has the title `Limits`.
fn title(about: &str) -> (&str, &str) {
    about.split_once(": ").unwrap_or((about, ""))
}

/// Renders the help text for a terminal that is `terminal_columns` wide.
pub fn render_config_help(specs: &[ConfigKeySpec], terminal_columns: usize) -> String {
    let mut out = String::new();
    for (about, keys) in sections(specs) {
        let (name, sentence) = title(about);
        let _ = writeln!(out, "{name}");
        if !sentence.is_empty() {
            wrap(&mut out, &capitalise(sentence), 2, terminal_columns);
        }
        for spec in keys {
            let _ = writeln!(out, "  --{} {}{}", spec.key, spec.kind, default_of(spec));
            wrap(&mut out, &spec.doc, 8, terminal_columns);
        }
        out.push('\n');
    }
    out
}

fn default_of(spec: &ConfigKeySpec) -> String {
    if spec.default.is_empty() { String::new() } else { format!(" (default {})", spec.default) }
}

fn capitalise(sentence: &str) -> String {
    let mut chars = sentence.chars();
    chars.next().map(|first| first.to_uppercase().chain(chars).collect()).unwrap_or_default()
}

fn wrap(out: &mut String, text: &str, indent: usize, columns: usize) {
    let width = columns.saturating_sub(indent).max(30);
    let mut line = String::new();
    for word in text.split_whitespace() {
        if !line.is_empty() && line.chars().count() + 1 + word.chars().count() > width {
            let _ = writeln!(out, "{:indent$}{line}", "");
            line.clear();
        }
        if !line.is_empty() {
            line.push(' ');
        }
        line.push_str(word);
    }
    if !line.is_empty() {
        let _ = writeln!(out, "{:indent$}{line}", "");
    }
}

/// Renders the keys as sections of a Markdown page.
pub fn render_config_reference_markdown(specs: &[ConfigKeySpec]) -> String {
    let mut out = String::new();
    for (about, keys) in sections(specs) {
        let (name, sentence) = title(about);
        let _ = write!(out, "## {name}\n\n");
        if !sentence.is_empty() {
            let _ = write!(out, "{}\n\n", capitalise(sentence));
        }
        out.push_str("| Key | Type | Default | Meaning |\n|---|---|---|---|\n");
        for spec in keys {
            let default = if spec.default.is_empty() { String::new() } else { format!("`{}`", spec.default) };
            let aliases: String =
                spec.aliases.iter().map(|alias| format!(" Also `{}`.", alias_text(alias, spec))).collect();
            let file =
                if spec.secret { format!(" Or `{}-file`: a file that holds it.", spec.key) } else { String::new() };
            let doc = spec.doc.replace('|', "\\|");
            let _ = writeln!(out, "| `{}` | {} | {default} | {doc}{aliases}{file} |", spec.key, spec.kind);
        }
        out.push('\n');
    }
    out
}

/// Spells an alias for the documentation. Limits are shown with underscores, as they are usually written in YAML.
fn alias_text(alias: &str, spec: &ConfigKeySpec) -> String {
    match alias.strip_prefix("limits.") {
        Some(_) => format!("limits.{}", spec.field),
        None => alias.to_owned(),
    }
}

/// Which configuration keys the YAML output contains, and whether it shows their resolved or their default values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigOutputMode {
    /// All keys with their resolved values.
    All,
    /// Only the keys that differ from their default.
    Diff,
    /// All keys with their default values.
    Defaults,
}

/// Renders the configuration as YAML that can be loaded again. Secrets are masked. Values from environment variables are shown unexpanded,
/// because variables often hold secrets.
pub fn render_config_as_yaml<S: ConfigSection>(
    section: &S,
    values: &ConfiguredValues,
    keys_to_show: ConfigOutputMode,
) -> String {
    let mut root = Mapping::new();
    for (spec, text) in S::keys().into_iter().zip(section.texts()) {
        let text = match keys_to_show {
            ConfigOutputMode::Defaults => spec.default.clone(),
            ConfigOutputMode::Diff if text == spec.default => continue,
            ConfigOutputMode::All | ConfigOutputMode::Diff => {
                values.template(spec.key).map_or_else(|| mask_url_credentials(&text), str::to_owned)
            }
        };
        insert(&mut root, spec.key, to_yaml(&text, &spec));
    }
    if root.is_empty() {
        return "# everything is at its default\n".to_owned();
    }
    yaml_serde::to_string(&root).unwrap_or_else(|error| format!("# cannot be shown: {error}\n"))
}

fn to_yaml(text: &str, spec: &ConfigKeySpec) -> Value {
    match spec.kind {
        // Write a structured value as a YAML block and not as a string. In a string, `${…}` would be expanded as an environment variable
        // when the output is loaded again.
        _ if spec.structured && !text.is_empty() => yaml_serde::from_str(text).unwrap_or_else(|_| Value::from(text)),
        "bool" | "number" | "decimal" => yaml_serde::from_str(text).unwrap_or_else(|_| Value::from(text)),
        "list" if !text.contains("${") => {
            Value::Sequence(text.split(',').filter(|part| !part.is_empty()).map(Value::from).collect())
        }
        _ => Value::from(text),
    }
}

fn insert(map: &mut Mapping, key: &str, value: Value) {
    let Some((head, rest)) = key.split_once('.') else {
        map.insert(Value::from(key), value);
        return;
    };
    let child = map.entry(Value::from(head)).or_insert_with(|| Value::Mapping(Mapping::new()));
    match child {
        Value::Mapping(child) => insert(child, rest, value),
        // The key's prefix, such as `a` of `a.b`, already has a plain value, so nothing can be nested below it. Write the key in its dotted
        // form, which is equivalent.
        _ => {
            map.insert(Value::from(key), value);
        }
    }
}
