//! Builds a selector from what people and assistants write: `shop`, `shop pod=a`, `service_name=shop,pod=~a.*`, or a complete selector in
//! braces.

use flamelake_model::label_name::{self, SERVICE_NAME};
use flamelake_model::quotes::split_curly_quoted;
use flamelake_model::selector::{MatchOp, Matcher, Selector, quote, unquote};

/// The operators of matchers. Longer ones come first, so that `=~` is not read as `=`.
const OPERATORS: [&str; 5] = ["=~", "!~", "!=", "==", "="];

/// Combines service names such as `shop` and label matchers such as `pod=a` into one selector. A single selector in braces is passed on
/// unchanged, for the server to parse.
pub fn build_label_selector<'a>(
    service_names_or_label_matchers: impl IntoIterator<Item = &'a str>,
) -> Result<String, String> {
    let words: Vec<&str> =
        service_names_or_label_matchers.into_iter().map(str::trim).filter(|word| *word != "{}").collect();
    match words[..] {
        [] => Ok("{}".to_owned()),
        [one] if is_whole(one) && loose_matchers(one).is_none() => Ok(one.to_owned()),
        _ => {
            let parts: Vec<String> = words.iter().map(|word| matchers(word)).collect::<Result<_, _>>()?;
            Ok(format!("{{{}}}", parts.join(", ")))
        }
    }
}

/// Whether an argument is a complete selector, `{…}` or `name{…}`. A matcher such as `pod=~a{2}` is not.
fn is_whole(word: &str) -> bool {
    word.ends_with('}') && word.split_once('{').is_some_and(|(name, _)| !name.contains(['=', '~']))
}

/// Converts a selector with relaxed syntax, such as `{pod=a}` without quotes, to valid label matchers. Returns `None` if `word` is already
/// a valid selector or cannot be converted.
fn loose_matchers(word: &str) -> Option<String> {
    let inner = word
        .strip_prefix('{')?
        .strip_suffix('}')
        .filter(|inner| inner.contains('=') && Selector::parse(word).is_err())?;
    matchers(inner.trim()).ok()
}

/// Converts one argument, such as `shop` or `pod=a`, to label matchers without the surrounding braces. For example, `shop` becomes
/// `service_name="shop"`.
fn matchers(word: &str) -> Result<String, String> {
    if let Some(matchers) = loose_matchers(word) {
        return Ok(matchers);
    }
    if is_whole(word) {
        let whole = Selector::parse(word).map_err(|error| format!("{word}: {}", error.message))?.to_string();
        return Ok(whole[1..whole.len() - 1].to_owned());
    }
    if word.is_empty() {
        return Err("an empty argument does not select series: write a service name, or LABEL=VALUE".to_owned());
    }
    if !word.contains(['=', '~']) {
        let service = split_curly_quoted(word).filter(|(_, rest)| rest.is_empty()).map_or(word, |(inside, _)| inside);
        return Ok(format!("{SERVICE_NAME}={}", quote(service)));
    }
    let mut out = Vec::new();
    let mut rest = word;
    while !rest.is_empty() {
        let wrong = || format!("{rest:?} does not select series: write a service, or LABEL=VALUE");
        let (name, after) = name(rest).ok_or_else(wrong)?;
        if let Some((service, _)) = name.rsplit_once(',').filter(|_| !name.starts_with('"')) {
            out.push(format!("{SERVICE_NAME}={}", quote(service.trim())));
            rest = &rest[service.len() + 1..];
            continue;
        }
        let operator = OPERATORS.into_iter().find(|operator| after.starts_with(operator)).ok_or_else(wrong)?;
        let (value, after) = value(after[operator.len()..].trim_start()).ok_or_else(wrong)?;
        let is_plain = name.starts_with('"') || name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let name = if is_plain { name.to_owned() } else { quote(name) };
        out.push(format!("{name}{}{value}", if operator == "==" { "=" } else { operator }));
        rest = after;
    }
    Ok(out.join(", "))
}

/// Splits a text into the label name at its start and the rest.
fn name(text: &str) -> Option<(&str, &str)> {
    let (name, after) = text.split_at(text.find(['=', '!'])?);
    Some((name.trim(), after)).filter(|(name, _)| !name.is_empty())
}

/// Parses the label value at the start of `text`, which may or may not be quoted. Returns the value rewritten in double quotes, and the
/// remaining text without the separating comma.
fn value(text: &str) -> Option<(String, &str)> {
    if let Some((value, rest)) = split_curly_quoted(text) {
        return Some((quote(value), rest.trim_start_matches([',', ' '])));
    }
    if !text.starts_with(['"', '\'', '`']) {
        let (value, rest) = text.split_at(end_of_value(text));
        return Some((quote(value.trim_end()), rest.strip_prefix(',').unwrap_or(rest)));
    }
    let unquoted = unquote(text).ok()?;
    let rest = text[unquoted.consumed_bytes..].trim_start();
    let is_separated = rest.is_empty() || rest.len() < text.len() - unquoted.consumed_bytes;
    Some((quote(&unquoted.text), rest.strip_prefix(',').or(is_separated.then_some(rest))?))
}

/// Finds the end of an unquoted label value. A value can contain commas and spaces, as in `a{1,3}` and `GET /`. So a comma or space ends
/// the value only if another `LABEL=` or the end of the text follows.
fn end_of_value(text: &str) -> usize {
    let is_matcher = |rest: &str| {
        let operator = |after: &str| OPERATORS.into_iter().any(|operator| after.starts_with(operator));
        name(rest).is_some_and(|(name, after)| !name.contains([',', ' ']) && operator(after))
    };
    let ends = |at: &usize| text[at + 1..].trim().is_empty() || is_matcher(&text[at + 1..]);
    text.match_indices([',', ' ']).map(|(at, _)| at).find(ends).unwrap_or(text.len())
}

/// Adds the matchers of `overriding_selector` to `selector`, replacing those for the same label. For example, `version=1` replaces
/// `version="2"`.
pub fn override_label_matchers(selector: &str, overriding_selector: &str) -> Result<String, String> {
    let parse = |text: &str| Selector::parse(text).map_err(|error| format!("{text}: {}", error.message));
    let own = parse(selector)?;
    let overriding_selector = parse(overriding_selector)?;
    let is_replaced =
        |matcher: &&Matcher| overriding_selector.matchers().iter().any(|one| one.name() == matcher.name());
    let kept = own.matchers().iter().filter(|matcher| !is_replaced(matcher));
    Ok(Selector::from_matchers(kept.chain(overriding_selector.matchers()).cloned().collect()).to_string())
}

/// Lists the service names in a selector's `service_name="…"` matchers. Other operators, such as `=~`, do not count.
pub fn selected_service_names(selector: &str) -> Vec<String> {
    let Ok(selector) = Selector::parse(selector) else { return Vec::new() };
    let named = selector.matchers().iter().filter(|one| one.name() == SERVICE_NAME && one.op() == MatchOp::Equal);
    named.map(|matcher| matcher.value().to_owned()).collect()
}

/// Lists the values in a selector that the user probably meant as `service_name`. For example, it returns `shop` for `shop{pod="a"}` and
/// for `service=shop`.
pub fn guess_intended_service_names(selector: &str) -> Vec<String> {
    let Ok(selector) = Selector::parse(selector) else { return Vec::new() };
    let is_meant =
        |one: &&Matcher| [label_name::NAME, "service", "app"].contains(&one.name()) && one.op() == MatchOp::Equal;
    selector.matchers().iter().filter(is_meant).map(|matcher| matcher.value().to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_select_series() {
        for (words, expected) in [
            (&[][..], "{}"),
            (&["{}", "shop"], r#"{service_name="shop"}"#),
            (&["shop", "pod=a"], r#"{service_name="shop", pod="a"}"#),
            (&["service_name=shop"], r#"{service_name="shop"}"#),
            (&["a=b,c!=d,e=~f.*|g,h!~i"], r#"{a="b", c!="d", e=~"f.*|g", h!~"i"}"#),
            (&[r#"a="b,\"c", d = "e""#], r#"{a="b,\"c", d="e"}"#),
            (&[r#"a==b c='d' e=GET /f"#], r#"{a="b", c="d", e="GET /f"}"#),
            (&["{a=b}"], r#"{a="b"}"#),
            (&["“shop”", "pod!=“shop-1”, a=‘b c’"], r#"{service_name="shop", pod!="shop-1", a="b c"}"#),
            (&["{a=“b”}"], r#"{a="b"}"#),
            (&["a=b=c"], r#"{a="b=c"}"#),
            (&[r#"q"uote"#], r#"{service_name="q\"uote"}"#),
            (&["a="], r#"{a=""}"#),
            (&["a=~b{2}"], r#"{a=~"b{2}"}"#),
            (&["a=~b{1,3},c=d, e"], r#"{a=~"b{1,3}", c="d, e"}"#),
            (&["shop,pod=a,"], r#"{service_name="shop", pod="a"}"#),
            (&["k8s.pod.name=a", "\"app-tier\"!=b"], r#"{"k8s.pod.name"="a", "app-tier"!="b"}"#),
            (&[" {a=\"b\", } "], "{a=\"b\", }"),
            (&["{a=\"b\", }", "shop"], r#"{a="b", service_name="shop"}"#),
            (&["cpu{a=\"b\"}"], "cpu{a=\"b\"}"),
        ] {
            let found = build_label_selector(words.iter().copied()).unwrap();
            assert_eq!(found, expected);
            assert!(Selector::parse(&found).is_ok(), "{found}");
        }
        for bad in ["", "=b", "a~b", "a=\"b", "a=\"b\"c"] {
            assert!(build_label_selector([bad]).is_err(), "{bad}");
        }
    }

    #[test]
    fn what_is_compared_with_replaces_labels() {
        let of = |other| override_label_matchers(r#"{service_name="shop", version="2"}"#, other).unwrap();
        assert_eq!(of(r#"{version="1"}"#), r#"{service_name="shop",version="1"}"#);
        assert_eq!(of(r#"{service_name="cart"}"#), r#"{version="2",service_name="cart"}"#);
        assert_eq!(of(r#"{pod="a"}"#), r#"{service_name="shop",version="2",pod="a"}"#);
        assert!(override_label_matchers("{", "{}").is_err());
        assert_eq!(selected_service_names(r#"{service_name="a", x="y", service_name=~"b"}"#), ["a"]);
        assert_eq!(guess_intended_service_names(r#"shop{service="cart", x="y"}"#), ["shop", "cart"]);
    }
}
