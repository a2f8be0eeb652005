//! Demangles C++ symbol names and both schemes of Rust symbol names.
//!
//! A back-reference in a mangled name repeats an earlier part, so a short name can expand exponentially. Names that would exceed the limit
//! stay mangled.

use std::fmt;

use flamelake_model::text_repair::repair_text;

/// Maximum length of a demangled name.
const NAME_BYTES_MAX: usize = 16 << 10;

/// Returns the demangled name. `None` if the name is not mangled, cannot be parsed, or would be too long.
pub(crate) fn demangle(name: &[u8]) -> Option<String> {
    if !may_be_mangled(name) {
        return None;
    }
    // Profilers append suffixes such as `@plt`, ` [clone .cold]` and `+0x1f`.
    let is_of_name = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'$');
    let end = name.iter().position(|byte| !is_of_name(byte)).unwrap_or(name.len());
    let (encoded, rest) = name.split_at(end);
    let encoded = std::str::from_utf8(encoded).ok()?;
    let mut out = BoundedString(String::new());
    demangle_rust(encoded, &mut out).or_else(|| demangle_cpp(encoded, &mut out))?;
    out.0.push_str(&repair_text(rest));
    Some(out.0)
}

/// A quick check of the first bytes that rules out nearly all unmangled names.
#[inline(always)]
pub(crate) fn may_be_mangled(name: &[u8]) -> bool {
    match name {
        [b'_', b'Z' | b'R' | b'_', ..] => true,
        [b'Z', b'N', digit, ..] => digit.is_ascii_digit(),
        _ => false,
    }
}

fn demangle_rust(name: &str, out: &mut BoundedString) -> Option<()> {
    use std::fmt::Write as _;
    let encoded = rustc_demangle::try_demangle(name).ok()?;
    // The alternate format omits the trailing hash, which differs between builds.
    write!(out, "{encoded:#}").ok()
}

fn demangle_cpp(name: &str, out: &mut BoundedString) -> Option<()> {
    out.0.clear();
    // Require the `_Z` prefix. Otherwise the demangler would parse the name as a mangled type.
    name.strip_prefix('_')?.trim_start_matches('_').strip_prefix('Z')?;
    let encoded = cpp_demangle::Symbol::new(name).ok()?;
    encoded.structured_demangle(out, &cpp_demangle::DemangleOptions::new()).ok()
}

/// A string writer that fails above [`NAME_BYTES_MAX`].
struct BoundedString(String);

impl fmt::Write for BoundedString {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        if self.0.len() + text.len() > NAME_BYTES_MAX {
            return Err(fmt::Error);
        }
        self.0.push_str(text);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_rust_and_cpp() {
        for (encoded, name) in [
            ("_ZN4core3fmt9Formatter3pad17h0123456789abcdefE", "core::fmt::Formatter::pad"),
            ("__ZN4core3fmt9Formatter3pad17h0123456789abcdefE", "core::fmt::Formatter::pad"),
            ("ZN4core3fmt9Formatter3pad17h0123456789abcdefE", "core::fmt::Formatter::pad"),
            ("_ZN4core3fmt9Formatter3pad17h0123456789abcdefE.llvm.123", "core::fmt::Formatter::pad"),
            (
                "_ZN71_$LT$Test$u20$$u2b$$u20$$u27$static$u20$as$u20$foo..Bar$LT$Test$GT$$GT$3bar17h930b740aa94f1d3aE",
                "<Test + 'static as foo::Bar<Test>>::bar",
            ),
            ("_RNvCskwGfYPst2Cb_3foo16example_function", "foo::example_function"),
            ("_ZNSt6vectorIiSaIiEE9push_backEOi", "std::vector<int, std::allocator<int> >::push_back(int&&)"),
            ("_ZN3foo3barEv", "foo::bar()"),
            ("_ZN3foo3barEv@plt", "foo::bar()@plt"),
            ("_ZN3foo3barEv+0x1f", "foo::bar()+0x1f"),
        ] {
            assert_eq!(demangle(encoded.as_bytes()).as_deref(), Some(name), "{encoded}");
        }
    }

    #[test]
    fn all_others_stay() {
        for name in [
            "",
            "_",
            "main",
            "_start",
            "__libc_start_main",
            "_Run",
            "ZNormalise",
            "ZN5",
            "_ZN",
            "_R",
            "_RN",
            "_Z\u{e9}",
        ] {
            assert_eq!(demangle(name.as_bytes()), None, "{name}");
        }
        assert_eq!(demangle(b"_ZN\xff"), None);
    }

    #[test]
    fn what_would_grow_without_end_stays() {
        // Builds `f(A<int, int>, B<A<…>, A<…>>, …)`. Each argument takes a few characters to encode but expands to twice the previous one.
        let mut name = "_Z1f1AIiiE".to_owned();
        for (at, template) in ('B'..='Z').enumerate() {
            // `A` and `A<int, int>` are the first two targets for back-references, and each argument adds two more.
            let last = char::from_digit(2 * at as u32 % 36, 36).unwrap_or('0').to_ascii_uppercase();
            name.push_str(&format!("1{template}IS{last}_S{last}_E"));
        }
        assert!(name.len() < 400 && demangle(name.as_bytes()).is_none_or(|out| out.len() <= NAME_BYTES_MAX));
    }
}
