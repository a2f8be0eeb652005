//! Keeps the details of a failure, such as the bucket's address and the keys of objects, from the clients of a server.
//!
//! An error marks such parts of its message with [`private`]. Logs and commands print them. When a server turns the error into a
//! [`StatusError`](crate::StatusError), it gets general words in their place, and an id under which the server has logged the whole text.
//! So every interface is covered, also the notes and stored results that quote an error.

use std::cell::Cell;
use std::error::Error;
use std::fmt::{self, Display};
use std::sync::OnceLock;

/// Logs the whole text of an error and returns its id. It is not set in commands, whose user is the operator.
static LOG_DETAILS: OnceLock<fn(&str) -> String> = OnceLock::new();

thread_local! {
    /// Whether this thread is writing a message for a client. `Display` has no parameter that would reach a nested error.
    static IS_FOR_CLIENT: Cell<bool> = const { Cell::new(false) };
}

/// From now on, this process keeps private details from clients. `log_details` must log the text that it gets, and return an id for it.
pub fn hide_private_details(log_details: fn(&str) -> String) {
    LOG_DETAILS.get_or_init(|| log_details);
}

/// Displays `detail`, but `general` in a message for a client. The causes of an error that has such a part are private too.
pub fn private(detail: impl Display, general: &'static str) -> impl Display {
    fmt::from_fn(move |f| if IS_FOR_CLIENT.get() { f.write_str(general) } else { detail.fmt(f) })
}

/// Returns a text without its [`private`] parts.
pub fn text_for_client(text: impl Display) -> String {
    describe(&[&text], LOG_DETAILS.get().copied())
}

/// Returns an error and its causes as one line, without their [`private`] parts.
pub fn error_for_client(error: &dyn Error) -> String {
    let causes = std::iter::successors(Some(error), |&error| error.source());
    describe(&causes.map(|cause| cause as &dyn Display).collect::<Vec<_>>(), LOG_DETAILS.get().copied())
}

fn describe(chain: &[&dyn Display], log_details: Option<fn(&str) -> String>) -> String {
    let mut texts: Vec<_> = chain.iter().map(ToString::to_string).collect();
    let whole = join(&texts);
    let Some(log_details) = log_details else { return whole };
    let mut general = chain.iter().map(|link| write_for_client(link)).enumerate();
    let Some((at, last)) = general.find(|(at, text)| *text != texts[*at]) else { return whole };
    texts.truncate(at);
    texts.push(last);
    format!("{} (the server logs have the details under error_id={})", join(&texts), log_details(&whole))
}

fn write_for_client(text: &dyn Display) -> String {
    let before = IS_FOR_CLIENT.replace(true);
    let text = text.to_string();
    IS_FOR_CLIENT.set(before);
    text
}

/// Leaves out a cause that its error has already quoted.
fn join(texts: &[String]) -> String {
    texts.iter().fold(String::new(), |line, text| match line.as_str() {
        "" => text.clone(),
        said if said.ends_with(text) => line,
        said => format!("{said}: {text}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(whole: &str) -> String {
        assert_eq!(whole, "cannot query: cannot read tenants/a/1: http://s3/bucket");
        "7".to_owned()
    }

    #[test]
    fn a_client_gets_neither_a_private_part_nor_its_causes() {
        let key = private("tenants/a/1", "an object");
        let failure = format_args!("cannot read {key}");
        let chain: [&dyn Display; 3] = [&"cannot query", &failure, &"http://s3/bucket"];
        assert_eq!(
            describe(&chain, Some(log)),
            "cannot query: cannot read an object (the server logs have the details under error_id=7)"
        );
        assert_eq!(describe(&chain, None), "cannot query: cannot read tenants/a/1: http://s3/bucket");
    }

    #[test]
    fn other_errors_stay_whole_and_are_not_logged() {
        assert_eq!(describe(&[&"invalid: too long", &"too long", &"by 3"], Some(log)), "invalid: too long: by 3");
    }
}
