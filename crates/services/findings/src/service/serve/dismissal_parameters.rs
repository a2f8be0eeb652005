//! Reads the parameters of a request that dismisses or restores. A dismissal turns the pager off, so no part of the request may be
//! overlooked: a duration that is not read would last for ever.

use flamelake_model::StatusError;
use flamelake_wire::parameters::{FindingsApiParameters, parameters_from_pairs};
use serde_json::{Map, Value};

/// The parameters of these requests. The last three filter the list in the answer.
const NAMES: [&str; 9] = ["id", "service", "environment", "duration", "for_good", "reason", "state", "kind", "limit"];
/// If one of these is missing, a dismissal is longer or wider. An empty one is probably a variable that was not set.
const NOT_EMPTY: [&str; 2] = ["duration", "environment"];

/// Reads the `query` string, and a form or a JSON object in the `body`.
pub(super) fn read_dismissal_parameters(query: &str, body: &[u8]) -> Result<FindingsApiParameters, StatusError> {
    let mut pairs = parse_form(query.as_bytes());
    let body = body.trim_ascii();
    // `curl -d` calls JSON a form, so the content type proves nothing.
    pairs.extend(if body.starts_with(b"{") { parse_object(body)? } else { parse_form(body) });
    for (name, value) in &pairs {
        let problem = if !NAMES.contains(&name.as_str()) {
            "is unknown: use id or service, and environment, duration, for_good or reason"
        } else if value.trim().is_empty() && NOT_EMPTY.contains(&name.as_str()) {
            "is empty: give it a value, or leave it out"
        } else if pairs.iter().find(|(other, _)| other == name).is_some_and(|(_, first)| first != value) {
            "has several values: give it once"
        } else {
            continue;
        };
        let name: String = name.chars().take(100).collect();
        return Err(StatusError::invalid_argument(format!("the parameter {name:?} {problem}")));
    }
    Ok(parameters_from_pairs(&pairs))
}

/// Returns the id of a finding, also if the user has pasted its link.
pub(super) fn find_id(text: &str) -> &str {
    let mut parts = text.split(['?', '&', '#', '>', ' ']);
    parts.find_map(|part| part.strip_prefix("finding=")).unwrap_or(text).trim()
}

fn parse_form(text: &[u8]) -> Vec<(String, String)> {
    url::form_urlencoded::parse(text).into_owned().collect()
}

fn parse_object(body: &[u8]) -> Result<Vec<(String, String)>, StatusError> {
    let fields: Map<String, Value> = serde_json::from_slice(body)
        .map_err(|error| StatusError::invalid_argument(format!("the body is not a valid JSON object: {error}")))?;
    let to_text = |value: Value| match value {
        Value::String(text) => text,
        Value::Null => String::new(),
        other => other.to_string(),
    };
    Ok(fields.into_iter().map(|(name, value)| (name, to_text(value))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_duration(query: &str, body: &str) -> Result<String, String> {
        read_dismissal_parameters(query, body.as_bytes()).map(|it| it.duration).map_err(|error| error.message)
    }

    #[test]
    fn a_duration_is_read_wherever_it_is() {
        for (query, body) in [
            ("service=a&duration=2h&reason=", "{}"),
            ("service=a", "duration=2h&reason=backup\n"),
            ("", r#" {"service": "a", "duration": "2h", "for_good": false}"#),
            ("duration=2h", "duration=2h"),
        ] {
            assert_eq!(read_duration(query, body).as_deref(), Ok("2h"), "{query} {body}");
        }
    }

    #[test]
    fn an_end_that_would_be_overlooked_is_refused() {
        for (query, body, problem) in [
            ("duration=", "", "is empty"),
            ("", r#"{"duration": null}"#, "is empty"),
            ("environment=+", "", "is empty"),
            ("for=2h", "", "is unknown"),
            ("until=now%2B2h", "", "is unknown"),
            ("", r#"{"endsAt": "2027-01-01T00:00:00Z"}"#, "is unknown"),
            ("", "2h", "is unknown"),
            ("duration=2h", "duration=7d", "has several values"),
            ("", r#"{"duration": "2h""#, "not a valid JSON"),
        ] {
            assert!(read_duration(query, body).unwrap_err().contains(problem), "{query} {body}");
        }
    }

    #[test]
    fn a_link_stands_for_its_id() {
        for text in ["1f", " 1f\n", "http://a/?view=finding&finding=1f&tenant=b", "<http://a/?finding=1f>"] {
            assert_eq!(find_id(text), "1f", "{text}");
        }
    }
}
