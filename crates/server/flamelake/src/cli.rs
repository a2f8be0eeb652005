//! Dispatches the command line: `flamelake [flags]` starts the server, and `flamelake COMMAND …` runs a command.

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::{Context as _, bail};
use flamelake_cli::sql::SQL_COMMAND_HELP as USAGE_OF_SQL;
use flamelake_cli::terminal::print_to_stdout;
use flamelake_cli::{CliCommand, ErrorWithExitCode};
use flamelake_config::{
    CommandLineFlags, ConfigError, ConfigOutputMode, ConfigSection, ConfiguredValues, EnvVariableSource,
    find_most_similar, render_config_as_yaml, render_config_reference_markdown,
};
use flamelake_telemetry::BuildInfo;

use crate::allocator::Arenas;
use crate::build_kind::BUILD_KIND;
use crate::config::ServerSettings;
use crate::sql::Sql;
use crate::{
    backup, check, dependent_keys, error_details, help, listen_addresses, memory, offline, server, server_for_files,
};

/// Sorts the letters of a word, so that words with swapped letters compare equal.
fn sorted_letters(word: &str) -> Vec<char> {
    let mut letters: Vec<char> = word.chars().collect();
    letters.sort_unstable();
    letters
}

/// Runs the server or the command that the arguments select.
pub(crate) fn run(raw_arguments: &[OsString]) -> anyhow::Result<()> {
    if let Some((first, rest)) = raw_arguments.split_first()
        && first == "help"
    {
        // `help top` means `top --help`, and `help` alone means `--help`.
        return run(&[rest, &["--help".into()]].concat());
    }
    let arguments = &raw_arguments.iter().map(|raw| raw.to_string_lossy().into_owned()).collect::<Vec<_>>()[..];
    let word = arguments.first().map(String::as_str).filter(|first| !first.starts_with('-'));
    // Some admin commands use a server. The others and `sql` read the bucket directly.
    let is_offline = word == Some("sql")
        || (word == Some("admin") && arguments.get(1).is_none_or(|next| !CliCommand::is_admin_command(next)));
    if let Some(word) = word.filter(|_| !is_offline) {
        let mut known = CliCommand::list_command_names();
        known.extend(["sql", "help"].map(str::to_owned));
        if !known.iter().any(|known| known == word) {
            let swapped =
                || known.iter().find(|known| sorted_letters(known) == sorted_letters(word)).map(String::as_str);
            let near = find_most_similar(word, known.iter().map(String::as_str)).or_else(swapped);
            let near = near.map(|near| format!("; did you mean {near}?"));
            bail!(ErrorWithExitCode::Usage(format!(
                "no such command: {word}{}",
                near.as_deref().unwrap_or("; see flamelake --help")
            )));
        }
        return runtime(1)?.block_on(CliCommand::parse_or_exit(raw_arguments).run(server_for_files::command));
    }
    // Settings are text. A path with replaced characters would silently name another folder.
    if let Some(raw) = raw_arguments.iter().find(|raw| raw.to_str().is_none()) {
        let message = format!("the argument {} is not valid UTF-8: if it is a path, rename it", raw.display());
        bail!(ErrorWithExitCode::Usage(message));
    }
    if arguments.first().is_some_and(|first| first == "admin") {
        let (mut words, flags) = offline::split(&arguments[1..]);
        let asks_for_help = words.first().is_none_or(|word| *word == "help")
            || flags.iter().any(|flag| matches!(flag.as_str(), "--help" | "-help" | "-h"));
        if asks_for_help {
            words.retain(|word| *word != "help");
            return print_to_stdout(&help::admin_usage(&words));
        }
        return run_admin(&words, CommandLineFlags::parse(flags, &ServerSettings::keys())?);
    }
    if arguments.first().is_some_and(|first| first == "sql") {
        let sql = Sql::parse(&arguments[1..]).map_err(|error| ErrorWithExitCode::usage_error(format!("{error:#}")))?;
        let Some(sql) = sql else { return print_to_stdout(USAGE_OF_SQL) };
        let (settings, _) = load_for_command(sql.flags()?)?;
        return runtime(1)?.block_on(sql.run(&settings));
    }
    let mut flags = CommandLineFlags::parse(arguments, &ServerSettings::keys())?;
    if flags.take_flag_value("help").or_else(|| flags.take_flag_value("h")).is_some() {
        return print_to_stdout(help::USAGE);
    }
    if flags.take_flag_value("help-all").is_some() {
        return print_to_stdout(&help::all());
    }
    if flags.take_flag_value("version").is_some() {
        return print_to_stdout(&format!("flamelake {} {BUILD_KIND} build\n", BuildInfo::current()));
    }
    if flags.take_flag_value("licenses").is_some() {
        return print_to_stdout(help::LICENSES);
    }
    if flags.take_flag_value("config.docs").is_some() {
        return print_to_stdout(&render_config_reference_markdown(&ServerSettings::keys()));
    }
    let show_only = flags.take_flag_value("config.show").is_some();
    let check_only = flags.take_flag_value("config.check");
    if let Some(file) = check_only.as_ref().filter(|value| value.contains(['.', '/'])) {
        anyhow::bail!("--config.check takes no file: write --config.file={file} --config.check");
    }
    let (mut settings, values) = load(flags)?;
    if show_only {
        memory::derive(&mut settings, &values);
        crate::retention_size::derive(&mut settings, &values);
        listen_addresses::derive(&mut settings, &values);
        return print_to_stdout(&render_config_as_yaml(&settings, &values, ConfigOutputMode::All));
    }
    if check_only.is_some() {
        for warning in runtime(1)?.block_on(async { check::check_settings(&settings, &values) })? {
            print_to_stdout(&format!("warning: {warning}\n"))?;
        }
        return print_to_stdout("the configuration is valid\n");
    }
    flamelake_model::hide_private_details(error_details::log);
    let has_json_logs = settings.telemetry.has_json_logs();
    runtime(count_server_workers())?.block_on(server::run(settings, &values)).map_err(|error| {
        // Return the error to be printed as plain text, unless the server logs use JSON and are already set up.
        if !has_json_logs || !tracing::enabled!(tracing::Level::ERROR) {
            return error;
        }
        tracing::error!("{error:#}");
        error.context(AlreadyLogged)
    })
}

fn run_admin(words: &[&str], mut flags: CommandLineFlags) -> anyhow::Result<()> {
    let Some(command) = backup::Command::take(words, &mut flags)? else {
        return runtime(1)?.block_on(offline::run(words, &load_for_command(flags)?.0));
    };
    let place_flags = backup::take_place(&mut flags, &command)?;
    let mut place = place_flags
        .map(load_for_command)
        .transpose()
        .context("invalid --backup.* flag (an error about storage.X here refers to your flag --backup.X)")?
        .map(|(place, _)| place);
    let (mut server, values) = load_for_command(flags)?;
    crate::retention_size::derive(&mut server, &values);
    // A company's object stores usually share one private CA. Its certificates are added to those of the machine, so a public endpoint works too.
    if let Some(place) = place.as_mut().filter(|place| place.storage.s3.tls_ca_path.is_empty()) {
        place.storage.s3.tls_ca_path.clone_from(&server.storage.s3.tls_ca_path);
    }
    runtime(1)?.block_on(backup::run(command, &server, place.as_ref()))
}

/// Loads the settings of a command that opens the storage without a server.
fn load_for_command(flags: CommandLineFlags) -> anyhow::Result<(ServerSettings, ConfiguredValues)> {
    let (settings, values) = load(flags)?;
    dependent_keys::check_storage(&settings, &values)?;
    Ok((settings, values))
}

/// Marks an error that is already in the server logs, so that it is not printed a second time.
#[derive(Debug)]
pub(crate) struct AlreadyLogged;

impl std::fmt::Display for AlreadyLogged {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("the server stopped")
    }
}

pub(crate) fn load(mut flags: CommandLineFlags) -> Result<(ServerSettings, ConfiguredValues), ConfigError> {
    let mut values = ConfiguredValues::new(ServerSettings::keys());
    // This flag is accepted for compatibility and has no effect, because variables are always expanded.
    let _ = flags.take_flag_value("config.expand-env");
    listen_addresses::add_from_environment(&mut values)?;
    if let Some(file) = flags.take_flag_value("config.file") {
        values.add_file(&PathBuf::from(file), &EnvVariableSource::Process)?;
    }
    values.add_flags(flags)?;
    Ok((ServerSettings::load(&mut values)?, values))
}

/// Number of task polls between two checks for I/O and timer events. With tokio's default of 61, a few long polls, such as parts of a query
/// or a merge, add up and delay the reading of other requests.
const POLLS_BETWEEN_EVENTS: u32 = 8;

/// Queries compute on at most one thread per core. One more thread reads and answers requests while all of those are busy.
fn count_server_workers() -> usize {
    let chosen = std::env::var("TOKIO_WORKER_THREADS").ok().and_then(|count| count.parse().ok());
    chosen.filter(|count| *count > 0).unwrap_or_else(|| flamelake_runtime::usable_cpu_cores() + 1)
}

fn runtime(workers: usize) -> std::io::Result<tokio::runtime::Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.event_interval(POLLS_BETWEEN_EVENTS);
    let arenas = Arenas::prepare();
    builder.on_thread_start(move || arenas.join());
    builder.worker_threads(workers).enable_all().build()
}
