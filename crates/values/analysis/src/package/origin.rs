//! Tells a service's own code from that of its runtime and its libraries. Profiles do not state this, so the name decides.

use super::{INSTALL_FOLDERS, NO_PACKAGE, package_of};

/// The first part of the packages of Go, the JVM, .NET, Rust, C++ and Node.js, and of the frames that profilers add.
#[rustfmt::skip]
const RUNTIME_ROOTS: [&str; 67] = [
    "archive", "bufio", "bytes", "cmp", "compress", "container", "context", "crypto", "database", "embed", "encoding", "errors", "expvar",
    "flag", "fmt", "go", "hash", "html", "image", "internal", "io", "iter", "log", "maps", "math", "mime", "net", "os", "path", "reflect",
    "regexp", "runtime", "slices", "sort", "strconv", "strings", "sync", "syscall", "text", "time", "type:", "unicode", "unique", "vendor",
    "weak", "java", "javax", "jdk", "sun", "kotlin", "kotlinx", "scala", "clojure", "groovy", "System", "Microsoft", "std", "core", "alloc",
    "hashbrown", "__gnu_cxx", "node:", "v8", "libc", "libjvm", "linux-vdso", "ld-linux",
];

/// The starts of the packages of widely used libraries. A `/` also matches the `.` of a Java name.
#[rustfmt::skip]
const LIBRARIES: [&str; 53] = [
    "golang.org/", "google.golang.org/", "cloud.google.com/", "go.uber.org/", "go.opentelemetry.io/", "go.mongodb.org/", "gopkg.in/",
    "gorm.io/", "k8s.io/", "sigs.k8s.io/", "connectrpc.com/", "github.com/aws/", "github.com/gin-gonic/", "github.com/go-chi/",
    "github.com/go-playground/", "github.com/go-sql-driver/", "github.com/gofiber/", "github.com/gogo/", "github.com/golang/",
    "github.com/gorilla/", "github.com/jackc/", "github.com/json-iterator/", "github.com/klauspost/", "github.com/labstack/",
    "github.com/lib/", "github.com/pkg/", "github.com/prometheus/client_", "github.com/redis/", "github.com/rs/", "github.com/sirupsen/",
    "github.com/valyala/", "ch/qos/", "com/amazonaws/", "com/fasterxml/", "com/google/", "com/mysql/", "com/zaxxer/", "io/grpc/",
    "io/micrometer/", "io/netty/", "io/opentelemetry/", "io/vertx/", "jakarta/", "okhttp3/", "org/apache/", "org/eclipse/",
    "org/hibernate/", "org/postgresql/", "org/slf4j/", "org/springframework/", "reactor/", "software/amazon/", "tokio/",
];

/// Whose code a function is. A later origin is closer to the service's authors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// The language's runtime or standard library, the operating system, or a frame that is not a function.
    Runtime,
    /// A widely used library, or an installed package of a scripting language.
    Library,
    /// Any other function.
    Own,
}

/// Guesses the origin of a function from its name. A function of C has no package, so it counts as runtime.
pub fn origin_of(function: &str) -> Origin {
    let package = package_of(function);
    if INSTALL_FOLDERS.iter().any(|folder| function.contains(folder)) {
        return Origin::Library;
    }
    // Profilers of the JVM add native frames such as `.libmLog`, `libjvm.so.JVM_Clone` and the allocated class `byte[]`.
    let is_native = function.starts_with(['.', '[', '<']) && !function.contains('/') && !function.contains("::")
        || function.split(['/', ' ']).next().is_some_and(|first| first.contains(".so.") || first.ends_with(".so"))
        || function.ends_with("[]");
    if is_native || package == NO_PACKAGE || package.contains("lib/python") || function.starts_with("<frozen") {
        return Origin::Runtime;
    }
    if LIBRARIES.iter().any(|library| starts_with_path(package, library)) {
        return Origin::Library;
    }
    let root = package.split_inclusive(':').next().unwrap_or(package).split(['/', '.']).next().unwrap_or_default();
    // Domains such as `go.acme.com/shop` and packages such as `io.acme.shop` start like packages of Go's standard library.
    let after_root = &package[root.len()..];
    let is_reversed_domain = matches!(root, "io" | "net") && !after_root.is_empty() && !is_go_package(package);
    let is_domain = after_root.starts_with('.') && after_root.contains('/');
    if RUNTIME_ROOTS.contains(&root) && !is_domain && !is_reversed_domain || starts_with_path(package, "com/sun/") {
        return Origin::Runtime;
    }
    Origin::Own
}

/// Whether a function seems to be written by the authors of the service.
pub fn is_own_code(function: &str) -> bool {
    origin_of(function) == Origin::Own
}

/// Whether a package below `io` or `net` is one of Go's.
fn is_go_package(package: &str) -> bool {
    let second = package.split('/').nth(1).unwrap_or_default();
    ["fs", "http", "internal", "ioutil", "mail", "netip", "rpc", "smtp", "textproto", "url"].contains(&second)
}

fn starts_with_path(package: &str, start: &str) -> bool {
    let mut own = package.bytes().chain([b'/']);
    start.bytes().all(|wanted| own.next().is_some_and(|byte| byte == wanted || (byte, wanted) == (b'.', b'/')))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(origin: Origin, functions: &[&str]) {
        functions.iter().for_each(|function| assert_eq!(origin_of(function), origin, "{function}"));
    }

    #[test]
    fn runtimes_libraries_and_own_code_are_told_apart() {
        #[rustfmt::skip]
        check(Origin::Runtime, &[
            "runtime.mallocgc", "net/http.(*conn).serve", "io.Copy", "crypto/internal/fips140/sha256.block", "type:.eq.main.item",
            "vendor/golang.org/x/net/http2/hpack.(*Decoder).Write", "java/util/HashMap.put", "java.lang.String.matches",
            "com/sun/crypto/provider/AESCrypt.init", "byte[]", "java.lang.Object[]", ".libmLog", "libjvm.so.G1ParScanThreadState::trim",
            "libc.so.6.start_thread", "memcpy", "[truncated]", "other", "std::vector<int>::push_back", "<alloc::vec::Vec<T> as Drop>::drop",
            "System.String.Concat", "node:fs:readFile:7", "decode (/usr/lib/python3.11/json/decoder.py:337)",
        ]);
        #[rustfmt::skip]
        check(Origin::Library, &[
            "github.com/gin-gonic/gin.(*Context).Next", "go.uber.org/zap.(*Logger).Info", "io/netty/channel/nio/NioEventLoop.run",
            "org.springframework.web.servlet.DispatcherServlet.doDispatch", "tokio::runtime::park", "get (site-packages/requests/api.py:7)",
        ]);
        #[rustfmt::skip]
        check(Origin::Own, &[
            "main.applyDiscounts", "shop/pricing.Apply", "github.com/acme/shop/cart.(*Store).Load", "go.acme.com/shop.Run", "Shop.checkout",
            "com/acme/Waste.sign", "io/acme/Cart.add", "net.acme.Cart.add", "shop::cart::add", "run (app/main.py:7)",
        ]);
    }
}
