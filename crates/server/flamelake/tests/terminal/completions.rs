//! Tests the completion scripts in real shells, with the names that a server has.

use std::fs;
use std::path::Path;

use flamelake_testkit::tools::find_program_or_skip_test;

use super::person::{Person, Terminal};
use super::{Server, push};

/// How often a person presses Tab. A completion waits only a second for the server, which a busy machine can exceed.
const TAB_PRESSES_MAX: usize = 30;

/// Command lines, each with the words that complete it, in alphabetical order.
const OFFERS: [(&str, &[&str]); 4] = [
    ("flamelake flamegraph s", &["service_name=", "shipping", "shop"]),
    ("flamelake top -t mem", &["memory:inuse_space"]),
    ("flamelake query fl", &["flamegraph"]),
    ("flamelake top shop --fr", &["--from"]),
];

/// Makes Enter save the command line and end zsh, instead of running the line.
const ZSH_SAVES_LINE: &str = "save-line() { print -rn -- $BUFFER > line; exit }; zle -N accept-line save-line";

#[test]
fn bash_offers_what_the_server_has() {
    let folder = tempfile::tempdir().unwrap();
    let server = server_with_services(folder.path());
    let Some(person) = Person::new("bash_offers_what_the_server_has", folder.path(), &server.url) else { return };
    let complete = |line: &str| {
        format!(
            "source <(flamelake completions bash); COMP_WORDBREAKS='=:'; COMP_LINE={line:?}; COMP_POINT=${{#COMP_LINE}}; _flamelake flamelake; printf '%s\\n' \
             \"${{COMPREPLY[@]}}\""
        )
    };
    for (line, words) in OFFERS {
        assert_offers(&person, &complete(line), words);
    }
    // Bash replaces only what follows the equals sign.
    assert_offers(&person, &complete("flamelake top service_name=sho"), &["shop"]);
    server.stop();
}

#[test]
fn fish_offers_what_the_server_has() {
    const TEST: &str = "fish_offers_what_the_server_has";
    let Some(fish) = find_program_or_skip_test(TEST, "fish", &["--version"]) else { return };
    let folder = tempfile::tempdir().unwrap();
    let server = server_with_services(folder.path());
    let Some(person) = Person::new(TEST, folder.path(), &server.url) else { return };
    fs::write(folder.path().join("recording.pb"), "").unwrap();
    let complete =
        |line: &str| format!("{} -c \"flamelake completions fish | source; complete -C '{line}'\"", fish.display());
    for (line, words) in OFFERS {
        assert_offers(&person, &complete(line), words);
    }
    assert_offers(&person, &complete("flamelake top service_name=sho"), &["service_name=shop"]);
    assert_offers(&person, &complete("flamelake push rec"), &["recording.pb"]);
    server.stop();
}

#[test]
fn zsh_completes_what_the_server_has() {
    const TEST: &str = "zsh_completes_what_the_server_has";
    let Some(zsh) = find_program_or_skip_test(TEST, "zsh", &["--version"]) else { return };
    let folder = tempfile::tempdir().unwrap();
    let server = server_with_services(folder.path());
    let Some(person) = Person::new(TEST, folder.path(), &server.url) else { return };
    fs::write(folder.path().join("recording.pb"), "").unwrap();
    // Zsh completes only in its line editor, which needs a terminal.
    let terminal = Terminal { columns: 120, lines: 40, variables: &[] };
    let line_after_tab = |line: &str| {
        person.types(&format!("ZDOTDIR=. {} --no-globalrcs -i", zsh.display()), &terminal, &format!("{line}\t\n"));
        let saved = folder.path().join("line");
        let completed = fs::read_to_string(&saved).unwrap();
        fs::remove_file(saved).unwrap();
        completed
    };
    let as_in_the_manual = "compinit -u -D; source <(flamelake completions zsh)";
    let as_in_the_package = "flamelake completions zsh > bin/_flamelake; fpath=(~/bin $fpath); compinit -u -D";
    for load in [as_in_the_manual, as_in_the_package] {
        fs::write(folder.path().join(".zshrc"), format!("autoload -U compinit\n{load}\n{ZSH_SAVES_LINE}\n")).unwrap();
        for (line, expected) in [
            ("flamelake flamegraph shi", "flamelake flamegraph shipping "),
            // No space follows a label, because its value comes next.
            ("flamelake top service_n", "flamelake top service_name="),
            ("flamelake top service_name=sho", "flamelake top service_name=shop "),
            ("flamelake top -t mem", "flamelake top -t memory:inuse_space "),
            ("flamelake query fl", "flamelake query flamegraph "),
            ("flamelake top shop --fr", "flamelake top shop --from "),
            ("flamelake push rec", "flamelake push recording.pb "),
        ] {
            let completed = (0..TAB_PRESSES_MAX).map(|_| line_after_tab(line)).find(|completed| completed != line);
            assert_eq!(completed.as_deref(), Some(expected), "{load}");
        }
    }
    server.stop();
}

fn server_with_services(folder: &Path) -> Server {
    let server = Server::start(&folder.join("data"));
    push(&server, "shop", "cpu", "main 3\n");
    push(&server, "shipping", "inuse_space", "main 3\n");
    // A shell would run this name, so it must not be offered.
    push(&server, "s$(touch evil)", "cpu", "main 3\n");
    server
}

/// Checks that `script` prints the `expected` words, one per line and in any order.
fn assert_offers(person: &Person, script: &str, expected: &[&str]) {
    let mut answers = (0..TAB_PRESSES_MAX).map(|_| person.pipes(script, &[]));
    let (_, text, said) = answers.find(|(_, text, _)| !text.trim().is_empty()).unwrap_or_default();
    let mut offered: Vec<&str> = text.lines().collect();
    offered.sort_unstable();
    assert_eq!(offered, expected, "{script}: {said}");
}
