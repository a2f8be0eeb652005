//! The texts of `flamelake --help`, `flamelake --help-all`, `flamelake admin --help` and `flamelake --licenses`.

use std::fmt::Write as _;

use flamelake_config::{ConfigSection as _, render_config_help};

use crate::config::ServerSettings;

/// The short help, with one line per command. It must fit on a terminal of 80 columns.
pub(crate) const USAGE: &str = "\
Flamelake, a continuous-profiling database

  flamelake [--KEY=VALUE …]   Start the server; --help-all lists the keys
  flamelake COMMAND           Run a command; COMMAND --help shows its flags

Try it
  demo          Open the web UI on example data
  ui            Open the web UI on files or running Go programs
Send profiles
  push          Send files: flamelake push cpu.pb.gz --label service_name=shop
  scrape        Profile running Go programs continuously
  import        Copy the profiles of a server that supports the Pyroscope API
  debuginfo     Upload debug symbols or JavaScript source maps
Explore profiles
  overview      Summarise a service and its problems
  changes       Rank what has changed in a service at the time of an alert
  top           Show the functions that cost most: flamelake top shop
  watch         Show the functions that cost most, refreshed continuously
  flamegraph    Show a flame graph as text
  callers       Show the callers of a function
  list          Show a function's source code with the cost of each line
  trace         Show where a request spent its time, in all services
  query         List profile types, labels and series, or export pprof
  sql           Run SQL on the stored profiles
  mcp           Let a coding assistant query profiles
Compare
  diff          Show the functions that cost more or less than before
  findings      List or dismiss incidents, regressions, leaks and other findings
  receivers     Set the chats and Alertmanagers that get the findings
  release       Show whether a release costs more than the version before it
  gate          Fail a CI job if the new build is slower
Operate
  admin         Manage tenants, tokens, deletes, backups and the storage
  token         Generate a request token
  login         Sign in with the browser
  ring          Show the members of the cluster
  canary        Test a server by pushing a profile and reading it back
  completions   Print the completion script of a shell

Series: shop, pod=shop-1, '{service_name=\"shop\"}'   Type: -t cpu, -t memory
Range: --from 2h, --from yesterday, --until 10:30   Server: --url ADDRESS
Exit codes: 1 failed, 2 bad usage, 3 nothing found, 4 check failed, 5 data kept

The manual is in the folder docs of the source. Begin with docs/quick-start.md
";

const SERVER: &str = "
Flags of the server
  --config.file=FILE   Read keys from this YAML file
  --config.check       Check the configuration and the files that it names, and exit
  --config.show        Print the resolved configuration, and exit
  --version            Print the version and the kind of build, and exit
  --licenses           Print the licences of Flamelake and of the software in it, and exit

You can write every key as a flag, with one or two dashes, or in the YAML file, where dots become levels.
";

/// A command of `flamelake admin`: its words, its arguments and its description.
type AdminCommand = [&'static str; 3];

/// The admin commands that send requests to a server. Each has a help of its own in `flamelake_cli`.
const ADMIN_COMMANDS_WITH_SERVER: [AdminCommand; 9] = [
    ["tenants", "…", "Create, list, suspend and remove tenants, and set their limits"],
    ["plans", "…", "Create, list and change plans, which are named sets of limits"],
    ["tokens", "…", "Create, list and revoke tokens"],
    ["usage", "[--month M]", "Show what each tenant has used, or close a month"],
    ["refused", "", "Show who was refused for their token or tenant"],
    ["changes", "", "Show who has changed tenants, limits and tokens"],
    ["repair", "", "Store the tenants and tokens again after a loss in the bucket"],
    ["delete create", "SERVICE", "Delete profiles permanently"],
    ["delete list|show", "[ID]", "Show deletes"],
];

/// The admin commands that read the storage themselves.
const ADMIN_COMMANDS_ON_STORAGE: [AdminCommand; 15] = [
    ["backup", "[TENANT…]", "Add a snapshot to a backup. Servers can keep running"],
    ["snapshots", "[TENANT…]", "List the snapshots of a backup"],
    ["restore", "[TENANT…]", "Restore a snapshot, and count the result"],
    ["blocks list", "TENANT", "List the live blocks with their times, services and sizes"],
    ["blocks inspect", "TENANT BLOCK", "Print the block.json of a block"],
    ["blocks verify", "TENANT [BLOCK]", "Read every byte of the live blocks, and compare checksums"],
    ["blocks repair", "TENANT [BLOCK]", "Replace damaged blocks with what can still be read"],
    ["catalog show", "TENANT", "Print the version, the watermarks of logs, the floor and lost rows"],
    ["catalog verify", "TENANT", "Compare the chain of commits with the blocks. Changes nothing"],
    ["catalog rebuild", "TENANT", "Add the blocks that a lost catalog had. Servers can keep running"],
    ["storage probe", "", "Test whether the object store supports what a server requires"],
    ["rotate-secret", "", "Replace the secret of a cluster's members. They can keep running"],
    ["log list", "[INGESTER]", "List the write-ahead logs. For a log on a disk, stop its ingester"],
    ["log inspect", "INGESTER [EPOCH]", "List the segments of a log, and whether their data is in blocks"],
    ["log abandon", "", "Let a single server start although the disk with its log is lost"],
];

/// The flags of the admin commands that have their own. `backup/command.rs` parses them.
const ADMIN_FLAGS: [[&str; 2]; 4] = [
    [
        "backup",
        "
  --keep DURATION   How long a snapshot stays after a newer one has replaced it, such as 7d.
                    Default: the value of the previous run, or else 0, which keeps one snapshot
  --verify          Read every byte of the snapshot, and copy damaged objects again
  --replace         Back up a storage that has lost data, which is otherwise refused
  --no-alerts       For a one-off backup: the alerts expect no further run to this place
",
    ],
    ["snapshots", "\n  --output FORMAT   text or json\n"],
    [
        "restore",
        "
  --at TIME         Use the newest snapshot up to this time. Default: the newest of all
  --as NAME         Restore one tenant under this name
  --undo CHANGE     Reverse a later delete (its id), revocation (token:NAME), or suspension or
                    removal (tenant:NAME). Can be repeated
  Without tenants, the storage must be empty. Named tenants get what they lack, while servers run.
",
    ],
    [
        "blocks repair",
        "
  --backup.…        Take the profiles that cannot be read from this backup
  --at TIME         Use the newest snapshot up to this time. Default: the newest of all
  Servers can keep running.
",
    ],
];

const ADMIN_STORAGE_FLAGS: &str = "
Specify the storage with the flags of the server: --config.file or --storage.… (--help-all).
For the place of a backup, write --backup.… instead of --storage.…, for example
--backup.filesystem.dir=FOLDER, or use --backup.config.file (docs/runbooks/backup.md).
";

/// Returns the help for the admin commands that start with these words, or for all of them if none matches.
pub(crate) fn admin_usage(words: &[&str]) -> String {
    let is_meant = |name: &str| !words.is_empty() && name.split(' ').zip(words).all(|(own, given)| own == *given);
    let shows_all = !ADMIN_COMMANDS_WITH_SERVER.iter().chain(&ADMIN_COMMANDS_ON_STORAGE).any(|it| is_meant(it[0]));
    let mut text = "Usage: flamelake admin COMMAND [FLAGS]\n".to_owned();
    for (title, commands) in [
        ("Commands that use a server (COMMAND --help shows the flags)", ADMIN_COMMANDS_WITH_SERVER.as_slice()),
        ("Commands that read the storage, so no server has to run", ADMIN_COMMANDS_ON_STORAGE.as_slice()),
    ] {
        let mut heading = format!("\n{title}\n");
        for [name, arguments, what] in commands.iter().filter(|it| shows_all || is_meant(it[0])) {
            let _ = writeln!(text, "{heading}  {:<31}{what}", format!("{name} {arguments}"));
            heading.clear();
        }
    }
    for [name, flags] in ADMIN_FLAGS {
        if is_meant(name) {
            let _ = write!(text, "\nFlags of {name}{flags}");
        }
    }
    text + ADMIN_STORAGE_FLAGS
}

/// The licence texts are embedded, because the program is often installed or copied without other files.
pub(crate) const LICENSES: &str = concat!(
    "Flamelake is licensed under the following terms.\n\n",
    include_str!("../../../../LICENSE"),
    "\n",
    include_str!("../../../../THIRD-PARTY-LICENSES.txt"),
);

/// The short help, followed by the server's flags and every configuration key.
pub(crate) fn all() -> String {
    format!("{USAGE}{SERVER}\n{}", render_config_help(&ServerSettings::keys(), 110))
}

#[cfg(test)]
mod tests {
    use flamelake_cli::CliCommand;

    use super::*;

    #[test]
    fn help_fits_into_80_columns() {
        let columns = USAGE.lines().map(|line| line.chars().count()).max().unwrap();
        assert!(columns <= 80, "{columns} columns");
    }

    #[test]
    fn the_admin_help_is_about_the_words() {
        let count_commands = |words: &[&str]| admin_usage(words).lines().filter(|line| line.starts_with("  ")).count();
        let all = ADMIN_COMMANDS_WITH_SERVER.len() + ADMIN_COMMANDS_ON_STORAGE.len();
        assert_eq!([&[][..], &["nonsense"]].map(count_commands), [all; 2]);
        assert_eq!(count_commands(&["catalog"]), 3);
        assert_eq!(count_commands(&["blocks", "verify", "tenant"]), 1);
    }

    #[test]
    fn help_has_a_line_for_every_command() {
        let words: Vec<&str> = USAGE.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next()).collect();
        let hidden = ["complete"];
        for command in CliCommand::list_command_names().iter().filter(|command| !hidden.contains(&command.as_str())) {
            assert!(words.contains(&command.as_str()), "{command}");
        }
    }
}
