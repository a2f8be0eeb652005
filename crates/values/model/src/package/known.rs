//! The names of runtimes and of widely used libraries, for profiles whose paths do not show where code comes from.

/// The first segments of names that belong to the standard libraries of Go, the JVM, .NET, Rust, C++ and Node.js. The list also has the
/// names of frames that profilers add themselves.
#[rustfmt::skip]
pub(super) const RUNTIME_ROOTS: &[&str] = &[
    "archive", "bufio", "bytes", "cmp", "compress", "container", "context", "crypto", "database", "embed", "encoding", "errors", "expvar",
    "flag", "fmt", "go", "hash", "html", "image", "internal", "io", "iter", "log", "maps", "math", "mime", "net", "os", "path", "reflect",
    "regexp", "runtime", "slices", "sort", "strconv", "strings", "sync", "syscall", "text", "time", "type:", "unicode", "unique",
    "vendor", "weak", "java", "javax", "jdk", "sun", "kotlin", "kotlinx", "scala", "clojure", "groovy", "System", "Microsoft", "std",
    "core", "alloc", "hashbrown", "__gnu_cxx", "node:", "v8", "libc", "libjvm", "linux-vdso", "ld-linux", "testing", "node", "Interop",
    "Internal", "compiler_builtins", "__cxxabiv1", "__rustc", "android",
];

/// Package prefixes of widely used libraries. A `/` also matches the `.` in Java and .NET names.
#[rustfmt::skip]
pub(super) const LIBRARIES: &[&str] = &[
    "golang.org/", "google.golang.org/", "cloud.google.com/", "go.uber.org/", "go.opentelemetry.io/", "go.mongodb.org/", "gopkg.in/",
    "gorm.io/", "k8s.io/", "sigs.k8s.io/", "connectrpc.com/", "github.com/aws/", "github.com/gin-gonic/", "github.com/go-chi/",
    "github.com/go-playground/", "github.com/go-sql-driver/", "github.com/gofiber/", "github.com/gogo/", "github.com/golang/",
    "github.com/gorilla/", "github.com/jackc/", "github.com/json-iterator/", "github.com/klauspost/", "github.com/labstack/",
    "github.com/lib/", "github.com/pkg/", "github.com/prometheus/client_", "github.com/redis/", "github.com/rs/", "github.com/sirupsen/",
    "github.com/valyala/", "ch/qos/", "com/amazonaws/", "com/fasterxml/", "com/google/", "com/mysql/", "com/zaxxer/", "io/grpc/",
    "io/micrometer/", "io/netty/", "io/opentelemetry/", "io/vertx/", "jakarta/", "okhttp3/", "org/apache/", "org/eclipse/",
    "org/hibernate/", "org/postgresql/", "org/slf4j/", "org/springframework/", "reactor/", "software/amazon/", "tokio/",
    "github.com/grafana/pyroscope-go", "github.com/pyroscope-io/", "github.com/DataDog/dd-trace-go", "akka/", "com/datadog/", "datadog/",
    "com/datadoghq/", "com/timgroup/statsd/", "org/datadog/", "org/h2/", "org/hsqldb/", "org/sqlite/", "org/mariadb/", "oracle/",
    "com/microsoft/sqlserver/", "com/mongodb/", "org/bson/", "redis/clients/", "io/lettuce/", "org/jooq/", "org/aspectj/", "net/bytebuddy/",
    "io/ktor/", "io/micronaut/", "io/pyroscope/", "io/quarkus/", "io/reactivex/", "io/undertow/", "one/profiler/", "org/jboss/",
    "org/jetbrains/", "org/mozilla/", "org/vertx/", "AutoMapper/", "Azure/", "Dapper/", "Google/", "Grpc/", "MediatR/", "Newtonsoft/",
    "Npgsql/", "OpenTelemetry/", "Polly/", "Pyroscope/", "Serilog/", "StackExchange/", "Swashbuckle/", "actix_", "anyhow/", "axum",
    "backtrace/", "chrono/", "crossbeam", "futures", "h2/", "http/", "httparse/", "hyper/", "hyper_", "idna/", "itertools/", "libflate",
    "memchr/", "mio/", "num_", "once_cell/", "parking_lot", "pprof/", "prost/", "pyroscope/", "rand/", "rand_", "ppv_lite86/",
    "rayon", "regex/",
    "regex_", "reqwest/", "ring/", "rustls/", "scoped_tls/", "serde", "smallvec/", "socket2/", "sqlx", "tokio_", "tonic/", "tower/",
    "tower_", "tracing/", "tracing_", "url/", "want/", "warp/", "absl/", "boost/", "Eigen/", "folly/", "google/", "grpc/", "grpc_core/",
    "nlohmann/", "spdlog/", "tbb/", "tcmalloc/",
];

/// Path fragments of the folders in which build tools store the source code of dependencies.
#[rustfmt::skip]
pub(super) const LIBRARY_FOLDERS: &[&str] = &[
    "/pkg/mod/", "/vendor/", "/third_party/", "cargo/registry/", "cargo/git/", "/.conan", "/vcpkg", "/_deps/",
];

/// Path fragments that identify the source files of compilers and system libraries.
#[rustfmt::skip]
pub(super) const RUNTIME_FOLDERS: &[&str] = &[
    "/rustc/", "/rustlib/", "/usr/include/", "/usr/lib/gcc/", "/usr/src/debug/", "/glibc", "/sysdeps/", "/csu/", "/nptl/", "/libstdc++",
];

/// File name prefixes of system libraries and language runtimes.
#[rustfmt::skip]
pub(super) const RUNTIME_BINARIES: &[&str] = &[
    "[", "ld-", "libc.", "libc-", "libc++", "libcoreclr", "libgcc", "libjava", "libjvm", "libm.", "libm-", "libnode", "libpthread",
    "libpython", "libruby", "libstdc++", "perf-", "python", "vmlinu",
];

/// Name prefixes of the JVM's internal C++ classes. JVM profilers report these frames without a binary.
#[rustfmt::skip]
pub(super) const JVM_CLASSES: &[&str] = &[
    "AccessInternal", "Arena", "C1", "C2", "ciE", "ciI", "ciM", "ciO", "ciT", "ClassFile", "ClassLoader", "CodeCache", "CollectedHeap",
    "Compil", "ConcurrentGC", "ConstantPool", "Deoptimization", "G1", "GangWorker", "GCTask", "GraphBuilder", "GraphKit", "IndexSet",
    "InstanceKlass", "InterpreterRuntime", "java_lang", "JavaCall", "JavaThread", "Jfr", "JNI", "Jvmti", "LinearScan", "LinkResolver",
    "LIR", "MemAllocator", "ObjAllocator", "ObjArray", "ObjectMonitor", "ObjectSynchronizer", "OopOop", "OopStorage", "OptoRuntime",
    "Parker", "Phase", "PS", "Runtime1", "Safepoint", "SharedRuntime", "Shenandoah", "SystemDictionary", "Thread::", "ThreadLocalAlloc",
    "TypeArrayKlass", "VM", "WatcherThread", "WorkerThread", "ZBarrier", "ZMark",
    "oopDesc", "ParallelScavenge", "ParallelTaskTerminator", "ScavengeRoots", "StealTask", "StringTable",
];

/// The modules of Python's standard library. Python profilers strip the installation folder from their paths.
#[rustfmt::skip]
pub(super) const PYTHON_MODULES: &[&str] = &[
    "abc", "argparse", "ast", "asyncio", "base64", "bisect", "bz2", "calendar", "codecs", "collections", "concurrent", "configparser",
    "contextlib", "contextvars", "copy", "copyreg", "csv", "ctypes", "dataclasses", "datetime", "decimal", "difflib", "dis", "email",
    "encodings", "enum", "fnmatch", "fractions", "functools", "genericpath", "gettext", "glob", "gzip", "hashlib", "heapq", "hmac",
    "html", "http", "importlib", "inspect", "io", "ipaddress", "json", "linecache", "locale", "logging", "lzma", "mimetypes",
    "multiprocessing", "operator", "os", "pathlib", "pickle", "pkgutil", "platform", "posixpath", "pprint", "queue", "random", "re",
    "runpy", "sched", "secrets", "selectors", "shlex", "shutil", "signal", "site", "smtplib", "socket", "socketserver", "sqlite3",
    "sre_compile", "sre_parse", "ssl", "statistics", "string", "struct", "subprocess", "tarfile", "tempfile", "textwrap", "threading",
    "tokenize", "traceback", "types", "typing", "unittest", "urllib", "uuid", "warnings", "weakref", "wsgiref", "xml", "zipfile",
    "zoneinfo",
];

/// The modules of Ruby's standard library.
#[rustfmt::skip]
pub(super) const RUBY_MODULES: &[&str] = &[
    "benchmark", "bundler", "cgi", "csv", "delegate", "digest", "erb", "fileutils", "forwardable", "ipaddr", "json", "logger", "monitor",
    "mutex_m", "net", "openssl", "ostruct", "pathname", "psych", "random", "rubygems", "securerandom", "set", "singleton", "socket",
    "tempfile", "time", "timeout", "uri", "weakref",
];

/// Widely used Python libraries, for recognising them when their path does not contain `site-packages`.
#[rustfmt::skip]
pub(super) const PYTHON_LIBRARIES: &[&str] = &[
    "aiohttp", "anyio", "asgiref", "asyncpg", "blinker", "boto3", "botocore", "celery", "click", "ddtrace", "django", "fastapi", "flask",
    "gevent", "google", "grpc", "gunicorn", "h11", "httpcore", "httpx", "itsdangerous", "jinja2", "kombu", "markupsafe", "numpy",
    "opentelemetry", "pandas", "psycopg", "psycopg2", "pydantic", "pymongo", "pyroscope", "redis", "requests", "rest_framework", "scipy",
    "sentry_sdk", "sklearn", "sqlalchemy", "starlette", "tensorflow", "torch", "tornado", "urllib3", "uvicorn", "werkzeug", "yaml",
];
