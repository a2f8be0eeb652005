//! Escapes names from profiles, so that Markdown, HTML and SVG do not interpret them as markup.

/// Escapes each word of a sentence for Markdown.
pub fn format_words(text: &str) -> String {
    text.split(' ').map(format_text).collect::<Vec<_>>().join(" ")
}

/// Escapes a formatted amount or a single word for Markdown. Even an amount needs this, because its unit can come from a profile and
/// contain any character.
pub(crate) fn format_text(text: &str) -> String {
    let is_plain = |char: char| char.is_alphanumeric() || " ./,:%()+−".contains(char);
    if text.chars().all(is_plain) && !text.contains("://") && !text.contains("www.") {
        text.to_owned()
    } else {
        format_code(text)
    }
}

/// Formats a function name as code that cannot break out of its table cell.
pub fn format_code(name: &str) -> String {
    let plain: String = name
        .chars()
        .map(|char| match char {
            '`' => '\'',
            char if char.is_control() => ' ',
            char => char,
        })
        .collect();
    // In a Markdown table, `|` is escaped as `\|`. If the name already has a backslash before the `|`, the two backslashes would cancel
    // out. So write such a name with HTML entities.
    if plain.contains("\\|") {
        let html = |char: char| if char.is_ascii_punctuation() { format!("&#{};", char as u32) } else { char.into() };
        return format!("<code>{}</code>", plain.chars().map(html).collect::<String>());
    }
    format!("`{}`", plain.replace('|', "\\|"))
}

/// Escapes text for HTML and SVG, also within double quotes. Characters that XML cannot hold become spaces.
pub fn escape_xml(text: &str) -> String {
    let text = text.replace(|char: char| char.is_control() || matches!(char, '\u{fffe}' | '\u{ffff}'), " ");
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
