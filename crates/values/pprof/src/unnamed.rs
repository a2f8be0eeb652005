//! What a frame is called that has no function: by its address and binary, else by what is known.

/// `shop!0x401136`; without an address `[shop]`, without both `[unknown]`. `binary` is the path that the mapping has.
pub fn unnamed_frame(binary: &str, address: u64) -> String {
    let file = binary.rsplit(['/', '\\']).next().unwrap_or(binary);
    match (file, address) {
        ("", 0) => "[unknown]".to_owned(),
        ("", address) => format!("{address:#x}"),
        // The kernel's own, such as `[vdso]`.
        (file, 0) if file.starts_with('[') => file.to_owned(),
        (file, 0) => format!("[{file}]"),
        (file, address) => format!("{file}!{address:#x}"),
    }
}

#[cfg(test)]
mod tests {
    use super::unnamed_frame;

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
            assert_eq!(unnamed_frame(binary, address), name);
        }
    }
}
