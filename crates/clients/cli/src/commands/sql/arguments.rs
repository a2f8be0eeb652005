//! Parses the arguments of `flamelake sql`: a statement, the command's own flags, and flags of the server.

use anyhow::{Context as _, bail, ensure};
use flamelake_config::{ConfigKeySpec, flag_name, normalise_key};
use flamelake_model::TenantId;

use crate::output::rows::CliOutputFormat;
use crate::time;

/// The parsed arguments, which [`super::SQL_COMMAND_HELP`] describes.
#[derive(Clone, Debug)]
pub struct SqlCommandArguments {
    /// The SQL statement. Without one, the command opens a prompt.
    pub statement: Option<String>,
    /// The tenant whose blocks are read.
    pub tenant: TenantId,
    /// Whether to print the SQL that defines the views over the stored profiles, instead of running DuckDB.
    pub print: bool,
    /// The output format.
    pub output: CliOutputFormat,
    /// Blocks that end before this time are skipped.
    pub from_ms: Option<i64>,
    /// Blocks that start after this time are skipped.
    pub until_ms: Option<i64>,
    /// The URL of a server that is asked to flush its recent profiles to blocks before the query.
    pub url: Option<String>,
    /// The configuration flags of the Flamelake server, such as `--config.file`, that say where the profiles are stored.
    pub flags: Vec<String>,
}

/// What the command line of `flamelake sql` asks for.
#[derive(Clone, Debug)]
pub enum SqlInvocation {
    /// Run the command with these arguments.
    Run(SqlCommandArguments),
    /// Print the help text.
    ShowHelp,
}

impl SqlCommandArguments {
    /// Parses the arguments, using `known_server_flags` to recognise which server flags take a value.
    pub fn parse_invocation(
        arguments: &[String],
        known_server_flags: &[ConfigKeySpec],
    ) -> anyhow::Result<SqlInvocation> {
        let mut all = Self {
            statement: None,
            tenant: TenantId::anonymous(),
            print: false,
            output: CliOutputFormat::Table,
            from_ms: None,
            until_ms: None,
            url: None,
            flags: Vec::new(),
        };
        let mut from = None;
        let mut until = None;
        let mut rest = arguments.iter();
        while let Some(argument) = rest.next() {
            let Some(name) = flag_name(argument) else {
                ensure!(
                    all.statement.is_none(),
                    "unexpected second argument {argument}: put the whole statement in quotes"
                );
                all.statement = Some(argument.clone());
                continue;
            };
            let mut value = || match argument.split_once('=') {
                Some((_, value)) => Ok(value.to_owned()),
                None => rest.next().cloned().with_context(|| format!("--{name} requires a value")),
            };
            match name.as_str() {
                "help" | "h" => return Ok(SqlInvocation::ShowHelp),
                "print" => all.print = true,
                "tenant" => all.tenant = TenantId::parse(&value()?).context("--tenant")?,
                "output" => all.output = output(&value()?)?,
                "from" => from = Some(value()?),
                "url" => all.url = Some(value()?),
                "until" => until = Some(value()?),
                _ => {
                    all.flags.push(argument.clone());
                    let spec = known_server_flags
                        .iter()
                        .find(|spec| normalise_key(spec.key) == name || spec.aliases.contains(&name));
                    let stands_alone = spec.is_some_and(|spec| spec.kind == "bool");
                    if !argument.contains('=') && !stands_alone {
                        all.flags.extend(rest.next().cloned());
                    }
                }
            }
        }
        [all.from_ms, all.until_ms] = time::open_range(from.as_deref(), until.as_deref())?;
        Ok(SqlInvocation::Run(all))
    }
}

fn output(text: &str) -> anyhow::Result<CliOutputFormat> {
    match text {
        "table" => Ok(CliOutputFormat::Table),
        "json" => Ok(CliOutputFormat::Json),
        "csv" => Ok(CliOutputFormat::Csv),
        other => bail!("--output is {other:?}, which is not supported: use table, json or csv"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Describes a configuration key of the server.
    fn key(key: &'static str, kind: &'static str) -> ConfigKeySpec {
        let aliases = Vec::new();
        let default = String::new();
        let doc = String::new();
        let section = String::new();
        ConfigKeySpec { key, aliases, field: key, kind, default, doc, section, secret: false, structured: false }
    }

    fn parse(words: &[&str]) -> anyhow::Result<Option<SqlCommandArguments>> {
        let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
        let server_flags = [key("storage.filesystem.dir", "text"), key("storage.s3.insecure", "bool")];
        Ok(match SqlCommandArguments::parse_invocation(&words, &server_flags)? {
            SqlInvocation::Run(arguments) => Some(arguments),
            SqlInvocation::ShowHelp => None,
        })
    }

    #[test]
    fn a_statement_stands_anywhere() {
        for words in [
            ["--storage.filesystem.dir", "/x", "--output=csv", "select 1", "--storage.s3.insecure", "--tenant", "a"]
                .as_slice(),
            ["select 1", "--tenant=a", "--storage.filesystem.dir", "/x", "--output", "csv", "--storage.s3.insecure"]
                .as_slice(),
        ] {
            let found = parse(words).unwrap().unwrap();
            assert_eq!((found.statement.as_deref(), found.tenant.as_str()), (Some("select 1"), "a"));
            assert_eq!((found.output, found.print), (CliOutputFormat::Csv, false));
            assert_eq!(found.flags, ["--storage.filesystem.dir", "/x", "--storage.s3.insecure"]);
        }
    }

    #[test]
    fn what_is_wrong_is_told() {
        let told = |words: &[&str]| format!("{:#}", parse(words).unwrap_err());
        assert!(told(&["select", "1"]).contains("in quotes"));
        assert!(told(&["--output", "xml"]).contains("table, json or csv"));
        assert!(told(&["--tenant"]).contains("requires a value"));
        assert!(told(&["--from", "yesteryear"]).contains("--from"));
        assert!(parse(&["--help"]).unwrap().is_none());
    }
}
