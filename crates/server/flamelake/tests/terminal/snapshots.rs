//! Compares the exact output of the commands at 80 and 200 columns, in a pipe, without colours, and in the C locale.

use flamelake_testkit::{assert_matches_golden_file, cargo_package_dir};

use super::Server;
use super::person::{Person, Terminal, profiles};

/// 2024-03-05 15:00 UTC, so that the output does not depend on when the test runs.
const NOW_NS: i64 = 1_709_650_800_000_000_000;
const HOUR: &str = "--from '2024-03-05 14:00' --until '2024-03-05 15:00'";
const COMMANDS: [&str; 10] = [
    "flamelake top shop",
    "flamelake top -t memory --by service_name",
    "flamelake flamegraph shop pod=shop-1",
    "flamelake callers shop gcDrain",
    "flamelake query top shop -n 2",
    "flamelake query diff shop --against yesterday",
    "flamelake query series shop -g pod",
    "flamelake query labels pod",
    "flamelake query types",
    "flamelake top shpo",
];

#[test]
fn output_fits_where_it_goes() {
    let folder = tempfile::tempdir().unwrap();
    let flags = [
        "--validation.reject-older-than=0",
        "--querier.max-query-lookback=0",
        "--querier.max-query-length=0",
        "--retention-period=0",
    ];
    let server = Server::start_with(&folder.path().join("data"), &flags);
    let Some(person) = Person::new("output_fits_where_it_goes", folder.path(), &server.url) else { return };
    profiles(&folder.path().join("profiles"), NOW_NS);
    assert_eq!(person.pipes("flamelake push profiles", &[]).0, Some(0));
    let check = |name: &str, print: &dyn Fn(&str) -> String| {
        let text: String =
            COMMANDS.iter().map(|command| format!("$ {command}\n{}\n", print(&format!("{command} {HOUR}")))).collect();
        assert_matches_golden_file(&cargo_package_dir(), &format!("tests/golden/{name}.txt"), &text);
        text
    };
    let no_colour = [("NO_COLOR", "1")];
    for (name, columns, lines, variables) in [
        ("80-columns", 80, 24, &no_colour[..]),
        ("200-columns", 200, 50, &no_colour),
        ("colours", 80, 24, &[]),
        ("dumb", 80, 24, &[("TERM", "dumb")]),
        ("c-locale", 80, 24, &[("LC_ALL", "C"), ("NO_COLOR", "1")]),
    ] {
        let terminal = Terminal { columns, lines, variables };
        let text = check(name, &|typed| person.types(typed, &terminal, "").1);
        let longest = text.lines().map(|line| line.chars().count()).max().unwrap();
        assert!(name == "colours" || longest <= columns.max(160), "{name}: {longest} columns");
        assert_eq!(text.contains('\x1b'), name == "colours", "{name}");
        assert_eq!(text.is_ascii(), name == "c-locale", "{name}");
    }
    check("pipe", &|typed| {
        let (_, text, said) = person.pipes(typed, &[]);
        text + &said
    });
    server.stop();
}
