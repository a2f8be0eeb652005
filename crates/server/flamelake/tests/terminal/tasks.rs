//! Runs the ten common tasks of `docs/terminal.md` in a pseudo-terminal, and checks that each command stays short.

use flamelake_api::google::v1::Profile;
use flamelake_runtime::clock::SystemClock;
use flamelake_testkit::{ProfileBuilder, cargo_package_dir, tools};
use prost::Message as _;

use super::Server;
use super::person::{Person, Terminal, profiles};

struct Task {
    typed: &'static str,
    /// Maximum length of the command.
    keys_max: usize,
    /// The input for the command's prompts.
    answers: &'static str,
    code: i32,
    seen: &'static [&'static str],
}

const NO_LIMIT: usize = usize::MAX;

/// The order matters: the folder is pushed first, and a service is deleted last.
const TASKS: [Task; 10] = [
    Task { typed: "flamelake push profiles", keys_max: NO_LIMIT, answers: "", code: 0, seen: &["pushed 42 profiles"] },
    Task {
        typed: "flamelake top shop",
        keys_max: 20,
        answers: "",
        code: 0,
        seen: &["process_cpu:cpu of {service_name=\"shop\"}", "total 0.131 cores", "json.Marshal\n"],
    },
    Task {
        typed: "flamelake diff shop -a yesterday",
        keys_max: 35,
        answers: "",
        code: 0,
        seen: &["Total +", "functions changed their own cost", "json.Marshal\n"],
    },
    Task {
        typed: "go tool pprof <(flamelake query pprof shop -o -)",
        keys_max: 50,
        answers: "top\nquit\n",
        code: 0,
        seen: &["Type: cpu", "json.Marshal"],
    },
    Task {
        typed: "flamelake flamegraph shop pod=shop-1",
        keys_max: 45,
        answers: "",
        code: 0,
        seen: &["pod=\"shop-1\"", "█", "   json.Marshal\n"],
    },
    Task {
        typed: "flamelake callers shop json.Marshal",
        keys_max: 35,
        answers: "",
        code: 0,
        seen: &["its callers:", " serve\n", "  main\n"],
    },
    Task {
        typed: "flamelake diff shop version=2 -a version=1 --fail-over 2%",
        keys_max: 100,
        answers: "",
        code: 4,
        seen: &["the cost of json.Marshal grew by"],
    },
    Task {
        typed: "flamelake query series shop --from 7d --output csv > week.csv",
        keys_max: NO_LIMIT,
        answers: "",
        code: 0,
        seen: &[],
    },
    Task {
        typed: "flamelake top --by service_name -t memory",
        keys_max: NO_LIMIT,
        answers: "",
        code: 0,
        seen: &[" 4.00 GiB  billing\n500.0 MiB  cart\n"],
    },
    Task {
        typed: "flamelake admin delete create cart --wait",
        keys_max: NO_LIMIT,
        answers: "yes\n",
        code: 0,
        seen: &[
            "This permanently deletes 9 profiles in 1 series of 1 services (cart)",
            "done: no stored byte is left",
            "\"state\": \"done\"",
        ],
    },
];

#[test]
fn ten_tasks_take_a_line_each() {
    let who = "ten_tasks_take_a_line_each";
    let folder = tempfile::tempdir().unwrap();
    let flags = [
        "--validation.reject-older-than=0",
        "--compactor.cleanup-interval=100ms",
        "--catalog.delete-delay=100ms",
        // The cleanup takes an upload that lasts longer for an abandoned one, and deletes its files.
        "--catalog.orphan-grace=30s",
    ];
    let server = Server::start_with(&folder.path().join("data"), &flags);
    let Some(person) = Person::new(who, folder.path(), &server.url) else { return };
    let has_go = tools::find_program_or_skip_test(who, "go", &["version"]).is_some();
    profiles(&folder.path().join("profiles"), SystemClock::shared().unix_nanos());
    let page = std::fs::read_to_string(cargo_package_dir().join("../../../docs/terminal.md")).unwrap();
    let terminal = Terminal { columns: 120, lines: 40, variables: &[("NO_COLOR", "1")] };
    for Task { typed, keys_max, answers, code, seen } in TASKS {
        assert!(page.contains(typed), "docs/terminal.md does not tell: {typed}");
        assert!(typed.len() <= keys_max, "{} keys: {typed}", typed.len());
        if typed.starts_with("go ") && !has_go {
            continue;
        }
        let (ended, text) = person.types(typed, &terminal, answers);
        assert_eq!(ended, Some(code), "{typed}: {text}");
        for part in seen {
            assert!(text.contains(part), "{typed}: {part:?} is missing in\n{text}");
        }
    }
    let week = std::fs::read_to_string(folder.path().join("week.csv")).unwrap();
    let sum: f64 = week.lines().skip(1).filter_map(|line| line.split(',').nth(1)?.parse::<f64>().ok()).sum();
    // One result covers the profiles of both yesterday and today.
    let of = |marshal: i64| (1..=8).map(|number| marshal + number + 40 + 300 + number + 7).sum::<i64>() * 1_000_000;
    assert_eq!(sum as i64, of(200) + of(400) + 2 * of(100));
    let (_, services, errors) = person.pipes("flamelake query labels service_name", &[]);
    assert_eq!(services, "billing\nshop\n", "{errors}");
    server.stop();
}

#[test]
fn long_ranges_are_merged_and_states_averaged() {
    let folder = tempfile::tempdir().unwrap();
    let flags = ["--validation.reject-older-than=0", "--querier.max-query-length=2h"];
    let server = Server::start_with(&folder.path().join("data"), &flags);
    profiles(&folder.path().join("profiles"), SystemClock::shared().unix_nanos());
    server.run(&["push", folder.path().join("profiles").to_str().unwrap()]);
    let expected =
        (1..=8).map(|number| 4 * (number + 40 + 300 + number + 7) + 200 + 400 + 2 * 100).sum::<i64>() * 1_000_000;
    let top = server.run(&["query", "top", "shop", "--from", "2d", "--output", "csv"]);
    let sum: i64 = top.lines().skip(1).map(|line| line.split(',').nth(1).unwrap().parse::<i64>().unwrap()).sum();
    assert_eq!(sum, expected, "{top}");
    // Two pods used 0.131 cores today and 0.0912 yesterday, for equally long.
    for command in
        [&["top"][..], &["flamegraph"], &["series"], &["series", "--step", "1d"], &["top", "--by", "service"]]
    {
        let text = server.run(&[&["query"], command, &["shop", "--from", "2d"]].concat());
        assert!(text.contains("0.111 cores"), "{command:?}: {text}");
    }
    let file = folder.path().join("merged.pb");
    server.run(&["query", "pprof", "shop", "--from", "2d", "-o", file.to_str().unwrap()]);
    let merged = Profile::decode(std::fs::read(file).unwrap().as_slice()).unwrap();
    assert_eq!(merged.sample.iter().flat_map(|sample| &sample.value).sum::<i64>(), expected);
    assert_eq!(merged.sample.len(), 4, "equal stacks are one");
    let diff = server.run(&["diff", "shop", "version=2", "-a", "version=1", "--from", "2d", "--output", "json"]);
    let diff: serde_json::Value = serde_json::from_str(&diff).unwrap();
    for side in ["baseline", "candidate"] {
        assert_eq!(diff[side]["profiles"], 16, "eight a day: {diff}");
    }
    // The first of the two profiles is one millisecond before the start of the range.
    let now_ms = SystemClock::shared().unix_nanos() / 1_000_000;
    for (name, at_ms) in [("before", now_ms - 1), ("within", now_ms)] {
        let file = folder.path().join(name);
        let heap = ProfileBuilder::new(&[("inuse_space", "bytes")]).period("space", "bytes", 524_288);
        std::fs::write(&file, heap.folded_stacks("main;cache 4096").time_ns(at_ms * 1_000_000).gzip()).unwrap();
        server.run(&["push", file.to_str().unwrap(), "--label=service_name=edge"]);
    }
    let from = now_ms.to_string();
    let until = (now_ms + 1000).to_string();
    let top = server.run(&["query", "top", "edge", "-t", "memory", "--from", &from, "--until", &until]);
    assert!(top.starts_with("total 4.00 KiB\n"), "{top}");
    // Four profiles are in the range, and five are just before it.
    let top = server.run(&["query", "top", "cart", "-t", "memory", "--from", "270s"]);
    assert!(top.starts_with("total 500.0 MiB on average\n"), "{top}");
    server.stop();
}
