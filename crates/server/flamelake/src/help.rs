//! The texts of `flamelake --help`, `flamelake --help-all` and `flamelake --licenses`.

use flamelake_config::{ConfigSection as _, render_config_help};

use crate::config::ServerSettings;

/// The short help, which must fit on a terminal of 80 columns and 24 lines.
pub(crate) const USAGE: &str = "\
Flamelake, a continuous-profiling database

  flamelake [--KEY=VALUE …]   Start the server; --help-all lists the keys
  flamelake COMMAND           Run a command; COMMAND --help shows its flags

Explore profiles
  overview, trace, findings   See a service; a slow request; regressions, leaks
  top, flamegraph, callers    Find expensive code: flamelake top shop
  diff, release, gate         Compare times; judge a release or a pull request
  list, query                 Show a function's lines; list labels; export pprof
  demo, ui, watch, sql, mcp   See an example; open files; live top; SQL; MCP
Send profiles
  push                        flamelake push cpu.pb.gz --label service_name=shop
  scrape                      Profile a Go program: flamelake scrape URL
  import, debuginfo           Copy from another server; upload symbols
Operate
  admin                       Tenants, tokens, usage, deletes, backups, checks
  ring, canary                List the cluster's members; test a server
  login, token, completions   Sign in; generate a token; set up your shell

Series: shop, pod=shop-1, '{service_name=\"shop\"}'   Type: -t cpu, -t memory
Range: --from 2h, --from yesterday, --until 10:30   Server: --url ADDRESS
Exit codes: 1 failed, 2 bad usage, 3 nothing found, 4 check failed, 5 data kept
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
    fn help_fits_on_one_screen() {
        let columns = USAGE.lines().map(|line| line.chars().count()).max().unwrap();
        // Leave one line for the prompt.
        assert!(USAGE.lines().count() < 24 && columns <= 80, "{columns} columns");
    }

    #[test]
    fn help_names_every_command() {
        let words: Vec<&str> = USAGE.split([' ', ',', '\n']).collect();
        let hidden = ["complete"];
        for command in CliCommand::list_command_names().iter().filter(|command| !hidden.contains(&command.as_str())) {
            assert!(words.contains(&command.as_str()), "{command}");
        }
    }
}
