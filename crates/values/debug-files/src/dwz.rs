//! Support for debug information that the `dwz` tool has split. The tool moves data that several programs share, such as the names of
//! inlined functions, into a supplementary file. In an upload, the supplementary file is appended to the file that refers to it
//! (docs/formats/debuginfo.md#supplementary-files).

/// The magic bytes at the very end of an upload that includes a supplementary file. The length of the supplementary file is stored directly
/// before them.
const MARK: &[u8; 8] = b"flk-dwz1";

/// A debug file's reference to its supplementary file, which holds the debug information that it shares with other programs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SupplementaryDebugFileLink {
    /// Where the supplementary file is installed. A relative path starts at the folder of the file that refers to it.
    pub path: String,
    /// The supplementary file's build id or checksum, in lower-case hex.
    pub id: String,
}

impl SupplementaryDebugFileLink {
    /// Reads the reference to a supplementary file from the ELF section `.gnu_debugaltlink`, or else from DWARF 5's `.debug_sup`. The
    /// callback `section` returns the bytes of the section with a given name.
    pub fn from_elf_sections<'a>(section: impl Fn(&str) -> Option<&'a [u8]>) -> Option<Self> {
        if let Some((path, id)) = section(".gnu_debugaltlink").and_then(split_text) {
            return Some(Self { path, id: hex::encode(id) });
        }
        let (is_supplement, link) = read_debug_sup(section(".debug_sup")?)?;
        (!is_supplement).then_some(link)
    }
}

/// Returns the id by which other files refer to a supplementary file, in lower-case hex. Both arguments come from the supplementary file
/// itself. The id is the checksum in its `.debug_sup` section, or else its build id.
pub fn debug_sup_checksum_or_build_id(debug_sup_section: Option<&[u8]>, own_build_id: Option<&[u8]>) -> Option<String> {
    let own = debug_sup_section.and_then(read_debug_sup).filter(|(is_supplement, _)| *is_supplement);
    own.map(|(_, link)| link.id).or_else(|| own_build_id.map(hex::encode))
}

/// Parses a `.debug_sup` section: a version, an is-supplementary flag, a path, and a length-prefixed checksum (DWARF 5, section 7.3.6).
fn read_debug_sup(section: &[u8]) -> Option<(bool, SupplementaryDebugFileLink)> {
    let [_, _, is_supplement, rest @ ..] = section else { return None };
    let (path, rest) = split_text(rest)?;
    let (length, rest) = rest.split_first()?;
    Some((*is_supplement != 0, SupplementaryDebugFileLink { path, id: hex::encode(rest.get(..usize::from(*length))?) }))
}

fn split_text(bytes: &[u8]) -> Option<(String, &[u8])> {
    let end = bytes.iter().position(|byte| *byte == 0)?;
    Some((String::from_utf8_lossy(&bytes[..end]).into_owned(), &bytes[end + 1..]))
}

/// Appends a supplementary file to an ELF file. ELF readers ignore trailing bytes.
pub fn append_dwz_supplement_file(file: &mut Vec<u8>, supplement: &[u8]) {
    file.extend_from_slice(supplement);
    file.extend_from_slice(&(supplement.len() as u64).to_le_bytes());
    file.extend_from_slice(MARK);
}

/// Returns the supplementary file at the end of an upload, if it has one.
pub fn find_appended_dwz_supplement_file(upload: &[u8]) -> Option<&[u8]> {
    let (rest, length) = upload.strip_suffix(MARK)?.split_last_chunk::<8>()?;
    rest.get(rest.len().checked_sub(usize::try_from(u64::from_le_bytes(*length)).ok()?)?..)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_kinds_of_links_are_read() {
        let link = |name: &str, bytes: &'static [u8]| {
            SupplementaryDebugFileLink::from_elf_sections(|wanted| (wanted == name).then_some(bytes))
        };
        let expected = Some(SupplementaryDebugFileLink { path: "../a.debug".to_owned(), id: "1f00".to_owned() });
        assert_eq!(link(".gnu_debugaltlink", b"../a.debug\0\x1f\0"), expected);
        assert_eq!(link(".debug_sup", b"\x05\0\0../a.debug\0\x02\x1f\0"), expected);
        assert_eq!(link(".debug_sup", b"\x05\0\0../a.debug\0\x03\x1f\0"), None);
        assert_eq!(link(".debug_sup", b"\x05\0\x01\0\x02\x1f\0"), None);
        assert_eq!(debug_sup_checksum_or_build_id(Some(b"\x05\0\x01\0\x02\x1f\0"), None).as_deref(), Some("1f00"));
    }

    #[test]
    fn a_supplement_is_found_behind_its_file() {
        let mut upload = b"program".to_vec();
        assert_eq!(find_appended_dwz_supplement_file(&upload), None);
        append_dwz_supplement_file(&mut upload, b"names");
        assert_eq!(find_appended_dwz_supplement_file(&upload), Some(&b"names"[..]));
        assert_eq!(find_appended_dwz_supplement_file(&upload[9..]), None);
    }
}
