//! Normalises the names of Java frames, so that the same code has the same name in every recording.
//!
//! It removes what differs between runs: addresses and counters in the names of classes generated at run time, and the random parts of
//! extracted native libraries' names.

use crate::jfr::pools::Pools;

/// Writes `<class>.<method>`. The dot is written even if the class is empty.
pub(crate) fn write_frame_name(pools: &Pools<'_>, method: i64, out: &mut String) {
    let symbol = |at: &i64| pools.symbols.get(at).map_or("", |text| text);
    let method = pools.methods.get(&method);
    let class = method.and_then(|method| pools.classes.get(&method.class)).map_or("", symbol);
    let method = method.map_or("", |method| symbol(&method.name));
    write_class(class, out);
    out.push('.');
    out.push_str(library(method).unwrap_or(method));
}

fn write_class(name: &str, out: &mut String) {
    if let Some(library) = library(name) {
        return out.push_str(library);
    }
    let plain = without_address(name);
    let is_hidden = plain.len() < name.len();
    // Fast path: most names do not end in a digit and have at most one `$`, which introduces an inner class.
    let mut dollars = memchr::memchr_iter(b'$', plain.as_bytes());
    let (first, second) = (dollars.next(), dollars.next());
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
    // The JDK writes the names of hidden classes with dots, and all others with slashes.
    if is_hidden && !out[start..].contains('/') {
        let slashes = out[start..].replace('.', "/");
        out.replace_range(start.., &slashes);
    }
}

/// Strips the address or hash, or both, from the end of a hidden class: `+0x00007f8204042140/558569884`, `/0x00000000a1065268`,
/// `/1694819250`.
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

/// Replaces the counter in a proxy's package, as in `jdk/proxy2/$Proxy`.
fn write_package(name: &str, out: &mut String) {
    const PROXY: &str = "jdk/proxy";
    let number = name.find(PROXY).or_else(|| name.find("jdk.proxy")).map(|at| at + PROXY.len());
    let Some((head, rest)) = number.map(|at| name.split_at(at)) else { return out.push_str(name) };
    let after = rest.trim_start_matches(|c: char| c.is_ascii_digit());
    out.push_str(head);
    out.push_str(if after.len() < rest.len() { "_" } else { "" });
    out.push_str(after);
}

/// Replaces with `_` the random or numbered parts in the names of classes that libraries generate.
fn write_generated(name: &str, out: &mut String) {
    let (mut before, mut is_enhanced) = ("", false);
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
        // `Service$$EnhancerBySpringCGLIB$$1f2e3d4c$$FastClassBySpringCGLIB$$5b6a7988`, `Service$$SpringCGLIB$$0`.
        is_enhanced |= part.contains("CGLIB") || part.contains("ByGuice");
        if !part.is_empty() {
            before = part;
        }
    }
}

/// The stable name of a native library that is extracted to `/tmp` under a random name at each start. A name without that path is left
/// unchanged, as in Grafana Pyroscope.
fn library(name: &str) -> Option<&'static str> {
    let name = name.strip_prefix('.').unwrap_or(name).strip_prefix("/tmp/")?;
    let name = name.strip_suffix(" (deleted)").unwrap_or(name);
    let file = name.rsplit('/').next()?.strip_suffix(".so")?;
    match file {
        _ if file.starts_with("libzstd-jni-") => Some("libzstd-jni-_.so"),
        _ if file.starts_with("libamazonCorrettoCryptoProvider") => Some("libamazonCorrettoCryptoProvider_.so"),
        _ if file.starts_with("libasyncProfiler-") => Some("libasyncProfiler-_.so"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
            // Native libraries.
            ("./tmp/libzstd-jni-1.5.1-169313118.so (deleted)", "libzstd-jni-_.so"),
            ("/tmp/me/libasyncProfiler-linux-x64-505cc1.so", "libasyncProfiler-_.so"),
            ("libasyncProfiler-linux-x64-505cc1.so", "libasyncProfiler-linux-x64-505cc1.so"),
            ("libc.so.6", "libc.so.6"),
        ] {
            let mut written = String::new();
            write_class(name, &mut written);
            assert_eq!(written, expected, "{name}");
        }
    }
}
