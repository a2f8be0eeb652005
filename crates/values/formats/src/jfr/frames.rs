//! Builds the function names for the stack frames of a JFR recording, so that the same code has the same name in every recording.

use flamelake_frame_names::java_name::{self, ALLOCATED_CLASS_PREFIX};

use crate::jfr::pools::{Pools, TRUNCATED};

/// Writes `<class>.<method>`. The dot is written even if the class is empty.
pub(crate) fn write_frame_name(pools: &Pools<'_>, method: i64, out: &mut String) {
    if method == TRUNCATED.0 {
        return out.push_str("[truncated]");
    }
    let symbol = |at: &i64| pools.symbols.get(at).map_or("", |text| text);
    let method = pools.methods.get(&method);
    let class = method.and_then(|method| pools.classes.get(&method.class)).map_or("", symbol);
    let method = method.map_or("", |method| symbol(&method.name));
    write_class(class, out);
    out.push('.');
    out.push_str(library(method).unwrap_or(method));
}

fn write_class(name: &str, out: &mut String) {
    match library(name) {
        Some(library) => out.push_str(library),
        None => java_name::write_normalised_class_name(name, out),
    }
}

/// Writes the frame for the class of an allocated object, as source code names it: `new java.lang.String[]` for `[Ljava/lang/String;`.
pub(crate) fn write_allocated(class: &str, out: &mut String) {
    let element = class.trim_start_matches('[');
    let dimensions = class.len() - element.len();
    let element = match element {
        _ if dimensions == 0 => element,
        "B" => "byte",
        "C" => "char",
        "D" => "double",
        "F" => "float",
        "I" => "int",
        "J" => "long",
        "S" => "short",
        "Z" => "boolean",
        _ => element.strip_prefix('L').unwrap_or(element).trim_end_matches(';'),
    };
    let mut stable = String::new();
    java_name::write_normalised_class_name(element, &mut stable);
    out.extend([ALLOCATED_CLASS_PREFIX, &stable.replace('/', "."), &"[]".repeat(dimensions)]);
}

/// Returns a fixed name for some known native libraries that are extracted to `/tmp` under a random name at each start. Returns `None` for
/// other libraries and for paths outside `/tmp`, whose names stay unchanged as in Grafana Pyroscope.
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
    fn extracted_libraries_lose_their_random_names() {
        for (name, expected) in [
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
