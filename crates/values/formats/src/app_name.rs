//! Parses the query parameter `name`: `app.name{key=value,key2=value2}` (docs/compatibility/ingest.md#post-ingest).

use std::borrow::Cow;
use std::collections::BTreeMap;

use flamelake_model::label_name;

/// An application name with its labels, as sent in the query parameter `name` of `/ingest`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppName {
    /// The application name, which is the part before the braces.
    pub app: String,
    /// The labels inside the braces. If a name is repeated, the last value wins.
    pub labels: BTreeMap<String, String>,
}

impl AppName {
    /// Parses `app.name{key=value}`. The error is a message for the client.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (app, labels) = text.split_once('{').map_or((text, ""), |(app, labels)| (app, labels));
        let mut name = Self { app: checked_app(app.trim())?.to_owned(), labels: BTreeMap::new() };
        // Parse the labels leniently. Ignore any text after the closing brace, and keep the last label even if the closing brace is
        // missing.
        let mut rest = Some(labels);
        while let Some(labels) = rest {
            let end = labels.find(['=', ',', '}']).unwrap_or(labels.len());
            let key = labels[..end].trim();
            let (value, after) = labels[end..].strip_prefix('=').map_or_else(|| (String::new(), &labels[end..]), value);
            if !key.is_empty() || labels[end..].starts_with('=') {
                name.labels.insert(checked_label(key)?.to_owned(), value);
            }
            rest = after.strip_prefix(',');
        }
        if let Some(app) = name.labels.remove(label_name::NAME).filter(|app| !app.is_empty()) {
            name.app = checked_app(&app)?.to_owned();
        }
        Ok(name)
    }
}

/// Reads a label value up to the next comma or closing brace, and returns it with the remaining
/// text. The value may be quoted as in selectors: `{pod="a,b"}`.
fn value(text: &str) -> (String, &str) {
    quoted(text.trim_start()).unwrap_or_else(|| {
        let (value, rest) = text.split_at(text.find([',', '}']).unwrap_or(text.len()));
        (value.trim().to_owned(), rest)
    })
}

/// Reads a quoted value. `None` unless the quotes enclose the whole value; other quotes are literal characters.
fn quoted(text: &str) -> Option<(String, &str)> {
    let inner = text.strip_prefix('"')?;
    let mut value = String::new();
    let mut chars = inner.char_indices().peekable();
    while let Some((at, c)) = chars.next() {
        if c == '"' {
            let rest = inner[at + 1..].trim_start();
            return (rest.is_empty() || rest.starts_with([',', '}'])).then_some((value, rest));
        }
        let escaped = chars.next_if(|(_, next)| c == '\\' && matches!(next, '"' | '\\'));
        value.push(escaped.map_or(c, |(_, next)| next));
    }
    None
}

/// Formats a label value for use in an application name. Quotes the value if the parser would
/// otherwise end it early, or strip its quotes or spaces.
pub fn quote_label_value(value: &str) -> Cow<'_, str> {
    if !value.contains([',', '}']) && !value.starts_with('"') && value.trim() == value {
        return Cow::Borrowed(value);
    }
    Cow::Owned(format!("\"{}\"", value.replace('\\', r"\\").replace('"', r#"\""#)))
}

fn checked_app(app: &str) -> Result<&str, String> {
    if app.is_empty() {
        return Err("the parameter `name` has no service name: set it, as in name=my-service{env=prod}".to_owned());
    }
    match app.chars().find(|c| !(c.is_ascii_alphanumeric() || "_./-".contains(*c))) {
        Some(c) => Err(format!(
            "invalid service name `{}` in the parameter `name`: {c:?} is not allowed. Use only A-Z, a-z, 0-9 and _ . / -",
            truncate_for_error(app)
        )),
        None => Ok(app),
    }
}

fn checked_label(name: &str) -> Result<&str, String> {
    if name.is_empty() {
        return Err(
            "a label in the parameter `name` has no key: write labels as in name=my-service{env=prod}".to_owned()
        );
    }
    match name.chars().find(|c| !(c.is_ascii_alphanumeric() || "_.".contains(*c))) {
        Some(c) => Err(format!(
            "invalid label name `{}` in the parameter `name`: {c:?} is not allowed. Use only A-Z, a-z, 0-9, underscores and dots",
            truncate_for_error(name)
        )),
        None => Ok(name),
    }
}

/// Truncates a name, so that a hostile one cannot inflate the error response.
fn truncate_for_error(text: &str) -> &str {
    &text[..text.floor_char_boundary(256)]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<String, String> {
        AppName::parse(text).map(|name| format!("{} {:?}", name.app, name.labels))
    }

    #[test]
    fn names_with_labels() {
        assert_eq!(parse(" my.app-1/x "), Ok("my.app-1/x {}".to_owned()));
        assert_eq!(parse("a{b = c d , e=f=g,b=h}rest"), Ok(r#"a {"b": "h", "e": "f=g"}"#.to_owned()));
        assert_eq!(parse("a{b=c"), Ok(r#"a {"b": "c"}"#.to_owned()));
        assert_eq!(parse("a{__name__=z}"), Ok("z {}".to_owned()));
        assert_eq!(parse("a{}"), Ok("a {}".to_owned()));
        assert_eq!(parse("a{,b=c,,}"), Ok(r#"a {"b": "c"}"#.to_owned()));
    }

    #[test]
    fn values_may_be_quoted_as_in_selectors() {
        assert_eq!(parse(r#"a{b="c", d = "e,f}" ,g=h}"#), Ok(r#"a {"b": "c", "d": "e,f}", "g": "h"}"#.to_owned()));
        assert_eq!(parse(r#"a{b="say \"x\" \\ C:\temp"}"#), Ok(r#"a {"b": "say \"x\" \\ C:\\temp"}"#.to_owned()));
        assert_eq!(parse(r#"a{b="",c="d"#), Ok(r#"a {"b": "", "c": "\"d"}"#.to_owned()));
        // Quotes that do not enclose the whole value are literal.
        assert_eq!(parse(r#"a{b=5"x,c="d"e}"#), Ok(r#"a {"b": "5\"x", "c": "\"d\"e"}"#.to_owned()));
    }

    #[test]
    fn what_is_written_is_read() {
        for value in ["", "a b", "a,b}", " a ", "\"", "\"a\"", "a\"", "C:\\,", "\\\",\\", "a=b{c}"] {
            let name = AppName::parse(&format!("app{{k={},l=m}}", quote_label_value(value))).unwrap();
            assert_eq!((name.labels["k"].as_str(), name.labels["l"].as_str()), (value, "m"));
        }
    }

    #[test]
    fn what_is_none_is_refused() {
        assert_eq!(
            parse(""),
            Err("the parameter `name` has no service name: set it, as in name=my-service{env=prod}".to_owned())
        );
        assert_eq!(
            parse("{a=b}"),
            Err("the parameter `name` has no service name: set it, as in name=my-service{env=prod}".to_owned())
        );
        assert_eq!(parse("a b"), Err("invalid service name `a b` in the parameter `name`: ' ' is not allowed. Use only A-Z, a-z, 0-9 and _ . / -".to_owned()));
        assert_eq!(
            parse("a{=b}"),
            Err("a label in the parameter `name` has no key: write labels as in name=my-service{env=prod}".to_owned())
        );
        assert_eq!(parse("a{ö=b}"), Err("invalid label name `ö` in the parameter `name`: 'ö' is not allowed. Use only A-Z, a-z, 0-9, underscores and dots".to_owned()));
    }
}
