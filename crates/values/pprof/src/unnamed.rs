//! Names a stack frame that has no function, using whichever of its binary and address are known.

/// Returns a name such as `shop!0x401136`, or `[shop]` without an address, or `[unknown]` if both are missing. `binary` is the mapping's
/// path.
pub fn unsymbolised_frame_name(binary: &str, address: u64) -> String {
    let file = binary.rsplit(['/', '\\']).next().unwrap_or(binary);
    match (file, address) {
        ("", 0) => "[unknown]".to_owned(),
        ("", address) => format!("{address:#x}"),
        // Kernel mappings such as `[vdso]` already have brackets.
        (file, 0) if file.starts_with('[') => file.to_owned(),
        (file, 0) => format!("[{file}]"),
        (file, address) => format!("{file}!{address:#x}"),
    }
}

#[cfg(test)]
mod tests {
    use super::unsymbolised_frame_name;

    #[test]
    fn names() {
        for (binary, address, name) in [
            ("/usr/bin/shop", 0x40_1136, "shop!0x401136"),
            (r"C:\Program Files\shop.exe", 1, "shop.exe!0x1"),
            ("/usr/bin/shop", 0, "[shop]"),
            ("[vdso]", 0, "[vdso]"),
            ("[vdso]", 5, "[vdso]!0x5"),
            ("", 0x10, "0x10"),
            ("", 0, "[unknown]"),
        ] {
            assert_eq!(unsymbolised_frame_name(binary, address), name);
        }
    }
}
