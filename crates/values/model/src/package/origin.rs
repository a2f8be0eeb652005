//! Distinguishes a service's own code from the code of its runtime and its libraries. Profiles do not record the difference, so it is
//! guessed from names and paths.

use std::sync::LazyLock;

use foldhash::HashSet;

use super::dispatch::is_generated;
use super::{
    FunctionSymbol, INSTALL_FOLDERS, NO_PACKAGE, is_interpreted, known, package_without_script, script_in,
    split_around, standard_module, starts_with_digit, starts_with_path,
};
use crate::java_name::ALLOCATED_CLASS_PREFIX;

/// Where a function's code comes from. The variants are ordered from the runtime to the service's own code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CodeOrigin {
    /// The language's runtime or standard library, the operating system, a generated proxy, or a frame that is not a function.
    Runtime,
    /// A widely used library, or an installed package of a scripting language.
    Library,
    /// The service's own code: any function that is not recognised as runtime or library code.
    Own,
}

impl FunctionSymbol<'_> {
    /// Guesses whether the function belongs to the runtime, a library or the service's own code.
    pub fn origin(&self) -> CodeOrigin {
        let name = self.plain_name();
        let path = self.path();
        if path.starts_with("node:")
            || path.starts_with("<frozen")
            || path.starts_with("<internal")
            || name.contains("[c function]")
            || is_runtime_frame(name)
            || is_generated(name)
        {
            return CodeOrigin::Runtime;
        }
        if let Some(script) = Some(&*path).filter(|path| is_interpreted(path)).or_else(|| script_in(name)) {
            return origin_of_script(script);
        }
        let is_below = |folders: &[&str]| folders.iter().any(|folder| path.contains(folder));
        let package = package_without_script(name.trim());
        let is_native = package == NO_PACKAGE || name.contains("::");
        if is_native && (self.is_in_system_binary() || is_below(known::RUNTIME_FOLDERS)) {
            return CodeOrigin::Runtime;
        }
        // Go puts the version into the path of a dependency. If `go.mod` replaces a module with a local folder, the version is only a
        // placeholder. Such a module counts as the service's own code, not as a library.
        let is_local = |version: &str| ["0.0.0/", "0.0.0-00010101000000-"].iter().any(|none| version.starts_with(none));
        let is_module =
            split_around(&path, "@v").is_some_and(|(_, version)| starts_with_digit(version) && !is_local(version));
        match if package == NO_PACKAGE { self.origin_of_c() } else { self.origin_of_package(name, package) } {
            CodeOrigin::Own if package != "main" && (is_module || is_below(known::LIBRARY_FOLDERS)) => {
                CodeOrigin::Library
            }
            origin => origin,
        }
    }

    fn is_in_system_binary(&self) -> bool {
        let binary = self.binary.rsplit('/').next().unwrap_or_default();
        known::RUNTIME_BINARIES.iter().any(|start| binary.starts_with(start))
            || ["java", "node", "ruby", "dotnet"].contains(&binary)
            || (binary.contains(".so") && (self.binary.starts_with("/lib") || self.binary.starts_with("/usr/lib")))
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
        if is_bare_method && known::JVM_CLASSES.iter().any(|start| function.starts_with(start)) {
            return CodeOrigin::Runtime;
        }
        // Recognise the frames that JVM profilers add and that are not Java methods: native functions such as `libjvm.so.JVM_Clone`, and
        // allocated array types such as `byte[]`.
        let is_native = function.starts_with(['[', '<']) && !function.contains('/') && !function.contains("::")
            || function.contains(".so")
                && function
                    .split(['/', ' '])
                    .next()
                    .is_some_and(|first| first.contains(".so.") || first.ends_with(".so"))
            || function.ends_with("[]");
        if is_native || function.contains("<frozen") || function.starts_with(':') || self.file == "<cfunc>" {
            return CodeOrigin::Runtime;
        }
        if is_known_library(package) {
            return CodeOrigin::Library;
        }
        let root = package.split_inclusive(':').next().unwrap_or(package).split(['/', '.']).next().unwrap_or_default();
        // Do not mistake the service's own packages for Go's standard library just because the first segment matches. For example,
        // `go.acme.com/shop` and the Java package `io.acme.shop` are unrelated to the standard packages `go` and `io`.
        let after_root = &package[root.len()..];
        let is_reversed_domain = matches!(root, "io" | "net") && !after_root.is_empty() && !is_go_package(package);
        let is_domain = after_root.starts_with('.') && after_root.contains('/');
        if is_runtime_root(root) && !is_domain && !is_reversed_domain || starts_with_path(package, "com/sun/") {
            return CodeOrigin::Runtime;
        }
        CodeOrigin::Own
    }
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
    // Where Datadog's profiler knows no function, it names the frame after the path of the native library.
    let is_library_file = name.starts_with("./") && (name.ends_with(".so") || name.contains(".so."));
    is_classless || is_library_file || is_allocated || ["Node.js", "I2C/C2I adapters"].contains(&name)
}

fn origin_of_script(path: &str) -> CodeOrigin {
    let module = path.split(['/', '.']).next().unwrap_or_default();
    let (is_standard, is_library) = match path.rsplit('.').next() {
        Some("py") => {
            let is_private = module.starts_with('_') && !module.starts_with("__");
            (
                is_private || path.contains("/Lib/") || known::PYTHON_MODULES.contains(&module),
                known::PYTHON_LIBRARIES.contains(&module),
            )
        }
        Some("rb") => (known::RUBY_MODULES.contains(&module), false),
        _ => (module == "internal", module == "vendor" || path.contains("/vendor/")),
    };
    if is_library || INSTALL_FOLDERS.iter().any(|folder| path.contains(folder)) {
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

fn is_runtime_root(root: &str) -> bool {
    static ROOTS: LazyLock<HashSet<&str>> = LazyLock::new(|| known::RUNTIME_ROOTS.iter().copied().collect());
    ROOTS.contains(root)
}

/// Whether a package under `io` or `net` is part of Go's standard library.
fn is_go_package(package: &str) -> bool {
    let second = package.split('/').nth(1).unwrap_or_default();
    ["fs", "http", "internal", "ioutil", "mail", "netip", "rpc", "smtp", "textproto", "url"].contains(&second)
}

/// Every function of a program is tested, so the libraries are grouped by their first letter.
fn is_known_library(package: &str) -> bool {
    static BY_LETTER: LazyLock<Vec<Vec<&str>>> = LazyLock::new(|| {
        let starting_with =
            |letter| known::LIBRARIES.iter().copied().filter(move |it| it.bytes().next() == Some(letter));
        (0..=u8::MAX).map(|letter| starting_with(letter).collect()).collect()
    });
    let mut alike = package.bytes().next().into_iter().flat_map(|letter| &BY_LETTER[usize::from(letter)]);
    alike.any(|library| starts_with_path(package, library))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(origin: CodeOrigin, functions: &[&str]) {
        functions.iter().for_each(|function| assert_eq!(origin_of(function), origin, "{function}"));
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
    fn runtimes_libraries_and_own_code_are_told_apart() {
        #[rustfmt::skip]
        check(CodeOrigin::Runtime, &[
            "runtime.mallocgc", "net/http.(*conn).serve", "io.Copy", "crypto/internal/fips140/sha256.block", "type:.eq.main.item",
            "vendor/golang.org/x/net/http2/hpack.(*Decoder).Write", "java/util/HashMap.put", "java.lang.String.matches",
            "com/sun/crypto/provider/AESCrypt.init", "byte[]", "java.lang.Object[]", ".libmLog", "libjvm.so.G1ParScanThreadState::trim",
            "libc.so.6.start_thread", "memcpy", "[truncated]", "other", "std::vector<int>::push_back", "<alloc::vec::Vec<T> as Drop>::drop",
            "io.discard.Write", ":Node.js:0", "oopDesc* PSPromotionManager::copy<false>",
            "./usr/lib/x86_64-linux-gnu/libz.so.1", "./opt/java/lib/libnio.so",
            "System.String.Concat", "node:fs:readFile:7", "decode (/usr/lib/python3.11/json/decoder.py:337)",
        ]);
        #[rustfmt::skip]
        check(CodeOrigin::Library, &[
            "github.com/gin-gonic/gin.(*Context).Next", "go.uber.org/zap.(*Logger).Info", "io/netty/channel/nio/NioEventLoop.run",
            "org.springframework.web.servlet.DispatcherServlet.doDispatch", "tokio::runtime::park", "get (site-packages/requests/api.py:7)",
        ]);
        #[rustfmt::skip]
        check(CodeOrigin::Own, &[
            "main.applyDiscounts", "shop/pricing.Apply", "github.com/acme/shop/cart.(*Store).Load", "go.acme.com/shop.Run", "Shop.checkout",
            "com/acme/Waste.sign", "io/acme/Cart.add", "net.acme.Cart.add", "shop::cart::add", "run (app/main.py:7)",
        ]);
    }
}
