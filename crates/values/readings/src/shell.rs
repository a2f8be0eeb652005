//! Quotes user-supplied text for shell commands that users copy and paste.

/// Quotes a word for a POSIX shell, unless it needs no quotes.
pub fn quote_for_shell(text: &str) -> String {
    let is_plain = text.chars().all(|char| char.is_ascii_alphanumeric() || "-_.:/".contains(char));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}
