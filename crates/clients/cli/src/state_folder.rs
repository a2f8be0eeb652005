//! The folder for files that outlive a command, such as the progress of an import and the SQL history.

use std::path::PathBuf;

/// Returns Flamelake's state folder for the current user.
pub(crate) fn user_state_folder() -> Option<PathBuf> {
    state_folder(|name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from))
}

/// Returns the `flamelake` folder below `XDG_STATE_HOME`, or else below `~/.local/state`. `variable` reads an
/// environment variable.
fn state_folder(variable: impl Fn(&str) -> Option<PathBuf>) -> Option<PathBuf> {
    let folder = variable("XDG_STATE_HOME").or_else(|| Some(variable("HOME")?.join(".local/state")));
    folder.map(|folder| folder.join("flamelake"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_is_in_the_users_folder() {
        let of = |name: &'static str| state_folder(move |wanted| (wanted == name).then(|| PathBuf::from("/x")));
        assert_eq!(of("XDG_STATE_HOME"), Some(PathBuf::from("/x/flamelake")));
        assert_eq!(of("HOME"), Some(PathBuf::from("/x/.local/state/flamelake")));
        assert_eq!(of("OTHER"), None);
    }
}
