//! Simulates a user who types commands into a shell in a pseudo-terminal, and captures the output.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use flamelake_testkit::{ProfileBuilder, tools};

const MINUTE_NS: i64 = 60_000_000_000;
const DAY_NS: i64 = 24 * 60 * MINUTE_NS;

/// A user with a home folder, with `flamelake` on the `PATH`, and with `FLAMELAKE_URL` set to a server.
pub(crate) struct Person {
    script: PathBuf,
    folder: PathBuf,
    url: String,
}

/// The size and environment of a terminal.
#[derive(Clone, Copy)]
pub(crate) struct Terminal<'a> {
    pub(crate) columns: usize,
    pub(crate) lines: usize,
    pub(crate) variables: &'a [(&'a str, &'a str)],
}

impl Person {
    /// Returns `None` and reports a skipped test if the program `script`, which provides the pseudo-terminal, is missing.
    pub(crate) fn new(who: &str, folder: &Path, url: &str) -> Option<Self> {
        let script = tools::find_program_or_skip_test(who, "script", &["--version"])?;
        fs::create_dir_all(folder.join("bin")).unwrap();
        symlink(env!("CARGO_BIN_EXE_flamelake"), folder.join("bin/flamelake")).unwrap();
        Some(Self { script, folder: folder.to_owned(), url: url.to_owned() })
    }

    fn command(&self, program: &Path, variables: &[(&str, &str)]) -> Command {
        let path = format!("{}:{}", self.folder.join("bin").display(), std::env::var("PATH").unwrap_or_default());
        let mut command = Command::new(program);
        for name in ["LC_ALL", "LC_CTYPE", "NO_COLOR", "COLUMNS", "LINES", "FLAMELAKE_TOKEN", "FLAMELAKE_TENANT"] {
            command.env_remove(name);
        }
        // Reuse Go's build cache, although `HOME` is changed below.
        if let Some(home) = std::env::var_os("HOME") {
            command.env("GOCACHE", Path::new(&home).join(".cache/go-build"));
        }
        command
            .current_dir(&self.folder)
            .envs([
                ("TERM", "xterm"),
                ("LANG", "C.UTF-8"),
                ("TZ", "UTC"),
                ("SHELL", "/bin/bash"),
                ("PATH", path.as_str()),
            ])
            .envs([("FLAMELAKE_URL", &self.url)])
            .env("HOME", &self.folder)
            .envs(variables.iter().copied());
        command
    }

    /// Runs a command in a pseudo-terminal and types `keys`. Returns the exit code and everything that the terminal received.
    pub(crate) fn types(&self, typed: &str, terminal: &Terminal<'_>, keys: &str) -> (Option<i32>, String) {
        let Terminal { columns, lines, variables } = terminal;
        let typed = format!("stty columns {columns} rows {lines}; {typed}");
        let mut command = self.command(&self.script, variables);
        command.args(["-qec", &typed, "/dev/null"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut running = command.spawn().unwrap();
        let mut keyboard = running.stdin.take().unwrap();
        keyboard.write_all(keys.as_bytes()).unwrap();
        // Keep standard input open until the command exits, because closing it would send an end of file.
        let output = running.wait_with_output().unwrap();
        drop(keyboard);
        (output.status.code(), String::from_utf8(output.stdout).unwrap().replace("\r\n", "\n"))
    }

    /// Runs a command without a terminal. Returns the exit code, standard output and standard error.
    pub(crate) fn pipes(&self, typed: &str, variables: &[(&str, &str)]) -> (Option<i32>, String, String) {
        let mut command = self.command(Path::new("/bin/bash"), variables);
        let output = command.args(["-c", typed]).stdin(Stdio::null()).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (output.status.code(), text(output.stdout), text(output.stderr))
    }
}

/// Writes a folder of profiles whose paths give their labels:
///
/// - `shop` in two versions, profiled for 10 s of each of the last minutes before `now_ns`. They use 0.0556 and 0.0756 cores.
/// - The same service a day earlier, when `json.Marshal` cost less.
/// - Two services with memory profiles, of which the smaller one is profiled more often.
pub(crate) fn profiles(folder: &Path, now_ns: i64) {
    let write = |name: String, profile: ProfileBuilder, time_ns: i64| {
        let file = folder.join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, profile.time_ns(time_ns).gzip()).unwrap();
    };
    for (day, version, marshal) in [(0, 1, 200), (0, 2, 400), (1, 1, 100), (1, 2, 100)] {
        for number in 1..=8 {
            let stacks = format!(
                "main;serve;json.Marshal {}000000\nmain;serve;encoding/json.(*Decoder).Decode;runtime.mallocgc;runtime.gcDrain 40000000\n\
                 main;serve;db.Query 30{number}000000\nmain 7000000",
                marshal + number
            );
            let name = format!("shop/pod=shop-{version},version={version}/{day}/cpu-{number}.pb.gz");
            write(
                name,
                ProfileBuilder::cpu().duration_ns(MINUTE_NS / 6).folded_stacks(&stacks),
                now_ns - day * DAY_NS - number * MINUTE_NS,
            );
        }
    }
    let heap = |mebibytes: i64| {
        let heap = ProfileBuilder::new(&[("inuse_space", "bytes")]).period("space", "bytes", 524_288);
        heap.folded_stacks(&format!("main;cache {}", mebibytes << 20))
    };
    write("billing/heap.pb.gz".to_owned(), heap(4096), now_ns - 9 * MINUTE_NS);
    for number in 1..=9 {
        write(format!("cart/heap-{number}.pb.gz"), heap(500), now_ns - number * MINUTE_NS);
    }
    fs::write(folder.join("README"), "What these files are.").unwrap();
}
