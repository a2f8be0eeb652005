//! Finds the functions that match a partial name typed by a user.

/// Returns the names that `partial_name` may refer to, in their given order. The first of these rules that matches anything decides:
///
/// 1. The name equals the text.
/// 2. The name ends with the text, as defined by [`ends_with_name_segment`].
/// 3. The name contains the text, ignoring case.
pub fn find_best_matching_names<'a>(names: &[&'a str], partial_name: &str) -> Vec<&'a str> {
    let lower = partial_name.to_lowercase();
    let rules: [&dyn Fn(&str) -> bool; 3] =
        [&|name| name == partial_name, &|name| ends_with_name_segment(name, partial_name), &|name| {
            name.to_lowercase().contains(&lower)
        }];
    let mut matches = rules.into_iter().map(|rule| names.iter().copied().filter(|name| rule(name)).collect::<Vec<_>>());
    matches.find(|names| !names.is_empty()).unwrap_or_default()
}

/// Whether a qualified name ends with `segment` after a separator: `Marshal` matches `json.Marshal`, but not `json.reMarshal`.
pub fn ends_with_name_segment(function_name: &str, segment: &str) -> bool {
    function_name.strip_suffix(segment).is_some_and(|before| before.ends_with(|c: char| !c.is_alphanumeric()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_function_is_found_by_a_part_of_its_name() {
        let names = ["json.Marshal", "reMarshalled", "d", "xml.Marshal"];
        for (text, expected) in [
            ("xml.Marshal", &["xml.Marshal"][..]),
            ("Marshal", &["json.Marshal", "xml.Marshal"]),
            ("marsh", &["json.Marshal", "reMarshalled", "xml.Marshal"]),
            ("nothing", &[]),
        ] {
            assert_eq!(find_best_matching_names(&names, text), expected, "{text}");
        }
    }
}
