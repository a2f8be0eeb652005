//! Distinguishes a service's own code from the code of its runtime and its libraries. Profiles do not record the difference, so it is
//! guessed from what [`FrameKind`] says about a function's binary, name and path.

use flamelake_frame_names::code_origin::CodeOrigin;
use flamelake_frame_names::java_name::ALLOCATED_CLASS_PREFIX;
use flamelake_frame_names::source_file::{is_interpreted, split_around};
use flamelake_frame_names::unnamed_frame::find_binary_of_address;

use super::{
    FunctionSymbol, NO_PACKAGE, beam_module, package_without_script, php_namespace, script_in, standard_module,
    starts_with_digit,
};
use crate::frame_kind::FrameKind::{self, Generated, Kernel, Library, Profiler, Runtime};
use crate::frame_kind::MatchMode;

impl FunctionSymbol<'_> {
    /// Guesses whether the function belongs to the runtime, a library or the service's own code.
    pub fn origin(&self) -> CodeOrigin {
        // The binary is what the sender has seen, so it counts more than the form of a name.
        if Kernel.includes_binary(self.binary) || Profiler.includes_binary(self.binary) {
            return CodeOrigin::Runtime;
        }
        if let Some(file) = find_binary_of_address(self.name) {
            return origin_of_address(if self.binary.is_empty() { file } else { self.binary });
        }
        match self.origin_of_named() {
            CodeOrigin::Own if Profiler.includes(self.name) => CodeOrigin::Runtime,
            origin => origin,
        }
    }

    fn origin_of_named(&self) -> CodeOrigin {
        let name = self.plain_name();
        let path = self.path();
        if Runtime.is_shown_by(MatchMode::PathStart, &path)
            || [Runtime, Kernel, Generated].iter().any(|kind| kind.includes(name))
            || is_runtime_frame(name)
        {
            return CodeOrigin::Runtime;
        }
        if let Some(script) = Some(&*path).filter(|path| is_interpreted(path)).or_else(|| script_in(name)) {
            return origin_of_script(script);
        }
        let is_below = |kind: FrameKind| kind.is_shown_by(MatchMode::PathPart, &path);
        let package = package_without_script(name.trim());
        let is_native = package == NO_PACKAGE || name.contains("::");
        if is_native && (is_system_binary(self.binary) || is_below(Runtime)) {
            return CodeOrigin::Runtime;
        }
        if is_native && Library.includes_binary(self.binary) {
            return CodeOrigin::Library;
        }
        // Go puts the version into the path of a dependency. If `go.mod` replaces a module with a local folder, the version is only a
        // placeholder. Such a module counts as the service's own code, not as a library.
        let is_local = |version: &str| ["0.0.0/", "0.0.0-00010101000000-"].iter().any(|none| version.starts_with(none));
        let is_module =
            split_around(&path, "@v").is_some_and(|(_, version)| starts_with_digit(version) && !is_local(version));
        match if package == NO_PACKAGE { self.origin_of_c() } else { self.origin_of_package(name, package) } {
            CodeOrigin::Own if package != "main" && (is_module || is_below(Library)) => CodeOrigin::Library,
            origin => origin,
        }
    }

    /// Guesses the origin of a C function, which has no package. It counts as the service's own code only if its source file or binary
    /// shows that it is part of the program, not of a library.
    fn origin_of_c(&self) -> CodeOrigin {
        let is_in_program = match self.file.rsplit_once('.') {
            Some((_, extension)) => ["c", "cc", "cpp", "cxx", "h", "hpp", "rs"].contains(&extension),
            None => self.file.is_empty() && !self.binary.is_empty(),
        };
        if is_in_program && self.name.starts_with(char::is_alphabetic) { CodeOrigin::Own } else { CodeOrigin::Runtime }
    }

    fn origin_of_package(&self, function: &str, package: &str) -> CodeOrigin {
        let is_bare_method = self.file.is_empty() && self.binary.is_empty() && function.contains("::");
        if is_bare_method && Runtime.is_shown_by(MatchMode::BareMethodStart, function) {
            return CodeOrigin::Runtime;
        }
        // Recognise the frames that JVM profilers add and that are not Java methods: native functions such as `libjvm.so.JVM_Clone`, and
        // allocated array types such as `byte[]`.
        let is_in_shared_library =
            || function.split(' ').next().is_some_and(|first| first.split('/').any(is_shared_library));
        let is_native = function.starts_with(['[', '<']) && !function.contains('/') && !function.contains("::")
            || function.contains(".so") && is_in_shared_library()
            || function.ends_with("[]");
        if is_native || function.contains("<frozen") || function.starts_with(':') {
            return CodeOrigin::Runtime;
        }
        if php_namespace(function).is_some() {
            return origin_by_root(MatchMode::PhpVendor, package);
        }
        if beam_module(function).is_some() {
            return origin_by_root(MatchMode::BeamModule, package);
        }
        if Library.is_shown_by(MatchMode::PackageStart, package) {
            return CodeOrigin::Library;
        }
        let root = package.split_inclusive(':').next().unwrap_or(package).split(['/', '.']).next().unwrap_or_default();
        // Do not mistake the service's own packages for Go's standard library just because the first segment matches. For example,
        // `go.acme.com/shop` and the Java package `io.acme.shop` are unrelated to the standard packages `go` and `io`.
        let after_root = &package[root.len()..];
        let is_reversed_domain = matches!(root, "io" | "net") && !after_root.is_empty() && !is_go_package(package);
        let is_domain = after_root.starts_with('.') && after_root.contains('/');
        let has_runtime_root = Runtime.is_shown_by(MatchMode::PackageRoot, root) && !is_domain && !is_reversed_domain;
        if has_runtime_root || Runtime.is_shown_by(MatchMode::PackageStart, package) {
            return CodeOrigin::Runtime;
        }
        CodeOrigin::Own
    }
}

/// Guesses the origin from the first segment of a package, in a language that has its own rows in the table.
fn origin_by_root(mode: MatchMode, package: &str) -> CodeOrigin {
    match package.split(['\\', '.']).next().unwrap_or_default() {
        root if Runtime.is_shown_by(mode, root) => CodeOrigin::Runtime,
        root if Library.is_shown_by(mode, root) => CodeOrigin::Library,
        _ => CodeOrigin::Own,
    }
}

/// Whether a binary comes with the operating system or with a language, and is not built by the service's authors.
pub fn is_system_binary(binary: &str) -> bool {
    let is_installed = binary.starts_with("/lib") || binary.starts_with("/usr/lib");
    Runtime.includes_binary(binary) || is_installed && is_shared_library(binary)
}

fn is_shared_library(file: &str) -> bool {
    file.ends_with(".so") || file.contains(".so.")
}

/// Guesses the origin of an address without a name. It is own code only in a program that is not an interpreter.
fn origin_of_address(binary: &str) -> CodeOrigin {
    let is_other_code = is_system_binary(binary)
        || is_shared_library(binary)
        || [Kernel, Library].iter().any(|kind| kind.includes_binary(binary));
    if is_other_code { CodeOrigin::Runtime } else { CodeOrigin::Own }
}

/// Whether a frame represents the runtime itself. JVM recordings list the JVM's native functions as methods of a class with an empty name.
fn is_runtime_frame(name: &str) -> bool {
    let is_classless =
        name.strip_prefix('.').is_some_and(|rest| !rest.starts_with(['/', '.']) && script_in(name).is_none());
    // A frame that names the class of an allocated object counts as runtime code, even if the class belongs to a library or to the service.
    // The allocation is then attributed to the method that made it.
    let is_allocated = name
        .strip_prefix(ALLOCATED_CLASS_PREFIX)
        .is_some_and(|class| !class.contains(' ') && class.contains(['.', '[']));
    // Where a JVM profiler knows no function, it names the frame after the path of the native library or of Java's launcher.
    let is_binary_file = name.starts_with("./") && (is_shared_library(name) || Runtime.includes_binary(name));
    is_classless || is_binary_file || is_allocated || name == "Node.js"
}

fn origin_of_script(path: &str) -> CodeOrigin {
    let module = path.split(['/', '.']).next().unwrap_or_default();
    let (is_standard, is_library) = match path.rsplit('.').next() {
        Some("py") => {
            let is_private = module.starts_with('_') && !module.starts_with("__");
            (
                is_private || path.contains("/Lib/") || Runtime.is_shown_by(MatchMode::PythonModule, module),
                Library.is_shown_by(MatchMode::PythonModule, module),
            )
        }
        Some("rb") => (Runtime.is_shown_by(MatchMode::RubyModule, module), false),
        _ => (module == "internal", module == "vendor" || path.contains("/vendor/")),
    };
    if is_library || Library.is_shown_by(MatchMode::InstallFolder, path) {
        CodeOrigin::Library
    } else if is_standard || standard_module(path).is_some() {
        CodeOrigin::Runtime
    } else {
        CodeOrigin::Own
    }
}

/// Guesses the origin of a function of which only the name is known.
pub fn origin_of(function: &str) -> CodeOrigin {
    FunctionSymbol { name: function, ..FunctionSymbol::default() }.origin()
}

/// Whether a function seems to be written by the authors of the service.
pub fn is_application_code(function: &str) -> bool {
    origin_of(function) == CodeOrigin::Own
}

/// Whether a package under `io` or `net` is part of Go's standard library.
fn is_go_package(package: &str) -> bool {
    let second = package.split('/').nth(1).unwrap_or_default();
    ["fs", "http", "internal", "ioutil", "mail", "netip", "rpc", "smtp", "textproto", "url"].contains(&second)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(origin: CodeOrigin, functions: &[&str]) {
        for function in functions {
            assert_eq!(origin_of(function), origin, "{function}");
        }
    }

    #[test]
    fn files_and_binaries_tell_what_names_do_not() {
        use CodeOrigin::{Library, Own, Runtime};
        #[rustfmt::skip]
        let cases = [
            ("work", "core/views.py", "", Own), ("__enter__", "contextlib.py", "", Runtime), ("bind", "werkzeug/routing/map.py", "", Library),
            ("get", r"C:\My venv\Lib\site-packages\acme\api.py", "", Library), ("_load", "<frozen importlib._bootstrap>", "", Runtime),
            ("add", "file:///app/cart.js", "", Own), ("Writable.uncork", "node:internal/streams/writable", "", Runtime),
            ("Cart#add", "app/models/cart.rb", "", Own), ("parse", "/usr/lib/ruby/3.1.0/json/common.rb", "", Runtime),
            ("github.com/x/lru.Get", "github.com/x/lru@v1.2.0/lru.go", "shop", Library), ("aeshashbody", "runtime/asm_amd64.s", "shop", Runtime),
            ("main.run", "/go/pkg/mod/acme.com/shop@v1.0.0/main.go", "shop", Own), ("main.runtime", "", "", Own), ("org.acme.Runtime.x", "", "", Own),
            ("lru::get", "/build/.cargo/registry/src/lru/lib.rs", "shop", Library), ("main.rs:9 - <shop::Cart as core::Drop>::drop", "", "", Own),
            ("price(int)", "", "/opt/shop", Own), ("malloc", "", "/lib/x86_64-linux-gnu/libc.so.6", Runtime), ("VMThread::loop", "", "", Runtime),
            ("Shop.Controllers!Cart.Get", "Shop", "", Own), ("Swashbuckle.AspNetCore!Swagger.Invoke", "", "", Library),
            ("acme.com/mono/price.Of", "acme.com/mono/price@v0.0.0/price.go", "shop", Own), ("_app_views_show", "/rails/app/views/show.html.erb", "", Own),
            ("github.com/x/lru.Get", "github.com/x/lru@v0.0.0-20240102030405-abcdef/lru.go", "shop", Library), ("root", "templates/cart.html", "", Own),
            ("_form", "/usr/local/bundle/gems/devise-4.9/app/views/form.html.erb", "", Library), (".G1ParScanThreadState::trim_queue", "", "", Runtime),
            (".I2C/C2I adapters", "", "", Runtime), ("Node.js", "", "", Runtime), (".next/server/page.js render", "", "", Own), ("com/acme/Cart.builder", "", "", Own),
            ("com/acme/CartKt.total", "", "", Own), ("io/ktor/server/Engine.run", "", "", Library), ("runtime/debug.Stack", "", "", Runtime),
        ];
        for (name, file, binary, origin) in cases {
            assert_eq!(FunctionSymbol { name, file, binary }.origin(), origin, "{name} in {file}");
        }
    }

    #[test]
    fn the_frames_that_profilers_of_a_machine_add_are_not_own_code() {
        #[rustfmt::skip]
        let others = [
            ("python3.11!0x4a1e0a", "", "python3.11"), ("python3.11!0x4a1e0a", "", ""), ("ruby3.1!0x10", "", "/usr/bin/ruby3.1"),
            ("php-fpm8.2!0x10", "", "php-fpm8.2"), ("node!0x10", "", "node"), ("java!0x10", "", "java"), ("libshop.so.1!0x10", "", ""),
            ("_PyEval_EvalFrameDefault", "Python/ceval.c", "python3.12"), ("deflate", "deflate.c", "libz.so.1"),
            ("encoder_call", "", "_json.cpython-311-x86_64-linux-gnu.so"), ("V8::BuiltinExitFrame", "", ""), ("Builtin::Call", "", "[v8js]"),
            ("StubRoutines (1) [call_stub_return_address]", "", ""), ("JavaMain", "java.c", "libjli.so"), ("main", "", "java"),
            ("/usr/lib/jvm/java-17/lib/libjli.so.ThreadJavaMain", "", ""), ("/opt/java/bin/java.main", "", ""),
            ("./usr/lib/jvm/java-17-openjdk-amd64/bin/java", "", ""), ("vdso.clock_gettime", "", ""),
            ("/tmp/a/libasyncProfiler-linux-x64-94af.so.WallClock::signalHandler", "", ""), ("Profiler::recordSample", "", ""),
            ("StackWalker::walkFP", "", "libasyncProfiler.so"), ("get_sigframe.constprop.0.isra.0", "", ""), ("tcp_ack.cold_[k]", "", ""),
            ("prof_backtrace_impl", "", "shop"), ("do_rallocx", "", "shop"), ("Process64 Shop.Api (7) Args: ", "", ""),
            ("tsd_fetch", "/build/tikv-jemalloc-sys-1f2e/out/build/include/tsd.h", "shop"),
            ("<tikv_jemallocator::Jemalloc as core::alloc::global::GlobalAlloc>::alloc", "", "shop"),
            ("p9_client_rpc", "", "[kernel]/9pnet"), ("do_work.any.suffix", "", "vmlinux"), ("nf_hook.x", "", "[kernel.kallsyms]"),
        ];
        for (name, file, binary) in others {
            assert_ne!(FunctionSymbol { name, file, binary }.origin(), CodeOrigin::Own, "{name} in {binary}");
        }
        for (name, binary) in [("pricing!0x10", "pricing"), ("node-agent!0x10", ""), ("price", "shell")] {
            assert_eq!(FunctionSymbol { name, file: "", binary }.origin(), CodeOrigin::Own, "{name}");
        }
    }

    #[test]
    fn runtimes_libraries_and_own_code_are_told_apart() {
        #[rustfmt::skip]
        check(CodeOrigin::Runtime, &[
            "runtime.mallocgc", "net/http.(*conn).serve", "io.Copy", "crypto/internal/fips140/sha256.block", "type:.eq.main.item",
            "vendor/golang.org/x/net/http2/hpack.(*Decoder).Write", "java/util/HashMap.put", "java.lang.String.matches",
            "com/sun/crypto/provider/AESCrypt.init", "byte[]", "java.lang.Object[]", ".libmLog", "libjvm.so.G1ParScanThreadState::trim",
            "libc.so.6.start_thread", "memcpy", "[truncated]", "other", "std::vector<int>::push_back", "<alloc::vec::Vec<T> as Drop>::drop",
            "io.discard.Write", ":Node.js:0", "oopDesc* PSPromotionManager::copy<false>",
            "./usr/lib/x86_64-linux-gnu/libz.so.1", "./opt/java/lib/libnio.so",
            "Enum.reduce/3", "Elixir.Enum:-map/2-lists^map/1-1-/2", "lists:foldl/3", ":gen_server.loop/7", "php::strlen", "PDO::query",
            "System.String.Concat", "node:fs:readFile:7", "decode (/usr/lib/python3.11/json/decoder.py:337)",
        ]);
        #[rustfmt::skip]
        check(CodeOrigin::Library, &[
            "github.com/gin-gonic/gin.(*Context).Next", "go.uber.org/zap.(*Logger).Info", "io/netty/channel/nio/NioEventLoop.run",
            "org.springframework.web.servlet.DispatcherServlet.doDispatch", "tokio::runtime::park", "get (site-packages/requests/api.py:7)",
            r"Doctrine\ORM\UnitOfWork::createEntity", r"Twig\Template->render", "{closure:/app/vendor/acme/a.php(3)}", "Ecto.Repo.Queryable.all/3",
        ]);
        #[rustfmt::skip]
        check(CodeOrigin::Own, &[
            "main.applyDiscounts", "shop/pricing.Apply", "github.com/acme/shop/cart.(*Store).Load", "go.acme.com/shop.Run", "Shop.checkout",
            "com/acme/Waste.sign", "io/acme/Cart.add", "net.acme.Cart.add", "shop::cart::add", "run (app/main.py:7)",
            r"App\Service\Cart::price", r"App\helper", "Shop.Cart.price/1", "anonymous fn/2 in Shop.Cart.price/1", "cart:price/1", "Carbon.Api.Get",
        ]);
    }
}
