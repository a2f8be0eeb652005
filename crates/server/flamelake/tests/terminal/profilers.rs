//! Tests the output of the commands after pushing files of other profilers: names, profile types, times and counters.

use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};

use super::{Server, failure};

const SECOND: i64 = 1_000_000_000;

struct Desk(Server, tempfile::TempDir);

impl Desk {
    fn new(flags: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        Self(Server::start_with(&folder.path().join("data"), flags), folder)
    }

    /// Pushes the files in one command, and returns its standard error.
    fn push(&self, words: &str, files: impl IntoIterator<Item = impl AsRef<[u8]>>) -> String {
        let mut command = format!("push -l service_name={words}");
        for (number, file) in files.into_iter().enumerate() {
            let path = self.1.path().join(number.to_string());
            std::fs::write(&path, file).unwrap();
            command += &format!(" {}", path.display());
        }
        self.remarks(&command)
    }

    fn remarks(&self, words: &str) -> String {
        failure(&self.0, &words.split(' ').collect::<Vec<_>>()).1
    }

    fn rows(&self, words: &str) -> Vec<Value> {
        serde_json::from_str(&self.0.run(&format!("{words} --output json").split(' ').collect::<Vec<_>>())).unwrap()
    }

    fn top(&self, words: &str) -> Vec<String> {
        let rows = self.rows(&format!("top {words}")).into_iter().filter(|row| row["self"] != 0);
        rows.map(|row| format!("{} {}", row["function"].as_str().unwrap(), row["self"])).collect()
    }
}

fn ago(seconds: i64) -> i64 {
    flamelake_runtime::clock::SystemClock::shared().unix_nanos() - seconds * SECOND
}

#[test]
fn one_function_has_one_name_and_two_have_two() {
    let desk = Desk::new(&[]);
    let stacks = "draw (p.py:2) 5\ndraw (p.py:3) 4\n__init__ (cart.py:4) 7\nsave (/a/x/m.py:1) 6\nsave (/a/y/m.py:1) 5\nfill<00000000000011e0> 1\n";
    desk.push("a --kind alloc_space", [stacks]);
    assert_eq!(desk.top("a"), ["draw 9", "__init__ (cart.py) 7", "save (x/m.py) 6", "save (y/m.py) 5", "fill 1"]);
    // Function names from an SDK are not rewritten, so they match the names that earlier releases stored.
    desk.push(
        "b -l version=1 -l pyroscope_spy=pyspy --now",
        [ProfileBuilder::cpu().folded_stacks(stacks).encode_uncompressed()],
    );
    desk.push("b -l version=2 --now", [ProfileBuilder::cpu().folded_stacks(stacks).encode_uncompressed()]);
    assert_eq!(desk.rows("query diff b version=2 --against version=1 --same-load --fail-over 1%").len(), 4);
    desk.push("c", ["12:00:01 goroutine 7 [running]:\nmain.wait[...]({0x1, 0x2})\n\tmain.go:6 +0x9\n"]);
    assert_eq!(desk.top("c"), ["main.wait 1"]);
}

#[test]
fn other_words_give_the_same_kind() {
    let desk = Desk::new(&[]);
    desk.push("a --kind cpu", ["creator: yappi\nevents: Ticks\nfl=cart.py\nfn=add cart.py:4\n4 3\n"]);
    assert_eq!(desk.top("a -t cpu"), ["add 3000"]);
    assert!(desk.remarks("callers a add").contains("stacks are estimates"));
    let fgprof =
        ProfileBuilder::new(&[("samples", "count"), ("time", "nanoseconds")]).period("wallclock", "nanoseconds", 10);
    desk.push("b --now", [fgprof.add_sample("wait", &[2, 20]).encode_uncompressed()]);
    assert_eq!([desk.top("b -t wall"), desk.top("b")], [["wait 20"]; 2]);
    let open = |age| {
        ProfileBuilder::new(&[("files", "count")])
            .period("files", "count", 1)
            .duration_ns(0)
            .time_ns(ago(age))
            .add_sample("open", &[3])
            .encode_uncompressed()
    };
    desk.push("c", [open(30), open(15)]);
    desk.push(
        "d",
        [2, 4].map(|count| format!("files profile: total {count}\n{count} @ 0x1\n#\t0x1\topen+0x1\tmain.go:1\n")),
    );
    assert_eq!([desk.top("c"), desk.top("d")], [["open 3"]; 2]);
}

#[test]
fn no_time_is_invented_or_counted_twice() {
    let desk = Desk::new(&[]);
    let thread =
        json!({"type": "sampled", "unit": "seconds", "startValue": 0, "endValue": 2, "samples": [[0]], "weights": [2]});
    let spy = json!({"shared": {"frames": [{"name": "work"}]}, "profiles": [thread]}).to_string();
    desk.push("a --kind cpu", [&spy]);
    assert!(desk.remarks("top a").contains("sums are shown instead of rates"));
    desk.push("b --kind cpu --duration 10s", [&spy]);
    assert!((desk.rows("top b --by service_name")[0]["reading"].as_f64().unwrap() - 0.2).abs() < 1e-6);

    for (service, interval) in [("c", 4), ("d", 1)] {
        let samples = json!({"stack": [0, 0, 0, 0, 0], "time": [0, 2, 4, 6, 8]});
        let thread = json!({"samples": samples, "stringArray": ["work"], "stackTable": {"frame": [0], "prefix": [null]}, "frameTable": {"func": [0]}, "funcTable": {"name": [0]}});
        desk.push(
            service,
            [json!({"meta": {"interval": interval, "preprocessedProfileVersion": 48}, "threads": [thread]})
                .to_string()],
        );
        assert_eq!(desk.top(service), ["work 10000000"]);
    }
    let profile = json!({"nodes": [{"id": 1, "callFrame": {"functionName": "work"}}], "samples": [1]});
    let chunk = |start| json!({"name": "ProfileChunk", "pid": 1, "tid": 1, "id": start, "args": {"data": {"startTime": start, "cpuProfile": profile, "timeDeltas": [100]}}});
    desk.push("e", [json!([chunk(10), chunk(12), chunk(500)]).to_string()]);
    assert_eq!(desk.top("e"), ["work 200000"]);
    assert!(desk.push("f", [r#"{"traceEvents": [], "samples": [{"sf": 1}], "stackFrames": {}}"#]).contains("Hermes"));

    for version in [1, 2] {
        let length = version * SECOND / 10;
        // Read the clock once, so that the profiles cover exactly a minute. With 30 ms more, the rate below would be 0.00999.
        let start_ns = ago(600 - 100 * version);
        let run = |at: i64| {
            ProfileBuilder::cpu()
                .time_ns(start_ns + 10 * at * SECOND)
                .duration_ns(length)
                .add_sample("work", &[length])
                .encode_uncompressed()
        };
        desk.push(&format!("g -l version={version}"), (0..6).map(run));
    }
    assert!(desk.remarks("top g version=1").contains("If they hold all the work, it is 0.01"));
    assert!(
        desk.remarks("diff g version=2 --against version=1 --same-load")
            .contains("A profile lasts 0.10 s before and 0.20 s after")
    );
    assert!(desk.remarks("diff g version=2 --against version=1 --from 7m").contains(r#"version="1"} last ran at 20"#));
}

#[test]
fn only_counters_of_one_rate_are_subtracted() {
    let desk = Desk::new(&[]);
    let heap = |age, rate, bytes| {
        ProfileBuilder::heap()
            .period("space", "bytes", rate)
            .time_ns(ago(age))
            .duration_ns(0)
            .add_sample("fill", &[1, bytes, 1, 1])
    };
    desk.push(
        "a",
        [(30, 10), (20, 12), (10, 11)]
            .map(|(age, bytes)| heap(age, 8, bytes).add_sample("cache", &[0, 0, 1, 9]).encode_uncompressed()),
    );
    desk.push(
        "b",
        [(40, 8, 900), (30, 8, 910), (20, 4, 460), (10, 4, 470)]
            .map(|(age, rate, bytes)| heap(age, rate, bytes).encode_uncompressed()),
    );
    assert_eq!([desk.top("a -t alloc"), desk.top("b -t alloc")], [["fill 33"], ["fill 20"]]);
}

#[test]
fn a_large_file_meets_its_limit_and_dumps_make_one_service() {
    let desk = Desk::new(&["--distributor.ingestion-body-limit-mb=1"]);
    let said = desk.push("a --format folded", ["main;work 1\n".repeat(3 << 20)]);
    assert!(said.contains("1048576"), "{said}");
    let folder = desk.1.path().join("shop");
    std::fs::create_dir(&folder).unwrap();
    for name in ["jeprof.71.0.i0.heap", "jeprof.71.1.f.heap", "callgrind.out.72"] {
        std::fs::write(folder.join(name), "main 1\n").unwrap();
    }
    assert_eq!(desk.0.run(&["push", "--dry-run", folder.to_str().unwrap()]).matches("service_name=shop\n").count(), 3);
    assert!(desk.remarks(&format!("push {}/callgrind.out.72", folder.display())).contains("stored as unknown_service"));
}

#[test]
fn a_callee_that_grew_in_all_stacks_fails_the_gate() {
    let desk = Desk::new(&[]);
    for cost in [4, 6] {
        let stacks = (0..900).map(|at| format!("a{0};b{1} 2\na{0};b{1};allocate {cost}\n", at / 30, at % 30));
        desk.push(&format!("a -l version={cost}"), [stacks.collect::<Vec<_>>().concat()]);
    }
    assert!(
        desk.remarks("query diff a version=6 --against version=4 --fail-over 5%").contains("allocate grew by 33.3")
    );
}
