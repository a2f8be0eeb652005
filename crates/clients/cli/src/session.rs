//! The file in which `flamelake login` keeps one session per server.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use flamelake_config::Secret;

/// The path of the file, below `XDG_CONFIG_HOME` or else `~/.config`.
fn file() -> Option<PathBuf> {
    let folder = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let config = folder("XDG_CONFIG_HOME").or_else(|| Some(folder("HOME")?.join(".config")))?;
    Some(config.join("flamelake/sessions.json"))
}

fn read(file: &Path) -> BTreeMap<String, String> {
    std::fs::read(file).ok().and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default()
}

/// Returns the saved session for a server, if there is one.
pub(crate) fn load(url: &str) -> Option<Secret> {
    read(&file()?).remove(url.trim_end_matches('/')).map(Secret::new)
}

/// Saves the session for a server, or deletes it if `session` is `None`. Returns the path of the file, which only its owner can read.
pub(crate) fn save(url: &str, session: Option<String>) -> anyhow::Result<PathBuf> {
    let Some(file) = file() else { bail!("cannot save the session: set HOME or XDG_CONFIG_HOME") };
    let mut sessions = read(&file);
    sessions.remove(url);
    sessions.extend(session.map(|session| (url.to_owned(), session)));
    let folder = file.parent().context("internal error: the session file's path has no parent folder")?;
    std::fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    let new = file.with_extension("new");
    let mut options = std::fs::OpenOptions::new();
    let mut text = options.write(true).create(true).truncate(true).mode(0o600).open(&new)?;
    text.write_all(serde_json::to_string_pretty(&sessions)?.as_bytes())?;
    std::fs::rename(&new, &file)
        .with_context(|| format!("cannot write {} to save the login session", file.display()))?;
    Ok(file)
}
