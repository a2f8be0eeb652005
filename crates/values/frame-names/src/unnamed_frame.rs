//! Names a stack frame that has no function, using whichever of its binary and address are known, and reads such a name.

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

/// Returns the binary's file name if a frame is named after an address in it.
pub fn find_binary_of_address(frame: &str) -> Option<&str> {
    strip_address(frame)?.strip_suffix('!')
}

/// Returns the name that a frame has without its address, such as `[shop]`. `None` if the frame is not named after an address.
pub fn name_without_address(frame: &str) -> Option<String> {
    let before = strip_address(frame)?;
    let binary = if before.is_empty() { before } else { before.strip_suffix('!')? };
    Some(unsymbolised_frame_name(binary, 0))
}

fn strip_address(frame: &str) -> Option<&str> {
    let digits = frame.bytes().rev().take_while(u8::is_ascii_hexdigit).count();
    frame[..frame.len() - digits].strip_suffix("0x").filter(|_| digits > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_address_is_removed() {
        for (frame, name) in [("shop!0x4f", "[shop]"), ("[vdso]!0x5", "[vdso]"), ("0x10", "[unknown]")] {
            assert_eq!(name_without_address(frame).as_deref(), Some(name));
        }
        for frame in ["", "0x", "decode", "price+0x2a", "Shop!Cart.Add", "mask0xff", "[shop]"] {
            assert_eq!(name_without_address(frame), None, "{frame}");
        }
    }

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
