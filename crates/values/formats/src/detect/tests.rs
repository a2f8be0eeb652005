//! Tests that realistic files are detected as their format, or rejected with a description.

use flamelake_testkit::{ProfileBuilder, fuzz};

use super::*;

const TREE: &[u8] = b"\x00\x00\x01\x01a\x00\x02\x01b\x01\x00\x01c\x02\x00";

fn otlp() -> Vec<u8> {
    // This encodes the OTLP message `resource_profiles { scope_profiles { profiles {} } }
    // dictionary {}`.
    b"\x0a\x04\x12\x02\x12\x00\x12\x00".to_vec()
}

fn is(body: &[u8]) -> Option<&'static str> {
    ProfileFileFormat::detect(body).ok().map(ProfileFileFormat::name)
}

#[test]
fn each_format_is_told_by_its_bytes() {
    let pprof = ProfileBuilder::cpu().folded_stacks("main;work 3\n").encode_uncompressed();
    for (body, format) in [
        (pprof.as_slice(), Some("pprof")),
        (b"\x0a\x04\x08\x01\x10\x02", Some("pprof")),
        (b"FLR\0\0\x02\0\0", Some("jfr")),
        (b"main;work 3\nmain 1\n", Some("folded")),
        (b"main;work\nmain\n", Some("lines")),
        (b"main;work 3\nmain\n", Some("folded")),
        (b"main;a b;c 12\nmain 3\n", Some("folded")),
        (TREE, Some("tree")),
        (b"\x00\x00\x01\x02a;\x00\x02\x01b\x01\x00\x01c\x02\x00", Some("trie")),
        (br#"{"$schema":"https://www.speedscope.app/file-format-schema.json"}"#, Some("speedscope")),
        (br#" {"version":"0.0.1","profiles":[],"shared":{"frames":[]}}"#, Some("speedscope")),
        (br#"{"profiles":[]}"#, Some("speedscope")),
        (br#"{"resourceProfiles":[]}"#, Some("otlp-json")),
        (br#"{"version":1,"flamebearer":{}}"#, Some("flamebearer")),
        (br#"{"nodes":[],"startTime":1,"endTime":2}"#, Some("cpuprofile")),
        (br#"{"version":1.2,"mode":"wall","interval":1000,"samples":1,"frames":{}}"#, Some("stackprof")),
        (b"java 4711/4712 [001] 12.345678: cycles:\n\tffff main (x)\n", Some("perf-script")),
        (b"# austin: 3.6.0\n# mode: wall\n\nP1;T1;a.py:main:1 12\n", Some("folded")),
        (b"heap_v2/524288\n  t*: 3: 64 [0: 0]\n", Some("jemalloc")),
        (b"goroutine 7 [chan receive, 3 minutes]:\nmain.wait()\n\t/src/main.go:20 +0x1d\n", Some("go-text")),
        (b"goroutine profile: total 3\n1 @ 0x1\n", Some("go-text")),
        (b"goroutine 7 [running]:;main 3\n", Some("folded")),
        (
            b"version: 1\r\ncreator: xdebug 3.1.0 (PHP 8.1)\r\nevents: Time_(10ns)\r\n\r\nfn=(1) {main}\r\n",
            Some("callgrind"),
        ),
        (b"positions: instr line\nevents: cpu(ms)\n\nfl=(1) a.go\nfn=(1) main\n0x1 7 12\n", Some("callgrind")),
        (b"\xfb)\x03\xfa\x08<string>\xe9\x01\0\0\0", Some("pstats")),
        (br#"{"metadata":{},"traceEvents":[{"args":{"data":{"cpuProfile":{}}}}]}"#, Some("chrome-trace")),
        (br#"{"meta":{"preprocessedProfileVersion":60},"shared":{},"threads":[]}"#, Some("firefox")),
        (&otlp(), Some("otlp")),
        (b"", None),
        (b"\n \n", None),
        (b"\x07text", None),
        (br#"{"a":1}"#, None),
        (b"not a profile", None),
        (b"hello world", None),
        (b"a picture is worth a thousand words", None),
        (b"\x89PNG\r\n\x1a\n\0\0", None),
    ] {
        assert_eq!(is(body), format, "{:?}", String::from_utf8_lossy(body));
    }
}

#[test]
fn a_word_or_an_odd_line_changes_nothing() {
    let schema = r#"{"$schema":"https://www.speedscope.app/file-format-schema.json","#;
    let speedscope =
        format!(r#"{schema}"shared":{{"frames":[{{"name":"dictionary"}},{{"name":"resourceProfiles"}}]}}}}"#);
    assert_eq!(is(speedscope.as_bytes()), Some("speedscope"));
    for remark in ["// copied", "```json"] {
        assert_eq!(is(format!("{remark}\n{speedscope}\n").as_bytes()), Some("speedscope"));
    }
    // The deciding keys come after more than 1 MiB of other data.
    let late = format!(r#"{{"exporter":"{}","shared":{{}},"profiles":[]}}"#, "x".repeat(2 << 20));
    assert_eq!(is(late.as_bytes()), Some("speedscope"));
    let long = format!("main;{} 3\n", "com/acme/Handler.run;".repeat(500));
    for text in [
        "main;work 3\nmain;idle 2\nmain;wo",
        "WARNING: 3 threads\nmain;work 3\nmain;idle 2\n",
        "main;work 1,300\nmain;idle 2,100\n",
        "main;work 5ms\nmain;idle 12ms\n",
        "main;work\u{a0}3\nmain;idle\u{a0}2\n",
        "main;work\t3\r\nmain;idle 2.5  \r\n",
        "{main};/app/index.php 3\n",
        "<module> (app.py:1);work 3\n",
        "[unknown];work 3\n",
        "\u{feff}main;work 3\n",
        "Function;CPU Time 3\n",
        &long,
    ] {
        assert_eq!(is(text.as_bytes()), Some("folded"), "{text}");
    }
    let utf16: Vec<u8> = "main;work 3\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(is(&utf16), Some("folded"));
    assert_eq!(is(b"caf\xe9;work 3\n"), Some("folded"));
}

#[test]
fn what_is_no_profile_is_called_by_its_name() {
    for (body, says) in [
        (&b""[..], "the file is empty"),
        (b"<!DOCTYPE html><html><body>404</body></html>", "an HTML page"),
        (b"\xef\xbb\xbf\n<html>", "an HTML page"),
        (b"<svg width=\"1200\">", "drawn flame graph"),
        (b"PERFILE2\0\0\0\0", "send the output of `perf script`"),
        (b"PK\x03\x04\x14\0", "a ZIP archive"),
        (b"\x04\x08{\x0e:\x0cversionf\x081.2", "convert it with `stackprof --json`"),
        (b"Nettrace\x14\0\0\0!FastSerialization.1", "dotnet-trace convert"),
        (b"Function Stack,CPU Time:Self,Module\nTotal,0.0,[Unknown]\n price,0.5,shop\n", "Intel VTune"),
        (b"vtune: Using result path\nFunction  CPU Time  Module\nprice  0.5s  shop\n", "Intel VTune"),
        (b"\xef\xbb\xbfLevel,Function Name,Inclusive Samples,\r\n1,\"price\",7,\r\n", "Visual Studio"),
        (b"\"Function Name\",\"Total CPU [unit, %]\"\n\"price\",\"7 (100%)\"\n", "Visual Studio"),
        (b"\tMon Jan  4 10:00 2027 Time and Allocation Profiling Report  (Final)\nshop\nMAIN 0.0\nprice 99.0\n", "GHC"),
        (br#"{"program":"shop","cost_centres":[],"profile":{"id":1,"ticks":7}}"#, "GHC"),
        (b"JOB \"shop\"\nDATE \"today\"\nSAMPLE_UNIT \"seconds\"\nBEGIN_SAMPLE 0.00\n", "GHC"),
        (b"hdrbhetbetb\0", "GHC"),
        (b"go 1.22 trace\0\0\0", "a Go execution trace"),
        (b"main;work,3\nmain;idle,2\n", "a table of stacks and counts"),
        (b"\"main;work\";\"3\"\n", "a table of stacks and counts"),
        (b"stack,count\r\nmain;work,3\r\nmain;idle,2\r\n", "a table of stacks and counts"),
        (b"      3 main;work\n     12 main;idle\n", "put each count after its stack"),
        (b"\n  libc.so`write\n  shop`main\n  5\n", "output of DTrace"),
        (b"Attaching 1 probe...\n\n@[\n    main+4\n    work+4\n]: 12\n", "output of bpftrace"),
        (b"File: shop\nType: cpu\nShowing nodes accounting for 1s, 100% of 1s total\n", "a report of `go tool pprof`"),
        (b"PeriodType: cpu nanoseconds\nPeriod: 10000000\nSamples:\n", "a report of `go tool pprof`"),
        (
            b"--- Execution profile ---\nTotal samples       : 10\n\n--- 9 ns (10%), 1 sample\n  [ 0] a\n",
            "`-o collapsed`",
        ),
        (
            b"Process 1: python a.py\nPython v3.11.2 (python3)\n\nThread 1 (active)\n    work (a.py:2)\n",
            "a dump of py-spy",
        ),
        (b"404 page not found\n", "an HTTP error response"),
        (b"Unauthorized", "an HTTP error response"),
        (b"digraph \"shop\" {\nnode [style=filled]\n", "Graphviz"),
        (
            b"# To display the perf.data header info, please use --header\n#\n    12.5%  shop  shop  [.] main\n",
            "`perf script`",
        ),
        (b"Flat profile:\n\nEach sample counts as 0.01 seconds.\n", "a report of gprof"),
        (b"     4 function calls in 0.000 seconds\n\n   Ordered by: standard name\n", "a report of cProfile"),
        (b"Use `main` to start it.\n  See `work` too.\n", "unrecognised"),
        (b"memray\0\x0d\0\0\0", "a memray capture; convert it with `memray transform speedscope"),
        (b"v 10400 3\nX ./shop\nI 1000 5e26b9\n", "a heaptrack capture; convert it with `heaptrack_print"),
        (&zstd::bulk::compress(b"v 10400 3\nX ./shop\n", 1).unwrap(), "send the stacks as inuse_space"),
        (
            b"desc: (none)\ncmd: ./shop\ntime_unit: i\n#-----------\nsnapshot=0\n",
            "massif file; run massif with --xtree-memory",
        ),
        (b"desc: I1 cache: 32768 B\ncmd: ./shop\nevents: Ir I1mr\nfl=a.c\nfn=main\n1 2 1\n", "cachegrind"),
        (b"cmd: ./shop\r\nevents: Ir\r\nfl=a.c\r\nfn=main\r\n1 2\r\n", "--tool=callgrind"),
        (b"<?xml version=\"1.0\"?>\n<trace-query-result>\n", "Instruments"),
        (b"Weight\tSelf Weight\t\tSymbol Name\n1.00 s  100.0%\t0 s\t \tshop (7)\n", "Instruments"),
        (b"PK\x03\x04\x14\0shop.trace/form.template", "Instruments"),
        (br#"{"meta":{"version":27},"threads":[]}"#, "the unprocessed Gecko format"),
        (br#"{"traceEvents":[]}"#, "a trace of events"),
        (br#"[{"ph":"X"}]"#, "a trace of events"),
        (br#"{"snapshot":{"meta":{}}}"#, "a heap snapshot"),
        (b"a;b 1\na;c\na;d\na;e\n", "1 of 4 lines end in a count"),
    ] {
        let told = ProfileFileFormat::detect(body).unwrap_err().to_string();
        assert!(told.contains(says), "{told}");
    }
    for mark in [&b"ustar\x0000"[..], b"ustar  \0"] {
        let tar = [b"stacks.folded".as_slice(), &[0; 244], mark].concat();
        assert!(ProfileFileFormat::detect(&tar).unwrap_err().to_string().contains("a tar archive"));
    }
    assert_eq!(is(format!("{}mustard 3\n", "m;".repeat(128)).as_bytes()), Some("folded"));
    let gperftools: Vec<u8> = [0_u64, 3, 0, 10_000, 0, 1, 1].iter().flat_map(|word| word.to_le_bytes()).collect();
    assert!(ProfileFileFormat::detect(&gperftools).unwrap_err().to_string().contains("gperftools"));
}

#[test]
fn words_and_formats_are_the_same() {
    for format in ProfileFileFormat::ALL {
        assert_eq!(ProfileFileFormat::from_name(format.name()), Some(format));
    }
    assert_eq!(
        (ProfileFileFormat::from_name("groups"), ProfileFileFormat::from_name("nope")),
        (Some(ProfileFileFormat::Folded), None)
    );
}

#[test]
fn fuzz_what_a_file_is() {
    let pprof = ProfileBuilder::cpu().folded_stacks("main;work 3\n").encode_uncompressed();
    let corpus = [
        pprof,
        TREE.to_vec(),
        otlp(),
        br#"{"shared":{}}"#.to_vec(),
        b"main;work 3\n".to_vec(),
        b"a 1 [000] 1.5: 3 cycles:u: \n\t1f main+0x1 (a)\n  a.c:1\n".to_vec(),
    ];
    fuzz::fuzz_with_mutations("format", &corpus, |body| {
        let _ = ProfileFileFormat::detect(body);
    });
}

#[test]
fn what_only_looks_like_stacks_is_refused_by_name() {
    for (text, what) in [
        ("# HELP go_goroutines Number.\n# TYPE go_goroutines gauge\ngo_goroutines 8\n", "a list of metrics"),
        ("2026-12-23 10:00:01 INFO request took 53\n2026-12-23 10:00:02 INFO request took 7\n", "a log file"),
        ("10.0.0.1 - - [23/Dec/2026:10:00:01 +0000] \"GET / HTTP/1.1\" 200 512\n", "a log file"),
        (
            "Sampling at 49 Hertz of all threads... Hit Ctrl-C to end.\n    main\n    -  dd (25036)\n        4\n",
            "output of bcc",
        ),
        ("heap profile: 23: 4567 [ 2000: 1234567] @ heapprofile\n", "a heap profile of gperftools"),
    ] {
        let error = ProfileFileFormat::detect(text.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(what), "{error}");
    }
    assert_eq!(ProfileFileFormat::detect(b"2026-12-23 10:00;main;work 3\n"), Ok(ProfileFileFormat::Folded));
    assert_eq!(ProfileFileFormat::detect(b"requests==2.31\nnumpy==2.0\n"), Err(FormatDetectionError::Unknown));
}
