//! Secret values, and the masking of credentials in URLs.

use std::path::PathBuf;
use std::{fmt, io};

use crate::text_file::{read_text, trim_blank_lines};

/// A password or key. `Debug` and `Display` print asterisks, and only [`Secret::expose`] reveals it.
#[derive(Clone, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(transparent)]
pub struct Secret(String, #[serde(skip)] Option<PathBuf>);

pub(crate) const MASK: &str = "********";

impl Secret {
    /// Wraps `text` as a secret.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into(), None)
    }

    /// Records that the secret was read from `file`.
    pub(crate) fn with_file(self, file: PathBuf) -> Self {
        Self(self.0, Some(file))
    }

    /// Reads the secret's file again, so that a renewed credential is used. A secret without a file stays as it is.
    pub fn reread(&self) -> io::Result<Self> {
        let Some(file) = &self.1 else { return Ok(self.clone()) };
        match trim_blank_lines(&read_text(file)?) {
            // The file is probably being rewritten.
            "" if !self.is_empty() => Err(io::Error::new(io::ErrorKind::InvalidData, "the file is empty")),
            text => Ok(Self(text.to_owned(), self.1.clone())),
        }
    }

    /// Like [`reread`](Self::reread), but returns this version if the file cannot be read. Call it for each request or connection.
    pub fn latest(&self) -> Self {
        self.reread().unwrap_or_else(|_| self.clone())
    }

    /// The secret itself. Call it only where the secret is used.
    pub fn expose(&self) -> &str {
        &self.0
    }

    /// Whether the secret is empty, which means that it is not set.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_empty() { "" } else { MASK })
    }
}

impl fmt::Display for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// Masks the user information and the query values of all URLs in a text, because they often contain passwords and tokens.
pub fn mask_url_credentials(text: &str) -> String {
    let mut shown = String::new();
    let mut rest = text;
    while let Some(at) = rest.find("://") {
        let (before, after) = rest.split_at(at + 3);
        shown.push_str(before);
        let (url, next) = after.split_at(end_of_url(after));
        let authority = url.find(['/', '?', '#']).unwrap_or(url.len());
        let url = match url[..authority].rfind('@') {
            Some(at) => {
                shown.push_str(MASK);
                &url[at..]
            }
            None => url,
        };
        let (path, query) = url.split_at(url.find(['?', '#']).unwrap_or(url.len()));
        shown.push_str(path);
        shown.push_str(&masked_query(query));
        rest = next;
    }
    shown + rest
}

/// Finds the end of a URL. Commas separate URLs in a list but may also occur inside one, so a comma ends it only if a scheme follows.
fn end_of_url(text: &str) -> usize {
    let is_scheme = |text: &str| {
        text.split_once("://")
            .is_some_and(|(scheme, _)| scheme.chars().all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c)))
    };
    let ends =
        |(at, char): (usize, char)| char.is_whitespace() || (char == ',' && is_scheme(text[at + 1..].trim_start()));
    text.char_indices().find(|found| ends(*found)).map_or(text.len(), |(at, _)| at)
}

/// Masks the values but keeps the names, which show what was set: `?name=********&…`.
fn masked_query(query: &str) -> String {
    let mut shown = String::new();
    for part in query.split_inclusive(['?', '#', '&', ';']) {
        let (part, end) = match part.char_indices().next_back() {
            Some((at, '?' | '#' | '&' | ';')) => part.split_at(at),
            _ => (part, ""),
        };
        match part.split_once('=') {
            Some((name, value)) if !value.is_empty() => shown.extend([name, "=", MASK]),
            Some((name, _)) => shown.extend([name, "="]),
            None if part.is_empty() => {}
            None => shown.push_str(MASK),
        }
        shown.push_str(end);
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_follows_its_file_but_not_into_emptiness() {
        let file = std::env::temp_dir().join(format!("flamelake-secret-{}", std::process::id()));
        let secret = Secret::new("old").with_file(file.clone());
        for (text, latest) in [("new\n", "new"), ("\n", "old")] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(secret.latest().expose(), latest);
        }
        std::fs::remove_file(&file).unwrap();
        assert!(secret.reread().is_err());
    }

    #[test]
    fn urls_are_shown_without_their_passwords() {
        for (given, shown) in [
            ("https://a.org/x@y", "https://a.org/x@y"),
            ("https://ann:canary@a.org/x", "https://********@a.org/x"),
            ("https://canary@a.org:80,http://b.org", "https://********@a.org:80,http://b.org"),
            ("http://b.org, https://ann:can@ary@a.org", "http://b.org, https://********@a.org"),
            ("no url: ann@a.org", "no url: ann@a.org"),
            ("https://a.org/x?token=canary", "https://a.org/x?token=********"),
            ("https://a.org?canary", "https://a.org?********"),
            ("https://a.org/?a=&key=can,ary&b=c#t=canary", "https://a.org/?a=&key=********&b=********#t=********"),
            (
                "https://a.org/?k=canary,http://b.org/x?y=canary, and more",
                "https://a.org/?k=********,http://b.org/x?y=******** and more",
            ),
        ] {
            assert_eq!(mask_url_credentials(given), shown);
        }
    }
}
