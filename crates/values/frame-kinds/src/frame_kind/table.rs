//! The table of all names, paths and binaries that show what a frame is. No other module lists them, except for the two patterns that
//! stack filters have names for.

use flamelake_frame_names::roles::{IDLE_PATTERN, REQUEST_ENTRY_PATTERN};

/// What a frame can be, if it is not the service's own code. A frame can be of several kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameKind {
    /// The operating system's kernel.
    Kernel,
    /// A language's runtime or standard library, or a system library.
    Runtime,
    /// A widely used library, or an installed package.
    Library,
    /// The profiler itself.
    Profiler,
    /// A class that the runtime or a library generates around other code, such as a proxy.
    Generated,
    /// A function that calls another one by reflection, or intercepts the call.
    Dispatcher,
    /// A JVM library that runs a service's code: a server, a scheduler or a stream.
    Host,
    /// A function with which an HTTP or gRPC server dispatches a request.
    RequestEntry,
    /// A part of a standard library that is a cause in its own right, such as a logger. The rest are primitives, such as locks and sockets.
    StandardService,
    /// A function in which a runtime collects garbage.
    Collector,
    /// A function in which a runtime compiles the program.
    Compiler,
    /// A function in which a thread contends for a lock.
    Lock,
    /// A function that runs once, when a program starts.
    Startup,
    /// The frame in which Node.js waits for events.
    Idle,
    /// A function of Go's runtime in the narrow sense, without the standard library.
    GoRuntime,
    /// A function with which Go's runtime suspends a goroutine.
    GoParking,
}

/// The part of a frame that a text of the table is compared with, and how.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MatchMode {
    /// The function, in the spelling of any profiler.
    Function,
    /// The start of the function's name. A `/` also matches a `.`.
    NameStart,
    NamePart,
    NameEnd,
    /// A regular expression, which stack filters use as it is.
    Pattern,
    /// The start of a C++ method that has neither a file nor a binary.
    BareMethodStart,
    /// The first segment of the package.
    PackageRoot,
    /// The start of the package. A `/` also matches a `.` or the end.
    PackageStart,
    /// The start of the source file's path.
    PathStart,
    /// A part of the path of a compiled source file.
    PathPart,
    /// A part of the path of a script.
    InstallFolder,
    /// The first segment of a Python file's path.
    PythonModule,
    /// The first segment of a Ruby file's path.
    RubyModule,
    /// The first segment of a PHP namespace.
    PhpVendor,
    /// The first segment of a module of Erlang or Elixir.
    BeamModule,
    BinaryPathStart,
    /// The start of the binary's file name.
    BinaryStart,
    /// A part of the binary's file name.
    BinaryPart,
    /// The binary's file name, without a version at its end.
    Program,
}

/// The texts that show one kind, in one mode of matching.
pub(super) struct Row {
    pub(super) kind: FrameKind,
    pub(super) mode: MatchMode,
    pub(super) texts: &'static [&'static str],
}

/// Each pair of a kind and a sign has at most one row.
#[rustfmt::skip]
pub(super) const TABLE: &[Row] = &[
    // The kernel. OTLP states the type of a frame, which its decoder keeps as the folder `[kernel]`. The scripts for perf append `_[k]`.
    Row { kind: FrameKind::Kernel, mode: MatchMode::BinaryPathStart, texts: &["[kernel"] },
    Row { kind: FrameKind::Kernel, mode: MatchMode::BinaryStart, texts: &["vmlinu"] },
    Row { kind: FrameKind::Kernel, mode: MatchMode::NameEnd, texts: &["_[k]"] },
    // The standard libraries of Go, the JVM, .NET, Rust, C++ and Node.js.
    Row { kind: FrameKind::Runtime, mode: MatchMode::PackageRoot, texts: &[
        "archive", "bufio", "bytes", "cmp", "compress", "container", "context", "crypto", "database", "embed", "encoding", "errors",
        "expvar", "flag", "fmt", "go", "hash", "html", "image", "internal", "io", "iter", "log", "maps", "math", "mime", "net", "os",
        "path", "reflect", "regexp", "runtime", "slices", "sort", "strconv", "strings", "sync", "syscall", "text", "time", "type:",
        "unicode", "unique", "vendor", "weak", "java", "javax", "jdk", "sun", "kotlin", "kotlinx", "scala", "clojure", "groovy", "System",
        "Microsoft", "std", "core", "alloc", "hashbrown", "__gnu_cxx", "node:", "v8", "libc", "libjvm", "linux-vdso", "ld-linux",
        "testing", "node", "Interop", "Internal", "compiler_builtins", "__cxxabiv1", "__rustc", "android", "vdso", "php",
    ] },
    Row { kind: FrameKind::Runtime, mode: MatchMode::PackageStart, texts: &["com/sun/"] },
    // Frames that stand for the runtime itself, and the markers and stubs that profilers report for V8 and the JVM.
    Row { kind: FrameKind::Runtime, mode: MatchMode::NameStart, texts: &[
        "V8::", "I2C/C2I adapters", "StubRoutines ",
        // The root of each stack of dotnet-trace.
        "Process32 ", "Process64 ",
        // jemalloc, which is often linked into the program. Each stack of its heap profiles ends with these frames.
        "je_", "prof_backtrace", "prof_tctx_create", "prof_alloc_prep", "imalloc", "irallocx", "ixallocx",
    ] },
    // The entry points of allocators.
    Row { kind: FrameKind::Runtime, mode: MatchMode::Function, texts: &[
        "malloc", "calloc", "realloc", "mallocx", "rallocx", "xallocx", "posix_memalign", "aligned_alloc", "memalign", "malloc_default",
        "do_rallocx", "do_realloc_nonnull_zero",
    ] },
    // Ruby's built-in methods, and Java's launcher as JFR names it.
    Row { kind: FrameKind::Runtime, mode: MatchMode::NamePart, texts: &["[c function]", "/bin/java."] },
    // The JVM's internal C++ classes, and PHP's classes without a namespace. Their profilers report these frames without a binary.
    Row { kind: FrameKind::Runtime, mode: MatchMode::BareMethodStart, texts: &[
        "AccessInternal", "Arena", "C1", "C2", "ciE", "ciI", "ciM", "ciO", "ciT", "ClassFile", "ClassLoader", "CodeCache", "CollectedHeap",
        "Compil", "ConcurrentGC", "ConstantPool", "Deoptimization", "G1", "GangWorker", "GCTask", "GraphBuilder", "GraphKit", "IndexSet",
        "InstanceKlass", "InterpreterRuntime", "java_lang", "JavaCall", "JavaThread", "Jfr", "JNI", "Jvmti", "LinearScan", "LinkResolver",
        "LIR", "MemAllocator", "ObjAllocator", "ObjArray", "ObjectMonitor", "ObjectSynchronizer", "OopOop", "OopStorage", "OptoRuntime",
        "Parker", "Phase", "PS", "Runtime1", "Safepoint", "SharedRuntime", "Shenandoah", "SystemDictionary", "Thread::",
        "ThreadLocalAlloc", "TypeArrayKlass", "VM", "WatcherThread", "WorkerThread", "ZBarrier", "ZMark", "oopDesc", "ParallelScavenge",
        "ParallelTaskTerminator", "ScavengeRoots", "StealTask", "StringTable", "PDO::", "PDOStatement::", "mysqli", "ComposerAutoloaderInit",
    ] },
    // The modules that are built into Node.js, Python and Ruby.
    Row { kind: FrameKind::Runtime, mode: MatchMode::PathStart, texts: &["node:", "<frozen", "<internal", "<cfunc>"] },
    // The source files of compilers and system libraries.
    Row { kind: FrameKind::Runtime, mode: MatchMode::PathPart, texts: &[
        "/rustc/", "/rustlib/", "/usr/include/", "/usr/lib/gcc/", "/usr/src/debug/", "/glibc", "/sysdeps/", "/csu/", "/nptl/",
        "/libstdc++", "/jemalloc/", "jemalloc-sys-",
    ] },
    // Python's profilers strip the installation folder from their paths.
    Row { kind: FrameKind::Runtime, mode: MatchMode::PythonModule, texts: &[
        "abc", "argparse", "ast", "asyncio", "base64", "bisect", "bz2", "calendar", "codecs", "collections", "concurrent", "configparser",
        "contextlib", "contextvars", "copy", "copyreg", "csv", "ctypes", "dataclasses", "datetime", "decimal", "difflib", "dis", "email",
        "encodings", "enum", "fnmatch", "fractions", "functools", "genericpath", "gettext", "glob", "gzip", "hashlib", "heapq", "hmac",
        "html", "http", "importlib", "inspect", "io", "ipaddress", "json", "linecache", "locale", "logging", "lzma", "mimetypes",
        "multiprocessing", "operator", "os", "pathlib", "pickle", "pkgutil", "platform", "posixpath", "pprint", "queue", "random", "re",
        "runpy", "sched", "secrets", "selectors", "shlex", "shutil", "signal", "site", "smtplib", "socket", "socketserver", "sqlite3",
        "sre_compile", "sre_parse", "ssl", "statistics", "string", "struct", "subprocess", "tarfile", "tempfile", "textwrap", "threading",
        "tokenize", "traceback", "types", "typing", "unittest", "urllib", "uuid", "warnings", "weakref", "wsgiref", "xml", "zipfile",
        "zoneinfo", "zipimport", "stat", "ntpath",
    ] },
    Row { kind: FrameKind::Runtime, mode: MatchMode::RubyModule, texts: &[
        "benchmark", "bundler", "cgi", "csv", "delegate", "digest", "erb", "fileutils", "forwardable", "ipaddr", "json", "logger",
        "monitor", "mutex_m", "net", "openssl", "ostruct", "pathname", "psych", "random", "rubygems", "securerandom", "set", "singleton",
        "socket", "tempfile", "time", "timeout", "uri", "weakref",
    ] },
    Row { kind: FrameKind::Runtime, mode: MatchMode::BeamModule, texts: &[
        "Access", "Agent", "Application", "Atom", "Base", "Calendar", "Code", "Collectable", "Date", "DateTime", "DynamicSupervisor",
        "Enum", "Enumerable", "Exception", "File", "Float", "GenServer", "IO", "Inspect", "Integer", "JSON", "Kernel", "Keyword", "List",
        "Logger", "Macro", "Map", "MapSet", "Module", "NaiveDateTime", "Path", "Process", "Protocol", "Range", "Regex", "Registry",
        "Stream", "String", "Supervisor", "System", "Task", "Time", "Tuple", "URI", "application", "array", "base64", "binary", "code",
        "crypto", "dict", "erl_eval", "erlang", "erts_internal", "ets", "file", "gb_sets", "gb_trees", "gen", "gen_event", "gen_server",
        "gen_statem", "gen_tcp", "inet", "io", "io_lib", "io_lib_format", "json", "lists", "logger", "maps", "math", "ordsets", "os",
        "persistent_term", "prim_inet", "proc_lib", "proplists", "queue", "rand", "re", "sets", "ssl", "string", "supervisor", "timer",
        "unicode", "unicode_util", "zlib",
    ] },
    // System libraries and language runtimes. A name in brackets, such as `[vdso]`, is a mapping without a file.
    Row { kind: FrameKind::Runtime, mode: MatchMode::BinaryStart, texts: &[
        "[", "ld-", "libSystem.", "libc++", "libc-", "libc.", "libclrjit", "libcoreclr", "libcrypto.", "libdl.", "libffi.", "libgcc",
        "libicu", "libjava", "libjemalloc", "libjli.", "libjvm", "libluajit", "libm-", "libm.", "libnet.so", "libnio.", "libnode",
        "libperl", "libphp", "libpthread", "libpython", "librt.", "libruby", "libssl.", "libstdc++", "libtcmalloc", "libtinfo.", "libuv.",
        "libv8", "libz.", "libzip.so", "linux-vdso", "perf-", "python",
    ] },
    // Interpreters and launchers.
    Row { kind: FrameKind::Runtime, mode: MatchMode::Program, texts: &[
        "bash", "beam.smp", "bun", "busybox", "dash", "deno", "dotnet", "java", "lua", "luajit", "node", "nodejs", "perl", "php",
        "php-cgi", "php-fpm", "pypy", "ruby", "sh", "uwsgi",
    ] },
    // Widely used libraries.
    Row { kind: FrameKind::Library, mode: MatchMode::PackageStart, texts: &[
        "golang.org/", "google.golang.org/", "cloud.google.com/", "go.uber.org/", "go.opentelemetry.io/", "go.mongodb.org/", "gopkg.in/",
        "gorm.io/", "k8s.io/", "sigs.k8s.io/", "connectrpc.com/", "github.com/aws/", "github.com/gin-gonic/", "github.com/go-chi/",
        "github.com/go-playground/", "github.com/go-sql-driver/", "github.com/gofiber/", "github.com/gogo/", "github.com/golang/",
        "github.com/gorilla/", "github.com/jackc/", "github.com/json-iterator/", "github.com/klauspost/", "github.com/labstack/",
        "github.com/lib/", "github.com/pkg/", "github.com/prometheus/client_", "github.com/redis/", "github.com/rs/",
        "github.com/sirupsen/", "github.com/valyala/", "ch/qos/", "com/amazonaws/", "com/fasterxml/", "com/google/", "com/mysql/",
        "com/zaxxer/", "io/grpc/", "io/micrometer/", "io/netty/", "io/opentelemetry/", "io/vertx/", "jakarta/", "okhttp3/", "org/apache/",
        "org/eclipse/", "org/hibernate/", "org/postgresql/", "org/slf4j/", "org/springframework/", "reactor/", "software/amazon/",
        "tokio/", "github.com/grafana/pyroscope-go", "github.com/pyroscope-io/", "github.com/DataDog/dd-trace-go", "akka/", "com/datadog/",
        "datadog/", "com/datadoghq/", "com/timgroup/statsd/", "org/datadog/", "org/h2/", "org/hsqldb/", "org/sqlite/", "org/mariadb/",
        "oracle/", "com/microsoft/sqlserver/", "com/mongodb/", "org/bson/", "redis/clients/", "io/lettuce/", "org/jooq/", "org/aspectj/",
        "net/bytebuddy/", "io/ktor/", "io/micronaut/", "io/pyroscope/", "io/quarkus/", "io/reactivex/", "io/undertow/", "one/profiler/",
        "org/jboss/", "org/jetbrains/", "org/mozilla/", "org/vertx/", "AutoMapper/", "Azure/", "Dapper/", "Google/", "Grpc/", "MediatR/",
        "Newtonsoft/", "Npgsql/", "OpenTelemetry/", "Polly/", "Pyroscope/", "Serilog/", "StackExchange/", "Swashbuckle/", "actix_",
        "anyhow/", "axum", "backtrace/", "chrono/", "crossbeam", "futures", "h2/", "http/", "httparse/", "hyper/", "hyper_", "idna/",
        "itertools/", "libflate", "memchr/", "mio/", "num_", "once_cell/", "parking_lot", "pprof/", "prost/", "pyroscope/", "rand/",
        "rand_", "ppv_lite86/", "rayon", "regex/", "regex_", "reqwest/", "ring/", "rustls/", "scoped_tls/", "serde", "smallvec/",
        "socket2/", "sqlx", "tokio_", "tonic/", "tower/", "tower_", "tracing/", "tracing_", "url/", "want/", "warp/", "absl/", "boost/",
        "Eigen/", "folly/", "google/", "grpc/", "grpc_core/", "nlohmann/", "spdlog/", "tbb/", "tcmalloc/", "addr2line/", "flate2/", "gimli/",
        "miniz_oxide/", "rustc_demangle/", "symbolic_", "tikv_jemalloc", "jemallocator/", "jemalloc_pprof/", "pprof_util/", "mimalloc/",
    ] },
    // The folders in which build tools store the source code of dependencies.
    Row { kind: FrameKind::Library, mode: MatchMode::PathPart, texts: &[
        "/pkg/mod/", "/vendor/", "/third_party/", "cargo/registry/", "cargo/git/", "/.conan", "/vcpkg", "/_deps/",
    ] },
    // The folders into which npm, pip and RubyGems install packages. The next segment of the path is the name of the package.
    Row { kind: FrameKind::Library, mode: MatchMode::InstallFolder, texts: &["node_modules/", "site-packages/", "dist-packages/", "gems/"] },
    // Widely used Python libraries, for paths without `site-packages`.
    Row { kind: FrameKind::Library, mode: MatchMode::PythonModule, texts: &[
        "aiohttp", "anyio", "asgiref", "asyncpg", "blinker", "boto3", "botocore", "celery", "click", "ddtrace", "django", "fastapi",
        "flask", "gevent", "google", "grpc", "gunicorn", "h11", "httpcore", "httpx", "itsdangerous", "jinja2", "kombu", "markupsafe",
        "numpy", "opentelemetry", "pandas", "psycopg", "psycopg2", "pydantic", "pymongo", "pyroscope", "redis", "requests",
        "rest_framework", "scipy", "sentry_sdk", "sklearn", "sqlalchemy", "starlette", "tensorflow", "torch", "tornado", "urllib3",
        "uvicorn", "werkzeug", "yaml",
    ] },
    // Widely used libraries of PHP, Elixir and Erlang, for profiles without paths.
    Row { kind: FrameKind::Library, mode: MatchMode::PhpVendor, texts: &[
        "Amp", "ApiPlatform", "Aws", "Brick", "Cake", "Carbon", "CodeIgniter", "Composer", "DI", "Doctrine", "Dompdf", "Dotenv", "Drupal",
        "Elastic", "Elasticsearch", "FastRoute", "Filament", "Firebase", "Google", "GraphQL", "GuzzleHttp", "Hyperf", "Illuminate",
        "Inertia", "JMS", "Laminas", "Laravel", "Lcobucci", "League", "Livewire", "Magento", "MongoDB", "Monolog", "Nette", "Nyholm",
        "OpenTelemetry", "PHPMailer", "PHPUnit", "PhpAmqpLib", "PhpOffice", "PhpParser", "Predis", "Psr", "Ramsey", "React", "Sentry",
        "Shopware", "Slim", "Smarty", "Spatie", "Stripe", "Swoole", "Symfony", "TYPO3", "Twig", "Webmozart", "Zend", "yii",
    ] },
    Row { kind: FrameKind::Library, mode: MatchMode::BeamModule, texts: &[
        "Absinthe", "Ash", "Bandit", "Broadway", "Cachex", "DBConnection", "Decimal", "Ecto", "ExAws", "Finch", "GenStage", "Gettext",
        "HTTPoison", "Jason", "Mint", "MyXQL", "NimblePool", "Oban", "Phoenix", "Plug", "Poison", "Postgrex", "Redix", "Req", "Sentry",
        "Swoosh", "Tesla", "ThousandIsland", "Timex", "cow_http", "cowboy", "cowboy_handler", "cowboy_http", "cowboy_http2", "cowboy_req",
        "cowboy_router", "cowboy_stream_h", "hackney", "jiffy", "jsx", "poolboy", "ranch", "ranch_tcp", "telemetry",
    ] },
    // The native extensions of Python and Node.js.
    Row { kind: FrameKind::Library, mode: MatchMode::BinaryPart, texts: &[".cpython-", ".abi3.so", ".node"] },
    // Comparisons leave out all cost below these names. So `runtime/pprof.Do` is not listed, because it calls the service's code. Neither is
    // async-profiler's library, which wraps every wait for a lock.
    Row { kind: FrameKind::Profiler, mode: MatchMode::NamePart, texts: &[
        "runtime/pprof.profileWriter", "runtime/pprof.(*profileBuilder)", "runtime/pprof.(*Profile)", "pyroscope-go.(*Session)",
        "pyroscope-go/upstream", "pyroscope-go/godeltaprof", "io/pyroscope/javaagent", "@datadog/pprof/out/src/profile-",
        "jdk/jfr/internal",
    ] },
    // The frames of async-profiler, for recordings that do not name its library.
    Row { kind: FrameKind::Profiler, mode: MatchMode::Function, texts: &[
        "Profiler::recordSample", "Profiler::timerLoop", "Profiler::getNativeTrace", "Profiler::getJavaTraceAsync",
        "CpuEngine::signalHandler", "CTimer::signalHandler", "ITimer::signalHandler", "PerfEvents::signalHandler",
        "WallClock::signalHandler", "WallClock::timerLoop",
    ] },
    Row { kind: FrameKind::Profiler, mode: MatchMode::BinaryStart, texts: &["libasyncProfiler", "libjavaProfiler"] },
    // Such a class is often in the package of the class that it wraps.
    Row { kind: FrameKind::Generated, mode: MatchMode::NamePart, texts: &[
        "/$Proxy", ".$Proxy", "$$Lambda", "CGLIB$$", "ByGuice$$", "$HibernateProxy$", "$ByteBuddy$", "$MockitoMock$", "_$$_jvst",
        "_$$_javassist", "_ClientProxy.",
    ] },
    Row { kind: FrameKind::Generated, mode: MatchMode::NameStart, texts: &["$Proxy", "Castle.Proxies."] },
    Row { kind: FrameKind::Dispatcher, mode: MatchMode::NameStart, texts: &[
        "java/lang/reflect/Method/", "java/lang/reflect/Constructor/", "java/lang/invoke/", "jdk/internal/reflect/", "sun/reflect/",
        "org/springframework/aop/", "org/springframework/cglib/", "org/springframework/transaction/interceptor/",
        "org/springframework/dao/support/", "org/springframework/data/repository/core/support/", "org/springframework/data/projection/",
        "reflect/Value/Call", "reflect/Value/call", "reflect/makeFuncStub", "reflect/callReflect", "Castle/DynamicProxy/",
        "System/Reflection/MethodBase", "System/RuntimeMethodHandle/Invoke",
    ] },
    Row { kind: FrameKind::Dispatcher, mode: MatchMode::NamePart, texts: &["InvocationHandler.invoke"] },
    Row { kind: FrameKind::Host, mode: MatchMode::NamePart, texts: &[
        "servlet", "grpc", "netty", "catalina", "jetty", "undertow", "vertx", "quarkus", "micronaut", "ktor", "resteasy", "reactor",
        "reactive", "akka", "pekko", "listener", "concurrent", "flink", "spark",
    ] },
    Row { kind: FrameKind::RequestEntry, mode: MatchMode::Pattern, texts: &[REQUEST_ENTRY_PATTERN] },
    Row { kind: FrameKind::StandardService, mode: MatchMode::NameStart, texts: &[
        "database/sql.", "net/http.(*Client)", "log.", "log/slog.", "java/util/logging/", "jdk/internal/net/http/", "System.Net.Http.",
    ] },
    // The JVM's worker threads run `GangWorker::run` or `WorkerThread::run`, depending on its version. They do almost nothing but collect
    // garbage.
    Row { kind: FrameKind::Collector, mode: MatchMode::Function, texts: &[
        "runtime.gcBgMarkWorker", "runtime.gcAssistAlloc", "runtime.bgsweep", "runtime.gcStart", "ConcurrentGCThread::run",
        "GangWorker::run", "WorkerThread::run", "VM_G1CollectForAllocation::doit", "(garbage collector)",
        "VM_GenCollectForAllocation::doit", "VM_ParallelGCFailedAllocation::doit", "gc_collect_main",
    ] },
    Row { kind: FrameKind::Compiler, mode: MatchMode::Function, texts: &[
        "CompileBroker::compiler_thread_loop", "C2Compiler::compile_method", "v8::internal::Compiler::CompileOptimized",
    ] },
    Row { kind: FrameKind::Lock, mode: MatchMode::Function, texts: &[
        "sync.(*Mutex).lockSlow", "sync.(*Mutex).unlockSlow", "internal/sync.(*Mutex).lockSlow", "internal/sync.(*Mutex).unlockSlow",
        "ObjectMonitor::enter", "java/util/concurrent/locks/AbstractQueuedSynchronizer.acquire", "Mutex::lock_contended",
        "__lll_lock_wait", "take_gil",
    ] },
    Row { kind: FrameKind::Startup, mode: MatchMode::Function, texts: &["runtime.doInit", "<clinit>"] },
    Row { kind: FrameKind::Idle, mode: MatchMode::Pattern, texts: &[IDLE_PATTERN] },
    // This includes what the runtime implements for other packages, such as `sync.runtime_Semacquire`.
    Row { kind: FrameKind::GoRuntime, mode: MatchMode::Pattern, texts: &[
        r"^(runtime|internal/runtime)[./].*|^(sync|internal/sync|internal/poll|syscall)\.runtime_\w+|^os/signal\.signal_recv",
    ] },
    Row { kind: FrameKind::GoParking, mode: MatchMode::Pattern, texts: &[
        r"^runtime\.(gopark|goparkunlock|notetsleep\w*|futex\w*|chanrecv\d?|selectgo|semacquire\d?|mcall|park_m)",
    ] },
];
