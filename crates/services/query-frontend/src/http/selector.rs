//! Parses the parameter `query` of the plain HTTP routes, which has the form `profile_type_id{selector}`.

use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{ErrorCode, ProfileType, StatusError, label_name};

/// A parsed `query` parameter, split into the profile type and the label selector.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TypedSelector {
    /// The selected profile type.
    pub profile_type: ProfileType,
    /// The remaining matchers, in selector syntax.
    pub selector: String,
}

impl TypedSelector {
    /// Parses `text`, which must include a profile type. `parameter` is the name to use in error messages.
    pub fn parse(parameter: &str, text: &str) -> Result<Self, StatusError> {
        if text.is_empty() {
            return Err(StatusError::invalid_argument(format!("{parameter:?} is required")));
        }
        let (id, selector) = split(parameter, text)?;
        let Some(id) = id else {
            let why = "it must begin with a profile type: process_cpu:cpu:nanoseconds:cpu:nanoseconds{…}";
            return Err(failed(parameter, why));
        };
        let profile_type = ProfileType::parse(&id).map_err(|error| failed(parameter, &error.to_string()))?;
        Ok(Self { profile_type, selector })
    }
}

/// Splits `text`, which has the form `profile_type_id{selector}`, into the profile type id and the selector. The id is optional, and a
/// missing selector becomes `{}`.
///
/// The id is not parsed as a PromQL metric name, because it can contain other characters, such as a dash.
pub fn split(parameter: &str, text: &str) -> Result<(Option<String>, String), StatusError> {
    let (id, selector) = text.split_at(text.find('{').unwrap_or(text.len()));
    let selector = if selector.is_empty() { "{}" } else { selector };
    let selector = Selector::parse(selector).map_err(|error| failed(parameter, &error.message))?;
    if !id.trim().is_empty() {
        return Ok((Some(id.trim().to_owned()), selector.to_string()));
    }
    let is_type = |matcher: &&Matcher| matcher.name() == label_name::NAME && matcher.op() == MatchOp::Equal;
    let id = selector.matchers().iter().find(is_type);
    let others = selector.matchers().iter().filter(|matcher| Some(*matcher) != id).cloned().collect();
    Ok((id.map(|id| id.value().to_owned()), Selector::from_matchers(others).to_string()))
}

/// Converts a `query` parameter to a selector for a label query. A profile type before the braces becomes a matcher on the type.
pub fn matcher(text: &str) -> String {
    let Ok((Some(id), selector)) = split("query", text) else { return text.to_owned() };
    let (Ok(_), Ok(selector)) = (ProfileType::parse(&id), Selector::parse(&selector)) else { return text.to_owned() };
    let of_type = Matcher::new(label_name::PROFILE_TYPE, MatchOp::Equal, &id);
    let Ok(of_type) = of_type else { return text.to_owned() };
    Selector::from_matchers(selector.matchers().iter().cloned().chain([of_type]).collect()).to_string()
}

fn failed(parameter: &str, why: &str) -> StatusError {
    StatusError::new(ErrorCode::InvalidArgument, format!("failed to parse {parameter:?}: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";

    #[test]
    fn a_question_about_labels_can_name_a_type() {
        let of_type = format!("{{pod=\"a\",__profile_type__=\"{CPU}\"}}");
        assert_eq!(matcher(&format!("{CPU}{{pod=\"a\"}}")), of_type);
        for text in ["{pod=\"a\"}", "cpu{pod=\"a\"}", "{"] {
            assert_eq!(matcher(text), text);
        }
    }

    #[test]
    fn a_type_and_the_rest() {
        for (text, selector) in [
            (format!("{CPU}{{service_name=\"a\", pod=~\"p.*\",}}"), "{service_name=\"a\",pod=~\"p.*\"}"),
            (format!("{{__name__=\"{CPU}\"}}"), "{}"),
            (format!("{CPU}{{}}"), "{}"),
            (CPU.to_owned(), "{}"),
            (format!(" {CPU} {{pod=\"/a/{{id}}\"}}"), "{pod=\"/a/{id}\"}"),
        ] {
            let query = TypedSelector::parse("query", &text).unwrap();
            assert_eq!((query.profile_type.to_string().as_str(), query.selector.as_str()), (CPU, selector), "{text}");
        }
    }

    #[test]
    fn types_of_any_words() {
        for id in ["process_cpu:cpu-clock_sample:count:cpu:nanoseconds", "gpu:SM active.avg:%:2nd:count"] {
            let query = TypedSelector::parse("query", &format!("{id}{{a=\"b\"}}")).unwrap();
            assert_eq!((query.profile_type.to_string().as_str(), query.selector.as_str()), (id, "{a=\"b\"}"));
        }
    }

    #[test]
    fn what_is_no_query_says_which_parameter() {
        for (text, message) in [
            ("", "\"leftQuery\" is required"),
            ("{a=\"b\"}", "failed to parse \"leftQuery\": it must begin with a profile type"),
            ("nope", "failed to parse \"leftQuery\": profile-type selection must be of the form"),
            ("a:b:c:d:e{", "failed to parse \"leftQuery\": "),
        ] {
            let error = TypedSelector::parse("leftQuery", text).unwrap_err();
            assert_eq!(error.code, ErrorCode::InvalidArgument);
            assert!(error.message.starts_with(message), "{text}: {}", error.message);
        }
    }
}
