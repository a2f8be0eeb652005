//! The demo's services and their performance problems. Stacks are written root first, and each frame is
//! `function:line`, or `file function:line` in Python.

/// A type of request that a demo service handles, as `(endpoint, handler, calls)`. `calls` lists the functions that the handler calls, each
/// with the CPU cores that it uses per pod. The costs of all these calls rise and fall together.
pub(super) type Task = (&'static str, &'static str, &'static [(&'static str, Callee, f64)]);
/// What a library function in the demo calls: a list of call stacks, each with its share of that function's cost.
pub(super) type Callee = &'static [(&'static str, f64)];

/// The language of a service. Go's SDK sends CPU time and memory by default, and Python's only CPU time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Language {
    Go,
    Python,
}

#[derive(Debug)]
pub(super) struct Service {
    pub(super) name: &'static str,
    pub(super) language: Language,
    pub(super) pods: u64,
    /// The versions of the service, oldest first, each with the hours since its release.
    pub(super) versions: &'static [(&'static str, f64)],
    pub(super) tasks: &'static [Task],
}

/// The demo's regression: a call that only the newest version of `checkout` makes.
pub(super) const REGRESSION: &str = "shop/pricing.ApplyDiscounts:87";
/// The demo's outlier: a call that costs much more in one pod of `search`.
pub(super) const OUTLIER: &str = "shop/index.(*Cache).Load:52";
/// The demo's memory leak: a stack of `sessions` whose memory use keeps growing.
pub(super) const LEAK: &str = "shop/sessions.HandleLogin:31;shop/sessions.(*Store).Remember:64";
/// The stacks in which the demo service `checkout` waits for locks. Each comes with its waiting time per pod, in seconds per second. The
/// first lock is so contended that requests pile up, which is harm.
pub(super) const LOCKS: [(&str, f64); 2] = [
    ("shop/checkout.HandleOrder:96;shop/stock.Reserve:41;sync.(*Mutex).Unlock:65", 14.0),
    ("shop/checkout.HandleCart:38;shop/cart.Load:22;database/sql.(*DB).conn:1322;sync.(*Mutex).Unlock:65", 0.004),
];
/// The stack in which one slow request to `checkout` spends seconds of CPU time. `SLOW_TRACE` and `SLOW_SPAN` identify
/// that request.
pub(super) const SLOW_REQUEST: &str = "shop/checkout.HandleCart:41;shop/pricing.BestCoupons:143";
pub(super) const SLOW_TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
pub(super) const SLOW_SPAN: &str = "00f067aa0ba902b7";

pub(super) const SERVER: &str = "net/http.(*conn).serve:2102;net/http.(*ServeMux).ServeHTTP:2822";
pub(super) const PYTHON_SERVER: &str = "site-packages/gunicorn/workers/sync.py SyncWorker.handle_request:177;\
    site-packages/flask/app.py Flask.wsgi_app:1511;site-packages/flask/app.py Flask.dispatch_request:902";
pub(super) const COLLECTOR: &str = "runtime.gcBgMarkWorker:1483;runtime.gcDrain:1228;runtime.scanobject:1446";
/// The stacks that hold memory in each service, with their MiB.
pub(super) const HEAP: [(&str, f64); 3] = [
    ("shop/config.Load:18", 24.0),
    ("shop/db.Open:27;database/sql.(*DB).conn:1431", 56.0),
    ("shop/web.ReadBody:44;bytes.growSlice:249", 90.0),
];

const OWN: Callee =
    &[("", 0.8), ("runtime.mapaccess2_faststr:162", 0.12), ("runtime.newobject:1714;runtime.mallocgc:1055", 0.08)];
const ENCODE: Callee = &[
    ("encoding/json.Marshal:209;encoding/json.structEncoder.encode:758", 0.4),
    ("encoding/json.Marshal:209;encoding/json.structEncoder.encode:761;encoding/json.appendString:983", 0.4),
    ("encoding/json.Marshal:213;runtime.mallocgc:1055", 0.2),
];
const DECODE: Callee = &[
    ("encoding/json.Unmarshal:102;encoding/json.checkValid:36", 0.3),
    ("encoding/json.Unmarshal:108;encoding/json.(*decodeState).object:767", 0.5),
    ("encoding/json.Unmarshal:108;encoding/json.(*decodeState).object:771;runtime.mallocgc:1055", 0.2),
];
const QUERY: Callee = &[
    ("database/sql.(*DB).QueryContext:1741;net.(*conn).Write:206;syscall.Syscall:73", 0.6),
    ("database/sql.(*Rows).Scan:3398;database/sql.convertAssignRows:231", 0.4),
];
const SORT: Callee = &[
    ("sort.Slice:29;sort.pdqsort_func:114;sort.partition_func:142", 0.75),
    ("sort.Slice:29;sort.insertionSort_func:12", 0.25),
];
const HASH: Callee = &[("crypto/sha256.Sum256:60;crypto/sha256.block:31", 1.0)];
const INFLATE: Callee = &[("compress/gzip.(*Reader).Read:252;compress/flate.(*decompressor).huffmanBlock:495", 1.0)];
const COMPILE: Callee = &[
    ("regexp.MatchString:540;regexp.Compile:131;regexp/syntax.Parse:888", 0.55),
    ("regexp.MatchString:540;regexp.Compile:131;regexp/syntax.Compile:74", 0.35),
    ("regexp.MatchString:544;regexp.(*Regexp).doExecute:535", 0.1),
];
const INTERPRETED: Callee = &[("", 1.0)];
const PYTHON_ENCODE: Callee = &[("json/__init__.py dumps:231;json/encoder.py JSONEncoder.iterencode:258", 1.0)];
const PYTHON_LARGEST: Callee = &[("heapq.py nlargest:567", 1.0)];

#[rustfmt::skip]
pub(super) const SERVICES: [Service; 6] = [
    Service { name: "checkout", language: Language::Go, pods: 6, versions: &[("2.3.0", 99.0), ("2.3.1", 41.0), ("2.4.0", 3.0)], tasks: &[
        ("GET /cart", "shop/checkout.HandleCart:38", &[
            ("shop/cart.Load:22", QUERY, 0.34), ("shop/pricing.ApplyDiscounts:71", OWN, 0.22), (REGRESSION, SORT, 0.45),
            ("shop/pricing.AddTaxes:118", OWN, 0.14), ("shop/web.Respond:61", ENCODE, 0.3),
        ]),
        ("POST /order", "shop/checkout.HandleOrder:92", &[
            ("shop/web.ReadBody:47", DECODE, 0.26), ("shop/payment.Sign:33", HASH, 0.2), ("shop/orders.Save:58", QUERY, 0.28),
        ]),
    ] },
    Service { name: "search", language: Language::Go, pods: 5, versions: &[("5.1.2", 99.0)], tasks: &[
        ("GET /search", "shop/search.HandleQuery:44", &[
            ("shop/index.Match:97", OWN, 0.6), (OUTLIER, INFLATE, 0.1), ("shop/search.Rank:130", SORT, 0.35), ("shop/web.Respond:61", ENCODE, 0.25),
        ]),
        ("GET /suggest", "shop/search.HandleSuggest:81", &[("shop/index.Complete:163", OWN, 0.2), ("shop/web.Respond:61", ENCODE, 0.1)]),
    ] },
    Service { name: "gateway", language: Language::Go, pods: 3, versions: &[("0.9.4", 99.0)], tasks: &[
        ("/*", "shop/gateway.Forward:26", &[
            ("shop/routing.MatchPath:49", COMPILE, 0.3), ("shop/auth.Verify:75", HASH, 0.4), ("shop/web.ReadBody:47", DECODE, 0.5),
        ]),
    ] },
    Service { name: "catalog", language: Language::Go, pods: 3, versions: &[("3.6.0", 99.0), ("3.7.0", 20.0)], tasks: &[
        ("GET /product", "shop/catalog.HandleProduct:35", &[
            ("shop/catalog.Find:88", QUERY, 0.3), ("shop/catalog.Translate:140", OWN, 0.15), ("shop/web.Respond:61", ENCODE, 0.35),
        ]),
    ] },
    Service { name: "sessions", language: Language::Go, pods: 3, versions: &[("1.2.0", 99.0)], tasks: &[
        ("POST /login", "shop/sessions.HandleLogin:31", &[
            ("shop/auth.Verify:75", HASH, 0.2), ("shop/sessions.(*Store).Remember:64", OWN, 0.1), ("shop/web.Respond:61", ENCODE, 0.08),
        ]),
    ] },
    Service { name: "recommendations", language: Language::Python, pods: 2, versions: &[("0.8.1", 99.0)], tasks: &[
        ("GET /similar", "recommendations/views.py list_similar:24", &[
            ("recommendations/vectors.py measure_distance:41", INTERPRETED, 0.2), ("recommendations/ranking.py pick_best:17", PYTHON_LARGEST, 0.06),
            ("recommendations/views.py respond:58", PYTHON_ENCODE, 0.04),
        ]),
    ] },
];
