//! Tests the commands in pipes, with empty results, and with wrong usage.

use super::person::{Person, Terminal};
use super::{Server, push};

#[test]
fn readers_and_scripts_get_what_they_expect() {
    let folder = tempfile::tempdir().unwrap();
    let server = Server::start(&folder.path().join("data"));
    let Some(person) = Person::new("readers_and_scripts_get_what_they_expect", folder.path(), &server.url) else {
        return;
    };
    // The output is much larger than the buffer of a pipe.
    let stacks: String = (0..5000).map(|number| format!("main;a_function_with_a_name_{number} 1\n")).collect();
    push(&server, "shop", "cpu", &stacks);
    for typed in ["flamelake top shop -n 5000 | head -n 1", "flamelake query top --output csv | head -n 1"] {
        let (code, text, said) = person.pipes(&format!("set -o pipefail; {typed}"), &[]);
        let note = "note: 1 profile has no duration, so sums are shown instead of rates.\n";
        assert!(code == Some(0) && text.lines().count() == 1 && said == note, "{typed}: {code:?} {text} {said}");
    }
    for (typed, code, parts) in [
        (
            "flamelake top shpo",
            3,
            &["nothing found", "{service_name=\"shpo\"} from", "did you mean shop?", "at most 30d"][..],
        ),
        ("flamelake flamegraph shop -t goroutines", 2, &["goroutines", "process_cpu:cpu:"]),
        ("flamelake query top shpo --fail-if-empty", 3, &["nothing found", "did you mean shop?"]),
        ("flamelake query top shpo", 0, &["nothing found"]),
        ("flamelake query pprof shpo -o -", 3, &["nothing found"]),
        ("flamelake diff shpo --fail-over 2%", 1, &["was not checked"]),
        ("flamelake callers shop no_such_function", 3, &["no function"]),
        ("flamelake top --from yesteryear", 2, &["--from", "yesterday"]),
        ("flamelake top a~b", 2, &["LABEL=VALUE"]),
        ("flamelake tpo shop", 2, &["did you mean top?"]),
        ("flamelake admin blocks lst x --storage.filesystem.dir=data", 2, &["no such command"]),
        ("flamelake sql select 1", 2, &["in quotes"]),
        ("flamelake admin delete create", 2, &["--query"]),
    ] {
        let (ended, text, said) = person.pipes(typed, &[]);
        assert!(ended == Some(code) && text.is_empty(), "{typed}: {ended:?} {text} {said}");
        for part in parts {
            assert!(said.contains(part), "{typed}: {part:?} is missing in {said}");
        }
    }
    let help = person.pipes("flamelake help", &[]).1;
    assert!(help.contains("flamelake top shop") && person.pipes("flamelake --help", &[]).1.starts_with(&help));
    assert!(person.pipes("flamelake help top", &[]).1.contains("Examples:"));
    assert!(person.pipes("flamelake query pprof shop -o - | head -c 1 | wc -c", &[]).1.trim() == "1");
    let small = Terminal { columns: 80, lines: 10, variables: &[] };
    let (code, drawn) = person.types("flamelake watch shop --window 1h --times 2 --every 1ms", &small, "");
    let pictures: Vec<&str> = drawn.split("\x1b[H\x1b[J").skip(1).collect();
    assert!(code == Some(0) && pictures.len() == 2, "{drawn:?}");
    assert!(pictures.iter().all(|picture| picture.lines().count() < 10), "{drawn:?}");
    server.stop();
}
