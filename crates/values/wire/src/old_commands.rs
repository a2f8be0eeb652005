//! Recognises the commands of release 0.6.0 and earlier. They refuse a whole response that has an incident, because they do not know its
//! kind. So the server leaves incidents out for them.

/// The header with which later commands say that they know incidents.
pub const KNOWS_INCIDENTS: (&str, &str) = ("x-flamelake-knows", "incidents");

/// Whether the sender of a request can read incidents. `header` returns the value of the header with a name.
pub fn knows_incidents<'a>(header: impl Fn(&str) -> Option<&'a [u8]>) -> bool {
    let is_our_command = header("user-agent").is_some_and(|agent| agent.starts_with(b"flamelake/"));
    !is_our_command || header(KNOWS_INCIDENTS.0).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_old_commands_are_spared() {
        let knows = |headers: &[(&str, &'static str)]| {
            knows_incidents(|name| headers.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_bytes()))
        };
        assert!(knows(&[]) && knows(&[("user-agent", "curl/8.5.0")]));
        assert!(knows(&[("user-agent", "flamelake/0.7.0"), KNOWS_INCIDENTS]));
        assert!(!knows(&[("user-agent", "flamelake/0.6.0")]));
    }
}
