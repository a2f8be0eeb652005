//! Normalises Java frame names, so that the same code has the same name in every run and profile format.
//!
//! Normalisation removes the addresses and counters from the names of classes that are generated at run time. It also removes the suffixes
//! with which async-profiler marks how a method was compiled.

use std::borrow::Cow;

/// The prefix of a frame name that denotes the class of an allocated object instead of a method.
pub const ALLOCATED_CLASS_PREFIX: &str = "new ";

/// The suffixes that async-profiler adds to methods that are JIT-compiled, inlined, interpreted and compiled by C1, in this order.
const COMPILER_MARKS: [&str; 4] = ["_[j]", "_[i]", "_[0]", "_[1]"];

/// Normalises a Java frame name to the form that it has in a JFR recording, and returns it with its line number or 0. Names from other
/// languages are returned unchanged.
pub(crate) fn parse_frame(name: &str) -> (Cow<'_, str>, i64) {
    let (name, line) = match without_mark(name) {
        Some(name) => split_line(name).unwrap_or((name, 0)),
        None => (name, 0),
    };
    if !(name.contains('$') || name.contains("Accessor") || name.contains("/0x0000")) {
        return (name.into(), line);
    }
    // The last dot usually separates the class from the method. But if a digit follows that dot, the rest is the address of a class that
    // was generated at run time. The frame then names the class of an allocated object, and has no method.
    let head = name.split('(').next().unwrap_or(name);
    let class_end = head.rfind('.').filter(|at| !head[at + 1..].starts_with(|it: char| it.is_ascii_digit()));
    let (class, method) = name.split_at(class_end.unwrap_or(head.len()));
    if class.contains([' ', ':']) {
        return (name.into(), line);
    }
    let mut stable = String::new();
    write_normalised_class_name(class, &mut stable);
    (if stable == class { name.into() } else { (stable + method).into() }, line)
}

fn without_mark(name: &str) -> Option<&str> {
    // The suffix `_[k]` normally marks a kernel function. On a class name, it means an allocation outside the thread-local allocation
    // buffer (TLAB).
    let is_class = |name: &&str| {
        name.ends_with("[]")
            || name.rsplit_once(['.', '/']).is_some_and(|(_, last)| last.starts_with(char::is_uppercase))
    };
    let plain = COMPILER_MARKS.iter().find_map(|mark| name.strip_suffix(mark));
    plain.or_else(|| name.strip_suffix("_[k]").filter(is_class)).filter(|plain| !plain.is_empty())
}

fn split_line(name: &str) -> Option<(&str, i64)> {
    let (method, line) = name.rsplit_once(':')?;
    Some((method, line.parse::<u32>().ok()?.into()))
}

/// Appends a class name to `out`, without the addresses and counters that differ between runs.
pub fn write_normalised_class_name(name: &str, out: &mut String) {
    let plain = without_address(name);
    let is_hidden = plain.len() < name.len();
    // Fast path: most names do not end in a digit and have at most one `$`, which introduces an inner class.
    let mut dollars = plain.match_indices('$');
    let first = dollars.next();
    let second = dollars.next();
    let ends_in_digit = plain.as_bytes().last().is_some_and(u8::is_ascii_digit);
    if !is_hidden && !ends_in_digit && second.is_none() {
        return out.push_str(plain);
    }
    let start = out.len();
    let without_number = plain.trim_end_matches(|c: char| c.is_ascii_digit());
    let lambda = without_number.strip_suffix("$$Lambda$").filter(|_| ends_in_digit);
    if let Some(class) = lambda.or_else(|| plain.strip_suffix("$$Lambda").filter(|_| is_hidden)) {
        write_generated(class, out);
        out.push_str("$$Lambda_");
    } else if ends_in_digit && is_numbered(without_number) {
        write_package(without_number, out);
        out.push('_');
    } else if first.is_some() || is_hidden {
        write_generated(plain, out);
        out.push_str(if is_hidden { "_" } else { "" });
    } else {
        out.push_str(plain);
    }
    // The JDK separates packages with dots in the names of hidden classes (generated at run time, such as lambdas), and otherwise with
    // slashes. Use slashes for both.
    if is_hidden && !out[start..].contains('/') {
        let slashes = out[start..].replace('.', "/");
        out.replace_range(start.., &slashes);
    }
}

/// Strips the address or hash, or both, from the name of a class that the JVM generated at run time. Examples of such suffixes are
/// `+0x00007f8204042140/558569884`, `/0x00000000a1065268` and `/1694819250`.
fn without_address(mut name: &str) -> &str {
    loop {
        let head = name.trim_end_matches(|c: char| c.is_ascii_hexdigit());
        let number = &name[head.len()..];
        let shorter = match head.strip_suffix("0x") {
            Some(head) => head.strip_suffix(['+', '/', '.']),
            None => head.strip_suffix('/').filter(|_| number.bytes().all(|byte| byte.is_ascii_digit())),
        };
        match shorter.filter(|shorter| !number.is_empty() && !shorter.is_empty()) {
            Some(shorter) => name = shorter,
            None => return name,
        }
    }
}

/// Whether this is a proxy or reflection class, which the JVM numbers in order of creation.
fn is_numbered(name: &str) -> bool {
    let simple = name.rsplit(['/', '.']).next().unwrap_or(name);
    simple == "$Proxy" || simple.starts_with("Generated") && simple.ends_with("Accessor")
}

/// Appends a class name to `out`, replacing the counter in the package of a JDK proxy class: `jdk/proxy2/$Proxy` becomes
/// `jdk/proxy_/$Proxy`.
fn write_package(name: &str, out: &mut String) {
    const PROXY: &str = "jdk/proxy";
    let number = name.find(PROXY).or_else(|| name.find("jdk.proxy")).map(|at| at + PROXY.len());
    let Some((head, rest)) = number.map(|at| name.split_at(at)) else { return out.push_str(name) };
    let after = rest.trim_start_matches(|c: char| c.is_ascii_digit());
    out.push_str(head);
    out.push_str(if after.len() < rest.len() { "_" } else { "" });
    out.push_str(after);
}

/// Appends the name of a class that a library generated to `out`. Parts of the name that are random or numbered are replaced with `_`.
fn write_generated(name: &str, out: &mut String) {
    let mut before = "";
    let mut is_enhanced = false;
    for (at, part) in name.split('$').enumerate() {
        if at > 0 {
            out.push('$');
        }
        let is_hex = !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_random = match before {
            "ByteBuddy" | "HibernateProxy" | "MockitoMock" | "auxiliary" => !part.is_empty(),
            _ => is_hex && is_enhanced,
        };
        let javassist = ["_jvst", "_javassist_"].into_iter().find(|prefix| part.starts_with(prefix));
        match javassist {
            Some(prefix) => out.extend([prefix, "_"]),
            None => out.push_str(if is_random { "_" } else { part }),
        }
        // Recognise the classes that CGLIB and Guice generate, such as
        // `Service$$EnhancerBySpringCGLIB$$1f2e3d4c$$FastClassBySpringCGLIB$$5b6a7988` and `Service$$SpringCGLIB$$0`.
        is_enhanced |= part.contains("CGLIB") || part.contains("ByGuice");
        if !part.is_empty() {
            before = part;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_named_as_in_a_recording() {
        for (name, expected, line) in [
            ("shop/Cart.add_[j]", "shop/Cart.add", 0),
            ("shop/Cart.add_[0]", "shop/Cart.add", 0),
            ("shop.Cart.add:12_[1]", "shop.Cart.add", 12),
            ("shop/Cart$$Lambda$7.0x00007f2e44000c28.run_[i]", "shop/Cart$$Lambda_.run", 0),
            ("shop/Cart$$Lambda.0x00007f2e44000c28.apply(I)V", "shop/Cart$$Lambda_.apply(I)V", 0),
            ("shop.Cart$$Lambda.0x00007f2e44000c28_[i]", "shop/Cart$$Lambda_", 0),
            ("jdk/proxy2/$Proxy7.total", "jdk/proxy_/$Proxy_.total", 0),
            ("sun/reflect/GeneratedMethodAccessor3.invoke", "sun/reflect/GeneratedMethodAccessor_.invoke", 0),
            ("byte[]_[k]", "byte[]", 0),
            ("java.lang.String_[k]", "java.lang.String", 0),
        ] {
            assert_eq!(parse_frame(name), (expected.into(), line));
            assert_eq!(parse_frame(expected), (expected.into(), 0));
        }
        for name in [
            "read_[k]",
            "tcp_ack.isra.0_[k]",
            "_[j]",
            "shop/Cart.lambda$add$0",
            "render$1",
            "shop+0x00001f20",
            "0x00007f20",
        ] {
            assert_eq!(parse_frame(name), (name.into(), 0));
        }
    }

    #[test]
    fn what_differs_between_runs_is_removed() {
        for (name, expected) in [
            // Lambdas: JDK 8, 11, 17, 21 and 25, by async-profiler and by the JVM itself.
            ("a/B$$Lambda$12/0x00007f", "a/B$$Lambda_"),
            ("a/B$$Lambda.0x00007f", "a/B$$Lambda_"),
            ("a/B$$Lambda$750/689101743", "a/B$$Lambda_"),
            ("a.B$$Lambda$63+0x00007f8204042140/558569884", "a/B$$Lambda_"),
            ("a.B$C$$Lambda+0x00007fb87c5e2678/1340995848", "a/B$C$$Lambda_"),
            ("a.B$$Lambda/0x00000000a1065268", "a/B$$Lambda_"),
            ("a/B$$$Lambda$1377.0x000000080156f840", "a/B$$$Lambda_"),
            ("a/B$$Lambda$12", "a/B$$Lambda_"),
            ("a/B$$Lambda$Own", "a/B$$Lambda$Own"),
            // Hidden classes.
            ("java.lang.invoke.LambdaForm$MH+0x00007fb87c0c4800/590845366", "java/lang/invoke/LambdaForm$MH_"),
            ("java.lang.invoke.LambdaForm$DMH/550737378", "java/lang/invoke/LambdaForm$DMH_"),
            ("java/lang/invoke/LambdaForm$MH.0x000000080157a000", "java/lang/invoke/LambdaForm$MH_"),
            ("a/Script/0x00007fb87c0c4800", "a/Script_"),
            // Reflection and proxies.
            ("jdk/internal/reflect/GeneratedMethodAccessor31", "jdk/internal/reflect/GeneratedMethodAccessor_"),
            ("sun/reflect/GeneratedConstructorAccessor4", "sun/reflect/GeneratedConstructorAccessor_"),
            (
                "jdk/internal/reflect/GeneratedSerializationConstructorAccessor1",
                "jdk/internal/reflect/GeneratedSerializationConstructorAccessor_",
            ),
            ("com/sun/proxy/$Proxy12", "com/sun/proxy/$Proxy_"),
            ("jdk/proxy2/$Proxy34", "jdk/proxy_/$Proxy_"),
            ("jdk.proxy2.$Proxy34", "jdk.proxy_.$Proxy_"),
            ("com/sun/proxy/jdk/proxy1/$Proxy0", "com/sun/proxy/jdk/proxy_/$Proxy_"),
            ("$Proxy7", "$Proxy_"),
            // Libraries that generate classes.
            ("a/B$$EnhancerBySpringCGLIB$$1f2e", "a/B$$EnhancerBySpringCGLIB$$_"),
            ("a/B$$FastClassBySpringCGLIB$$1a2b3c", "a/B$$FastClassBySpringCGLIB$$_"),
            ("a/B$$EnhancerByCGLIB$$1f$$FastClassByCGLIB$$2e", "a/B$$EnhancerByCGLIB$$_$$FastClassByCGLIB$$_"),
            ("a/B$$SpringCGLIB$$0", "a/B$$SpringCGLIB$$_"),
            ("a/B$$SpringCGLIB$$FastClass$$1", "a/B$$SpringCGLIB$$FastClass$$_"),
            ("a/B$$EnhancerByGuice$$8a7b", "a/B$$EnhancerByGuice$$_"),
            ("a/B$$EnhancerBySpringCGLIB$$1f2e$$Lambda$5/0x01", "a/B$$EnhancerBySpringCGLIB$$_$$Lambda_"),
            ("a/B$ByteBuddy$kZx8s2Qp", "a/B$ByteBuddy$_"),
            ("a/B$HibernateProxy$kZx8s2Qp", "a/B$HibernateProxy$_"),
            ("a/B$MockitoMock$123456789", "a/B$MockitoMock$_"),
            ("a/B_$$_jvst5f3_1", "a/B_$$_jvst_"),
            // Names that stay unchanged.
            ("a/B", "a/B"),
            ("a/Sha256", "a/Sha256"),
            ("a/Base64$Decoder", "a/Base64$Decoder"),
            ("a/B$1", "a/B$1"),
            ("a/B$$anon$10", "a/B$$anon$10"),
            ("scala/collection/immutable/Map$Map4", "scala/collection/immutable/Map$Map4"),
            ("java/lang/reflect/Proxy", "java/lang/reflect/Proxy"),
            ("", ""),
            ("1234", "1234"),
        ] {
            let mut written = String::new();
            write_normalised_class_name(name, &mut written);
            assert_eq!(written, expected, "{name}");
        }
    }
}
