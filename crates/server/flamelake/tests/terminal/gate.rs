//! Tests `flamelake gate`, which needs no server, and the script that runs it in a pull request.

use std::path::Path;
use std::process::{Command, Output};

use flamelake_testkit::{cargo_package_dir, tools};

const BINARY: &str = env!("CARGO_BIN_EXE_flamelake");

fn read(output: Output) -> (Option<i32>, String, String) {
    (output.status.code(), String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

/// Writes one profile for each entry of `speeds`, which scales all samples in percent. The function `main.parse` has `parse` samples and
/// calls `library`.
fn write_runs(folder: &Path, speeds: &[usize], parse: usize, library: &str) {
    std::fs::create_dir(folder).unwrap();
    std::fs::write(folder.join("README"), "These are the runs.\n").unwrap();
    for (run, speed) in speeds.iter().enumerate() {
        let other = (0..12).map(|at| (format!("main.step{at}"), 100 + (run * 7 + at * 3) % 5));
        let stacks = other.chain([(format!("main.parse;{library}"), parse + run % 3)]);
        let lines = stacks.map(|(stack, samples)| format!("main.main;{stack} {}\n", samples * speed / 100));
        std::fs::write(folder.join(format!("{run}.folded")), lines.collect::<String>()).unwrap();
    }
}

#[test]
fn a_gate_has_three_outcomes() {
    let folder = tempfile::tempdir().unwrap();
    let quiet = [100, 101, 99, 100, 101, 99];
    let noisy = [100, 130, 90, 120, 80, 110];
    for (name, speeds, parse, library) in [
        ("old", &quiet[..], 300, "yaml2.Load"),
        ("moved", &quiet, 300, "yaml3.Load"),
        ("noisy", &noisy, 300, "yaml2.Load"),
        ("slower", &noisy, 600, "yaml3.<b>Load"),
        ("once", &[100], 600, "yaml2.Load"),
        ("empty", &[], 0, ""),
    ] {
        write_runs(&folder.path().join(name), speeds, parse, library);
    }
    for (words, code, said) in [
        ("old moved --fail-undecided", 0, &["### Flamelake: not slower\n\nNot slower.\n"][..]),
        ("old noisy", 0, &["### Flamelake: cannot tell", "runs per side would decide"]),
        ("old noisy --fail-undecided", 3, &["### Flamelake: cannot tell"]),
        (
            "old slower",
            4,
            &["### Flamelake: slower", "`main.parse` costs", "now calls `yaml3.<b>Load` in place of `yaml2.Load`"],
        ),
        ("old slower --fail-over 50% --output json", 0, &["\"regressions\": ["]),
        ("old/0.folded once", 4, &["chance was not ruled out"]),
        ("old empty", 2, &["empty has no profiles"]),
        ("old missing", 1, &["the profiles of the candidate build from missing"]),
        ("old moved --focus nothing", 1, &["old has no samples"]),
    ] {
        let output = Command::new(BINARY).arg("gate").args(words.split(' ')).current_dir(folder.path()).output();
        let (found, out, errors) = read(output.unwrap());
        let text = if matches!(code, 1 | 2) { &errors } else { &out };
        assert!(
            found == Some(code) && said.iter().all(|part| text.contains(part)),
            "{words}: {found:?}\n{out}\n{errors}"
        );
    }
}

#[test]
fn a_gate_says_what_it_read_and_repeats_its_numbers() {
    let folder = tempfile::tempdir().unwrap();
    for (build, parse) in [("old", 300), ("new", 600)] {
        let build = folder.path().join(build);
        std::fs::create_dir(&build).unwrap();
        write_runs(&build.join("load"), &[100, 101, 99, 100], parse, "yaml.Load");
        write_runs(&build.join("save"), &[100, 101, 99, 100], 300, "yaml.Dump");
        std::fs::write(build.join("time.txt"), "real 19.31\nuser 18.90\nsys 0.22\n").unwrap();
    }
    write_runs(&folder.path().join("new/export"), &[100, 100], 9000, "csv.Write");
    let gate = |flags: &[&str]| {
        read(Command::new(BINARY).args(["gate", "old", "new"]).args(flags).current_dir(folder.path()).output().unwrap())
    };
    let (code, out, errors) = gate(&[]);
    let said = [
        "1 of 2 benchmarks got slower. `load`: Slower: ",
        "\n| `save` | ",
        "Read 8 runs of the old build, and 10 of the new one. Only in the new build, and not judged: `export`.",
        "`load/README` (it is not a profile in a known format)",
        "`time.txt` (it has no stacks",
    ];
    assert!(code == Some(4) && said.iter().all(|part| out.contains(part)), "{code:?}\n{out}\n{errors}");
    assert_eq!(gate(&["--output", "json"]), gate(&["--output", "json"]));
    let (code, out, _) = gate(&["--focus", "step1$"]);
    assert!(code == Some(0) && out.lines().next().unwrap().contains("the filter left out 94 %"), "{out}");
}

/// Writes the profile of one run. The runs of `steady` agree. Those of `noisy` differ by up to 8 %, and not alike in both builds.
const RECORD: &str = r#"
run=$(basename "$PROFILE" .profile)
echo "$BUILD $BENCHMARK" >>calls
speed=100
if [ "$BENCHMARK $BUILD" = "noisy old" ]; then speed=$((96 + 8 * (run % 2))); fi
if [ "$BENCHMARK $BUILD" = "noisy new" ]; then speed=$((104 - 8 * (run % 2))); fi
echo "main.main;main.parse $((speed * 3))" >"$PROFILE"
echo "main.main;main.print $((speed * 2))" >>"$PROFILE"
echo this is not the verdict
"#;

#[test]
fn a_gate_records_more_runs_of_the_undecided_benchmarks_only() {
    let gate = |folder: &Path, command: &str, flags: &[&str]| {
        let benchmarks = ["--benchmark", "steady", "--benchmark", "noisy"];
        let mut gate = Command::new(BINARY);
        gate.args(["gate", "old", "new", "--record", command]).args(benchmarks).args(flags);
        read(gate.current_dir(folder).output().unwrap())
    };
    let folder = tempfile::tempdir().unwrap();
    let (code, out, errors) = gate(folder.path(), RECORD, &[]);
    assert!(code == Some(0) && out.starts_with("### Flamelake: not slower\n"), "{out}\n{errors}");
    let calls = std::fs::read_to_string(folder.path().join("calls")).unwrap();
    assert!(calls.starts_with("old steady\nnew steady\nold noisy\nnew noisy\nnew steady\nold steady\n"), "{calls}");
    assert_eq!([calls.matches("new steady").count(), calls.matches("new noisy").count()], [10, 20]);

    let (code, _, errors) = gate(folder.path(), RECORD, &[]);
    assert!(code == Some(2) && errors.contains("old is not empty"), "{errors}");
    let (code, out, _) = gate(tempfile::tempdir().unwrap().path(), RECORD, &["--budget", "1ms", "--fail-undecided"]);
    assert!(code == Some(3) && out.contains("Read 20 runs of the old build"), "{out}");
    let (code, _, errors) = gate(tempfile::tempdir().unwrap().path(), "exit 7", &[]);
    assert!(code == Some(1) && errors.contains("failed with BUILD=old BENCHMARK=steady"), "{errors}");
}

/// Like py-spy 0.4, this keeps what the program did until it ended, and always succeeds. The benchmarks print their own samples.
const PY_SPY: &str = r#"
py_spy() {
  while [ "$1" != -- ]; do if [ "$1" = -o ]; then out=$2; fi; shift; done
  shift
  "$@" >"$out" || true
}
python() { sh "$@"; }
"#;

#[test]
fn the_recipes_for_py_spy_do_not_pass_a_build_that_fails_or_does_nothing() {
    const WHOLE: &str = "echo 'main;price 100'; echo 'main;tax 200'";
    let help = read(Command::new(BINARY).args(["gate", "--help"]).output().unwrap()).1;
    let manual = std::fs::read_to_string(cargo_package_dir().join("../../../docs/gate.md")).unwrap();
    for text in [help, manual] {
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let recipe = text.split("--record '").nth(1).unwrap().split('\'').next().unwrap();
        let command = format!("{PY_SPY}{}", recipe.replace("py-spy", "py_spy"));
        for (new, code, said) in [
            (WHOLE, 0, "### Flamelake: not slower"),
            ("echo 'main;price 100'; exit 1", 1, "failed with BUILD=new"),
            ("true", 1, "wrote an empty profile with BUILD=new"),
            ("echo 'main;import 3'", 3, "took less than a tenth of the time"),
        ] {
            let folder = tempfile::tempdir().unwrap();
            for (name, script) in [("old", WHOLE), ("new", new), ("job", "")] {
                std::fs::create_dir(folder.path().join(name)).unwrap();
                std::fs::write(folder.path().join(name).join("bench.py"), script).unwrap();
            }
            let mut gate = Command::new(BINARY);
            gate.args(["gate", "old", "new", "--runs", "5", "--fail-undecided", "--record", &command]);
            let (found, out, errors) = read(gate.current_dir(folder.path().join("job")).output().unwrap());
            let output = out + &errors;
            assert!(found == Some(code) && output.contains(said), "{recipe}, {new}: {found:?}\n{output}");
            assert!(!output.contains("Recording more"), "{output}");
        }
    }
}

const BENCHMARK: &str = r#"package shop

import (
	"crypto/sha256"
	"encoding/json"
	"regexp"
	"strings"
	"testing"
)

const expression = `^([A-Z]{3,5}-){1,4}[0-9]{2,8}$`

var pattern, order = regexp.MustCompile(expression), []byte("[" + strings.Repeat(`{"item": "a", "count": 2},`, 20) + "{}]")

//go:noinline
func validCoupon(text string) bool { return pattern.MatchString(text) }

func BenchmarkCheckout(b *testing.B) {
	for i := 0; i < b.N; i++ {
		var items []map[string]any
		json.Unmarshal(order, &items)
		sha256.Sum256(order)
		for coupon := 0; coupon < 8; coupon++ {
			validCoupon("SAVE-20")
		}
	}
}
"#;

#[test]
fn the_script_for_pull_requests_finds_a_slower_go_benchmark() {
    let who = "the_script_for_pull_requests_finds_a_slower_go_benchmark";
    if tools::find_program_or_skip_test(who, "go", &["version"]).is_none()
        || tools::find_program_or_skip_test(who, "git", &["--version"]).is_none()
    {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let run = |script: &str| {
        let path = format!("{}:{}", Path::new(BINARY).parent().unwrap().display(), std::env::var("PATH").unwrap());
        let variables = [("PATH", &*path), ("RUNS", "5"), ("BENCHTIME", "500ms")];
        let gate = cargo_package_dir().join("../../../deploy/ci/go-gate.sh");
        read(
            Command::new("sh")
                .args(["-c", script])
                .arg(gate)
                .envs(variables)
                .current_dir(folder.path())
                .output()
                .unwrap(),
        )
    };
    let file = folder.path().join("cart/shop_test.go");
    std::fs::create_dir(file.parent().unwrap()).unwrap();
    std::fs::write(&file, BENCHMARK).unwrap();
    let commit =
        "go mod init shop && git init -q && git add . && git -c user.name=a -c user.email=a@example.org commit -qm a";
    assert_eq!(run(commit).0, Some(0));
    let slower = BENCHMARK.replace("return pattern.", "return regexp.MustCompile(expression).");
    let added = r#"func BenchmarkHash(b *testing.B) {
	b.Run("n=(1)", func(b *testing.B) {
		for i := 0; i < b.N; i++ {
			sha256.Sum256(order)
		}
	})
}
"#;
    std::fs::write(&file, slower + added).unwrap();
    let (code, out, errors) = run(r#""$0" HEAD ./cart --fail-over 10%"#);
    assert!(code == Some(4) && out.starts_with("### Flamelake: slower"), "{code:?}\n{out}\n{errors}");
    assert!(out.contains(" profiles before") && out.contains("not judged: `BenchmarkHash/n=(1)`"), "{out}");
    assert_eq!(run("git worktree list").1.lines().count(), 1, "the base commit's tree is removed");
    let start = "func BenchmarkCheckout(b *testing.B) {";
    std::fs::write(&file, BENCHMARK.replace(start, &format!("{start}\nb.Fatal()"))).unwrap();
    assert_eq!(run(r#""$0" HEAD ./cart"#).0, Some(1), "a benchmark that fails");
    std::fs::write(&file, BENCHMARK.replace("i < b.N", "i < 0")).unwrap();
    let (code, out, errors) = run(r#"RUNS=2 "$0" HEAD ./cart --fail-undecided"#);
    assert!(matches!(code, Some(1..=3)), "a benchmark that does nothing: {code:?}\n{out}\n{errors}");
    std::fs::write(&file, "package shop\nbroken").unwrap();
    assert_eq!(run(r#""$0" HEAD ./cart"#).0, Some(1));
}
