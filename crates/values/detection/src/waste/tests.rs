//! Applies the rules to recordings of real programs (`testdata/waste`, written by `scripts/generate/record-waste.py`).

use std::io::Read as _;

use super::*;

/// For each rule, the function that contains the fault in both the Go and the Java program.
const CULPRITS: [(&str, &str); 6] = [
    ("garbage-collection", "copyOrders"),
    ("regexp-compile", "validateEmail"),
    ("tls-handshake", "fetchPrice"),
    ("stack-traces", "findUser"),
    ("boxing", "countVisits"),
    ("growing-collections", "collectRows"),
];

fn tree(folded: &str) -> Tree {
    let mut tree = Tree::new();
    for (stack, value) in folded.lines().map(|line| line.trim().rsplit_once(' ').unwrap()) {
        tree.add(stack.split(';'), value.parse().unwrap());
    }
    tree
}

fn recording(name: &str) -> Option<Tree> {
    let folder = std::env::var("CARGO_MANIFEST_DIR").unwrap();
    let file = std::fs::File::open(format!("{folder}/testdata/waste/{name}.gz")).ok()?;
    let mut text = String::new();
    flate2::read::GzDecoder::new(file).read_to_string(&mut text).unwrap();
    Some(tree(&text))
}

#[test]
fn each_rule_finds_its_fault_and_not_the_repaired_program() {
    assert_eq!(RULES.map(|rule| rule.name), CULPRITS.map(|(rule, _)| rule), "each rule needs recordings");
    for (rule, culprit) in CULPRITS {
        for language in ["go", "java"] {
            let find = |state: &str| {
                let [cpu, allocations] =
                    ["cpu", "alloc"].map(|kind| recording(&format!("{rule}.{language}.{state}.{kind}")));
                // With 100 cores, the minimum number of cores is always reached, so only the share matters.
                find_cpu_waste(&cpu.unwrap(), 100.0, allocations.as_ref())
            };
            let faulty = find("faulty");
            let fixed = find("fixed");
            let waste = faulty.iter().find(|waste| waste.rule == rule);
            let waste = waste.unwrap_or_else(|| panic!("{rule} in {language}: {faulty:#?}"));
            assert!(waste.function_to_investigate().ends_with(&format!(".{culprit}")), "{language}: {waste:#?}");
            assert!(waste.summary().contains(waste.function_to_investigate()));
            // Most faults also make garbage.
            assert!(
                faulty.iter().all(|other| [rule, "garbage-collection"].contains(&other.rule.as_str())),
                "{faulty:#?}"
            );
            assert_eq!(fixed, [], "{rule} in {language}");
        }
    }
}

#[test]
fn each_remedy_has_two_sentences() {
    for rule in &RULES {
        assert_eq!(rule.remedy.split(". ").count(), 2, "{}", rule.name);
    }
}

#[test]
fn waste_must_exceed_a_tenth_of_a_core_and_the_usual_share() {
    let cpu = tree("main.main;main.check;regexp.MustCompile;regexp.Compile;regexp.compile 10\nmain.main;main.work 90");
    assert_eq!(find_cpu_waste(&cpu, 0.99, None), []);
    let [waste] = &find_cpu_waste(&cpu, 2.0, None)[..] else { panic!("one rule applies") };
    assert_eq!(waste.summary(), "compiles regular expressions with 10 % of its CPU time (0.200 cores), in main.check");
    assert_eq!(waste.function, "regexp.MustCompile");
    let collector =
        |value: u32| tree(&format!("runtime.gcBgMarkWorker;runtime.gcDrain {value}\nmain.work {}", 100 - value));
    assert_eq!(find_cpu_waste(&collector(20), 100.0, None), []);
    assert_eq!(find_cpu_waste(&collector(21), 100.0, None)[0].function_to_investigate(), "runtime.gcBgMarkWorker");
    assert_eq!(find_cpu_waste(&Tree::new(), 100.0, None), []);
}

#[test]
fn callers_are_looked_for_above_libraries() {
    let cpu = tree(
        "java.lang.Thread.run;org.apache.catalina.Valve.invoke;com.acme.Cart.add;com.google.common.Splitter.on;java.util.regex.Pattern.compile(String) 6
         java.lang.Thread.run;org.apache.catalina.Valve.invoke;java.lang.String.matches;java.util.regex.Pattern.compile(String) 4",
    );
    let callers = &find_cpu_waste(&cpu, 1.0, None)[0].callers;
    let callers: Vec<(&str, f64)> = callers.iter().map(|caller| (caller.function.as_str(), caller.share)).collect();
    assert_eq!(callers, [("com.acme.Cart.add", 0.6), ("org.apache.catalina.Valve.invoke", 0.4)]);
}

#[test]
fn startup_parsing_and_similar_names_are_not_waste() {
    for stack in [
        "runtime.main;runtime.doInit;main.init;regexp.MustCompile",
        "com/acme/Rules.<clinit>;java/util/regex/Pattern.compile",
        "com/acme/Cart.add;java/lang/Long.valueOf;java/lang/Long.parseLong",
        "main.run;github.com/acme/regexp.Compile",
        "main.run;regexp.CompileAll",
        "acme::WorkerThread::run",
    ] {
        assert_eq!(find_cpu_waste(&tree(&format!("{stack} 1")), 10.0, None), [], "{stack}");
    }
}
