//! `flamelake complete`, which the completion scripts call when the user presses Tab. Commands and flags come from their declarations.
//! Types, labels and services come from the server.

use std::time::Duration;

use clap::{Arg, Args, Command, CommandFactory as _};
use flamelake_model::DAY_MS;
use flamelake_model::label_name::SERVICE_NAME;
use flamelake_readings::type_name::short_profile_type_name;
use flamelake_runtime::clock::SystemClock;

use super::CliCommand;
use crate::hints::open_queries;
use crate::output::terminal::print_to_stdout;
use crate::target::ServerFlags;

/// How long to wait for the server, while the user is waiting at the prompt.
const SERVER_TIMEOUT: Duration = Duration::from_secs(1);

/// The arguments with which the completion scripts call this command.
#[derive(Debug, Args)]
pub(crate) struct Complete {
    /// The words of the command line up to the cursor.
    #[arg(last = true)]
    words: Vec<String>,
}

/// The kind of word that is expected at the cursor.
#[derive(Debug, PartialEq, Eq)]
enum WordKind {
    /// One of a fixed list of words, such as subcommands or flags.
    Words(Vec<String>),
    /// A profile type.
    Type,
    /// A service, or a label with a value.
    Series,
    /// A service name.
    Service,
    /// The name of a label.
    Label,
    /// A file or any other word, which the shell completes itself.
    Other,
}

impl Complete {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let (current, before) = match self.words.split_last() {
            Some((current, before)) => (current.as_str(), before),
            None => ("", &[][..]),
        };
        let (wanted, flags) = expected_at(before, current);
        let found = match wanted {
            WordKind::Words(words) => words,
            WordKind::Other => Vec::new(),
            dynamic => tokio::time::timeout(SERVER_TIMEOUT, fetch_candidates(&dynamic, current, flags))
                .await
                .unwrap_or(Ok(Vec::new()))?,
        };
        let fits = |one: &&String| one.starts_with(current) && is_plain(one);
        print_to_stdout(&found.iter().filter(fits).map(|one| format!("{one}\n")).collect::<String>())
    }
}

/// Whether a shell treats the word literally. Names come from profiles, so those with special characters are not offered.
fn is_plain(word: &str) -> bool {
    let is_safe = |char: char| char.is_alphanumeric() || "._:/@%+,=-".contains(char);
    word.chars().all(is_safe)
}

async fn fetch_candidates(wanted: &WordKind, current: &str, flags: Vec<String>) -> anyhow::Result<Vec<String>> {
    let client = ServerFlags::client(flags)?;
    let now = SystemClock::shared().unix_nanos() / 1_000_000;
    let queries = open_queries(client, "{}".to_owned(), None, [now - DAY_MS, now]).await;
    // A service whose name starts with a dash would be parsed as a flag.
    let no_flag = |names: Vec<String>| names.into_iter().filter(|name| !name.starts_with('-'));
    Ok(match wanted {
        WordKind::Type => queries.all_profile_types().await?.iter().map(|one| short_profile_type_name(one)).collect(),
        WordKind::Service => no_flag(queries.label_values(SERVICE_NAME).await?).collect(),
        WordKind::Label => queries.label_names().await?,
        _ => match current.split_once('=') {
            Some((label, _)) => {
                queries.label_values(label).await?.into_iter().map(|value| format!("{label}={value}")).collect()
            }
            None => {
                let labels = queries.label_names().await?.into_iter().filter(|name| !name.starts_with("__"));
                let services = no_flag(queries.label_values(SERVICE_NAME).await?);
                services.chain(labels.map(|name| name + "=")).collect()
            }
        },
    })
}

/// Returns the kind of word that can follow the words in `before`. Also returns the flags in `before` that say which server to query, such
/// as `--url`.
fn expected_at(before: &[String], current: &str) -> (WordKind, Vec<String>) {
    let mut root = CliCommand::command();
    root.build();
    let server: Vec<String> = ServerFlags::command().get_arguments().map(|arg| arg.get_id().to_string()).collect();
    let mut command = &root;
    let mut positionals = 0;
    let mut flags = Vec::new();
    let mut rest = before.iter();
    while let Some(word) = rest.next() {
        if let Some(option) = option(command, word) {
            let of_server = server.contains(&option.get_id().to_string());
            flags.extend(of_server.then(|| word.clone()));
            if option.get_action().takes_values() && !word.contains('=') {
                let Some(value) = rest.next() else { return (expected_for(option), flags) };
                flags.extend(of_server.then(|| value.clone()));
            }
        } else if let Some(inner) = command.find_subcommand(word).filter(|_| positionals == 0) {
            command = inner;
        } else if !word.starts_with('-') {
            positionals += 1;
        }
    }
    let shown = |command: &&Command| !command.is_hide_set();
    let found = if current.starts_with('-') {
        let long = command.get_arguments().filter(|arg| !arg.is_hide_set()).filter_map(Arg::get_long);
        WordKind::Words(long.map(|name| format!("--{name}")).collect())
    } else if command.has_subcommands() {
        WordKind::Words(command.get_subcommands().filter(shown).map(|command| command.get_name().to_owned()).collect())
    } else {
        // The last positional argument may be repeated.
        let all: Vec<&Arg> = command.get_positionals().collect();
        all.get(positionals).or(all.last()).map_or(WordKind::Other, |arg| expected_for(arg))
    };
    (found, flags)
}

fn option<'a>(command: &'a Command, word: &str) -> Option<&'a Arg> {
    let word = word.split('=').next().unwrap_or_default();
    let is_meant = |arg: &&Arg| match word.strip_prefix("--") {
        Some(long) => arg.get_long() == Some(long) || arg.get_all_aliases().is_some_and(|all| all.contains(&long)),
        None => word.strip_prefix('-').is_some_and(|short| short.chars().next() == arg.get_short() && short.len() == 1),
    };
    command.get_arguments().filter(|arg| !arg.is_positional()).find(is_meant)
}

/// Determines the kind of value that an argument accepts.
fn expected_for(arg: &Arg) -> WordKind {
    let values = arg.get_possible_values();
    if !values.is_empty() {
        return WordKind::Words(values.iter().map(|value| value.get_name().to_owned()).collect());
    }
    match arg.get_id().as_str() {
        "profile_type" => WordKind::Type,
        "query" | "base_query" | "against" | "words" | "selector" => WordKind::Series,
        "service" => WordKind::Service,
        "group_by" | "by" | "name" => WordKind::Label,
        _ => WordKind::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl WordKind {
        fn words(&self) -> Vec<&str> {
            if let Self::Words(words) = self { words.iter().map(String::as_str).collect() } else { Vec::new() }
        }
    }

    fn at(line: &str) -> (WordKind, Vec<String>) {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let (current, before) = words.split_last().unwrap();
        expected_at(before, current)
    }

    #[test]
    fn the_place_says_what_can_stand_there() {
        for (line, expected) in [
            ("flamegraph ", WordKind::Series),
            ("flamegraph shop po", WordKind::Series),
            ("query top ", WordKind::Series),
            ("top -t ", WordKind::Type),
            ("top shop --type ", WordKind::Type),
            ("query -t cpu top ", WordKind::Series),
            ("query labels ", WordKind::Label),
            ("query series -g ", WordKind::Label),
            ("diff shop --against ", WordKind::Series),
            ("push ", WordKind::Other),
            ("push --label ", WordKind::Other),
        ] {
            assert_eq!(at(line).0, expected, "{line}");
        }
        assert!(at("").0.words().contains(&"flamegraph") && !at("").0.words().contains(&"complete"));
        assert!(at("query fl").0.words().contains(&"flamegraph"));
        assert!(at("top shop --").0.words().contains(&"--from"));
        assert!(at("completions ").0.words().contains(&"fish"));
        assert_eq!(at("top --url http://a --tenant=b -n 3 ").1, ["--url", "http://a", "--tenant=b"]);
    }

    #[test]
    fn names_that_a_shell_would_run_are_not_offered() {
        assert!(is_plain("pod=shop-1") && is_plain("süß"));
        for name in ["$(reboot)", "a b", "a;b", "`x`", "a\nb", "a'b", "\x1b[2J"] {
            assert!(!is_plain(name), "{name:?}");
        }
    }
}
