//! Parses the arguments of `flamelake admin backup`, `snapshots`, `restore` and `blocks repair`.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::bail;
use flamelake_backup::ChangesToUndo;
use flamelake_block::meta::Ulid;
use flamelake_cli::{ErrorWithExitCode, parse_time};
use flamelake_config::{CommandLineFlags, parse_duration};
use flamelake_model::{NamePattern, TenantId, TenantSelector};

use super::now_ms;

/// A parsed backup command, without the flags that locate the storage and the backup.
#[derive(Debug)]
pub(crate) struct Command {
    pub(super) tenants: BTreeSet<TenantId>,
    /// Patterns for further tenants. If there are neither tenants nor patterns, the command is for all tenants.
    pub(super) patterns: Vec<NamePattern>,
    pub(super) action: Action,
}

#[derive(Debug)]
pub(super) enum Action {
    Backup(BackupFlags),
    List { is_json: bool },
    Restore { at_ms: Option<i64>, new_name: Option<TenantId>, undo: ChangesToUndo },
    Repair { tenant: TenantId, block: Option<Ulid>, at_ms: Option<i64> },
}

#[derive(Clone, Copy, Debug)]
pub(super) struct BackupFlags {
    pub(super) keep: Option<Duration>,
    pub(super) force_replace: bool,
    pub(super) verify_all: bool,
    /// Whether alerts should expect regular backups of the selected tenants to this backup location. `--no-alerts` sets it to false.
    pub(super) is_watched: bool,
}

impl Command {
    /// Parses a backup command, and removes its flags from `flags`. Returns `None` if `words` name a different command.
    pub(crate) fn take(words: &[&str], flags: &mut CommandLineFlags) -> anyhow::Result<Option<Self>> {
        if let ["blocks", "repair", arguments @ ..] = words {
            return Ok(Some(Self {
                tenants: BTreeSet::new(),
                patterns: Vec::new(),
                action: take_repair(arguments, flags)?,
            }));
        }
        let action = match words.first() {
            Some(&"backup") => take_backup(flags)?,
            Some(&"restore") => take_restore(flags)?,
            Some(&"snapshots") => match flags.take_flag_value("output").map(|it| it.to_ascii_lowercase()).as_deref() {
                None | Some("text" | "table") => Action::List { is_json: false },
                Some("json") => Action::List { is_json: true },
                Some(other) => bail!(ErrorWithExitCode::Usage(format!("--output {other:?}: expected text or json"))),
            },
            _ => return Ok(None),
        };
        let (mut tenants, mut patterns) = (BTreeSet::new(), Vec::new());
        for word in &words[1..] {
            match TenantSelector::parse(word) {
                Ok(TenantSelector::Name(tenant)) => _ = tenants.insert(tenant),
                Ok(TenantSelector::Pattern(pattern)) => patterns.push(pattern),
                Err(error) => bail!(ErrorWithExitCode::usage_error(format!("tenant {word:?}: {error}"))),
            }
        }
        if matches!(action, Action::Restore { new_name: Some(_), .. }) && (tenants.len() != 1 || !patterns.is_empty()) {
            bail!(ErrorWithExitCode::usage_error(
                "--as requires exactly one tenant: write flamelake admin restore TENANT --as NAME"
            ));
        }
        Ok(Some(Self { tenants, patterns, action }))
    }
}

fn take_backup(flags: &mut CommandLineFlags) -> anyhow::Result<Action> {
    let parse = |text: String| {
        parse_duration(&text.to_ascii_lowercase()).ok_or_else(|| {
            ErrorWithExitCode::usage_error(format!(
                "--keep {text:?}: expected a duration such as 7d, or 0 for one snapshot"
            ))
        })
    };
    Ok(Action::Backup(BackupFlags {
        keep: flags.take_flag_value("keep").map(parse).transpose()?,
        force_replace: take_switch(flags, "replace")?,
        verify_all: take_switch(flags, "verify")?,
        is_watched: !take_switch(flags, "no-alerts")?,
    }))
}

fn take_restore(flags: &mut CommandLineFlags) -> anyhow::Result<Action> {
    let mut undo = ChangesToUndo::default();
    for (_, text) in flags.given.extract_if(.., |(key, _)| key == "undo") {
        undo.add_from_cli_argument(&text).map_err(ErrorWithExitCode::usage_error)?;
    }
    Ok(Action::Restore {
        at_ms: take_snapshot_time(flags)?,
        new_name: flags.take_flag_value("as").map(|name| parse_tenant(&name)).transpose()?,
        undo,
    })
}

fn take_repair(arguments: &[&str], flags: &mut CommandLineFlags) -> anyhow::Result<Action> {
    let parse_block = |id: &str| {
        Ulid::from_string(id).map_err(|error| ErrorWithExitCode::usage_error(format!("block {id:?}: {error}")))
    };
    let (tenant, block) = match arguments {
        [tenant] => (tenant, None),
        [tenant, block] => (tenant, Some(parse_block(block)?)),
        _ => bail!(ErrorWithExitCode::usage_error("write flamelake admin blocks repair TENANT [BLOCK]")),
    };
    Ok(Action::Repair { tenant: parse_tenant(tenant)?, block, at_ms: take_snapshot_time(flags)? })
}

fn take_snapshot_time(flags: &mut CommandLineFlags) -> anyhow::Result<Option<i64>> {
    let parse = |text: String| {
        parse_time(&text, now_ms()).map_err(|why| ErrorWithExitCode::usage_error(format!("--at: {why}")))
    };
    // If `--at` is a whole second, extend it to the end of that second. For example, 10:00:00 then selects a snapshot taken at
    // 10:00:00.250.
    Ok(flags.take_flag_value("at").map(parse).transpose()?.map(|ms| if ms % 1000 == 0 { ms + 999 } else { ms }))
}

fn take_switch(flags: &mut CommandLineFlags, name: &str) -> anyhow::Result<bool> {
    match flags.take_flag_value(name).as_deref() {
        None | Some("false") => Ok(false),
        Some("" | "true") => Ok(true),
        Some(word) => {
            bail!(ErrorWithExitCode::Usage(format!("--{name} takes no value: write {word} before the flags")))
        }
    }
}

fn parse_tenant(name: &str) -> anyhow::Result<TenantId> {
    TenantId::parse(name).map_err(|error| ErrorWithExitCode::usage_error(format!("tenant {name:?}: {error}")))
}

/// Removes the flags `--backup.X`, and returns them as `--storage.X`. `--backup.config.file` becomes `--config.file`.
/// Returns `None` if there are no such flags, and `command` can do without a backup.
pub(crate) fn take_place(flags: &mut CommandLineFlags, command: &Command) -> anyhow::Result<Option<CommandLineFlags>> {
    let own = flags.given.extract_if(.., |(key, _)| key.starts_with("backup."));
    let rename = |key: String| key.replacen("backup.", if key == "backup.config.file" { "" } else { "storage." }, 1);
    // The flag parser does not know that keys such as `--backup.s3.insecure` are booleans, so supply their value here.
    let is_switch = |key: &str| key.ends_with(".insecure") || key.ends_with(".force-path-style");
    let given: Vec<_> =
        own.map(|(key, value)| {
            if value.is_empty() && is_switch(&key) { (rename(key), "true".to_owned()) } else { (rename(key), value) }
        })
        .collect();
    if given.is_empty() && matches!(command.action, Action::Repair { at_ms: None, .. }) {
        return Ok(None);
    }
    if !given
        .iter()
        .any(|(key, _)| matches!(key.as_str(), "storage.backend" | "storage.filesystem.dir" | "config.file"))
    {
        bail!(ErrorWithExitCode::usage_error(
            "specify the location of the backup with --backup.filesystem.dir=FOLDER, or with --backup.backend and its flags (docs/runbooks/backup.md)"
        ));
    }
    Ok(Some(CommandLineFlags { given }))
}
