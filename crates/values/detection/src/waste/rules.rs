//! The rules that recognise well-known kinds of wasted CPU time. Each rule is tested with recordings of a Go program and a Java program,
//! with and without the wasteful code.

use flamelake_frame_kinds::frame_kind::FrameKind;

/// Where to look for the code that causes a kind of waste.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Blame {
    /// The callers of the matched functions are the cause.
    Callers,
    /// Blames the callers of the functions that the rule matched. If those run on their own thread and so have no caller, it blames the
    /// callers of the functions in this list instead. For example, Go's TLS handshakes are blamed on the callers of `getConn`.
    CallersOr(&'static [&'static str]),
    /// The matched functions run inside an object's constructors. The cause is the code that creates the object, so the constructors are
    /// skipped.
    Creators,
    /// The functions that allocate most are the cause.
    Allocations,
}

/// A rule that recognises one kind of waste.
#[derive(Debug)]
pub(super) struct Rule {
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    pub(super) remedy: &'static str,
    /// The functions whose cost, with all that they call, is the waste.
    pub(super) functions: &'static [&'static str],
    /// The share of CPU time above which the rule reports waste. Healthy programs can spend up to this share in the
    /// matched functions.
    pub(super) share_min: f64,
    pub(super) blame: Blame,
}

pub(super) const RULES: [Rule; 6] = [
    Rule {
        name: "garbage-collection",
        title: "collects garbage",
        remedy: "Allocate less in the functions that allocate most, for example by reusing buffers. If there is memory to spare, let the \
            heap grow with GOGC or GOMEMLIMIT in Go, or with -Xmx on the JVM.",
        functions: FrameKind::Collector.functions(),
        share_min: 0.2,
        blame: Blame::Allocations,
    },
    Rule {
        name: "regexp-compile",
        title: "compiles regular expressions",
        remedy: "Compile each expression once, and keep it in a package variable or a static field. Shortcuts such as regexp.MatchString \
            in Go, and String.matches or replaceAll in Java, compile their pattern on every call.",
        functions: &["regexp.compile", "regexp.Compile", "regexp.MustCompile", "java/util/regex/Pattern.compile"],
        share_min: 0.02,
        blame: Blame::Callers,
    },
    Rule {
        name: "tls-handshake",
        title: "opens new TLS connections",
        remedy: "Share one client, and read each response to its end before you close it, so that the connection is reused. Also keep \
            enough idle connections: MaxIdleConnsPerHost is 2 by default in Go, and http.maxConnections is 5 in Java.",
        functions: &["crypto/tls.(*Conn).clientHandshake", "sun/security/ssl/SSLSocketImpl.startHandshake"],
        share_min: 0.05,
        blame: Blame::CallersOr(&["net/http.(*Transport).getConn"]),
    },
    Rule {
        name: "stack-traces",
        title: "records stack traces of errors",
        remedy: "Report expected outcomes with a return value, or with an error that has no stack trace. In Java, pass false for \
            writableStackTrace to the exception's constructor.",
        functions: &["java/lang/Throwable.fillInStackTrace", "runtime/debug.Stack", "runtime.Stack"],
        share_min: 0.05,
        blame: Blame::Creators,
    },
    Rule {
        name: "boxing",
        title: "boxes values",
        remedy: "Keep numbers in arrays, fields and collections of their own type. Each conversion to Long or Integer in Java, or to an \
            interface in Go, can allocate an object.",
        functions: &[
            "java/lang/Integer.valueOf",
            "java/lang/Long.valueOf",
            "java/lang/Double.valueOf",
            "runtime.convT",
            "runtime.convT32",
            "runtime.convT64",
            "runtime.convTnoptr",
            "runtime.convTstring",
        ],
        share_min: 0.05,
        blame: Blame::Callers,
    },
    Rule {
        name: "growing-collections",
        title: "copies lists that outgrow their capacity",
        remedy: "Create each list with the capacity that it will need, as with make([]T, 0, n) in Go or new ArrayList<>(n) in Java. If the \
            size is unknown, reuse the list from one request to the next.",
        functions: &["runtime.growslice", "java/util/ArrayList.grow"],
        share_min: 0.1,
        blame: Blame::Callers,
    },
];

/// Functions that parse numbers from text. Their time is not reported as waste. Java's `valueOf` both boxes numbers and parses text, so the
/// parsing would otherwise be reported as boxing.
pub(super) const PARSERS: &[&str] =
    &["java/lang/Integer.parseInt", "java/lang/Long.parseLong", "java/lang/Double.parseDouble"];
