//! Finds the ELF files to upload, and the supplementary files into which `dwz` has moved part of their debug
//! information.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use flamelake_debug_files::dwz::{
    SupplementaryDebugFileLink, append_dwz_supplement_file, debug_sup_checksum_or_build_id,
};
use object::{Object as _, ObjectSection as _};

use super::{Candidate, Content};
use crate::output::terminal::print_to_stderr;

const ELF_MAGIC: &[u8; 4] = b"\x7fELF";
/// The ELF type `ET_REL`. The supplementary debug files that the tool `dwz` writes have this type. Such a file has no addresses that can
/// appear in a profile.
const RELOCATABLE: u8 = 1;

/// Reads the header of each file to tell binaries from supplementary debug files. If the files come from a folder, those that are not ELF
/// files are ignored.
pub(super) fn find(files: &[PathBuf], is_folder: bool) -> Vec<Candidate> {
    let to_candidate = |file: &PathBuf| {
        let mut header = [0; 18];
        let read = File::open(file).and_then(|mut file| file.read_exact(&mut header));
        let is_elf = read.is_ok() && header.starts_with(ELF_MAGIC);
        let is_unreadable = read.is_err_and(|error| error.kind() != std::io::ErrorKind::UnexpectedEof);
        let content = match header {
            _ if is_folder && !is_elf && !is_unreadable => return None,
            [.., RELOCATABLE, 0] | [.., 0, RELOCATABLE] if is_elf => Content::Part,
            _ => Content::Binary,
        };
        Some(Candidate { file: file.clone(), content })
    };
    files.iter().filter_map(to_candidate).collect()
}

/// Reads a binary. If the tool `dwz` has moved some of its debug information into a supplementary file, that file is attached. `parts`
/// lists other files of this upload that may be the supplementary file.
pub(super) fn read(file: &Path, parts: &[&Path]) -> anyhow::Result<Vec<u8>> {
    let mut bytes = std::fs::read(file)?;
    let elf = object::File::parse(&*bytes).ok();
    let Some(link) = elf
        .and_then(|elf| SupplementaryDebugFileLink::from_elf_sections(|name| elf.section_by_name(name)?.data().ok()))
    else {
        return Ok(bytes);
    };
    let mut places = list_places(file, &link).into_iter().chain(parts.iter().map(|part| part.to_path_buf()));
    match places.find_map(|place| read_supplement(&place, &link)) {
        Some(supplement) => append_dwz_supplement_file(&mut bytes, &supplement),
        None => print_to_stderr(&format!(
            "warning: {}: inlined functions will be missing, because dwz has moved their names to {}, which was not found. To get \
             them, delete this upload, and repeat it with that file as a further argument",
            file.display(),
            link.path
        )),
    }
    Ok(bytes)
}

/// Lists the paths to search for the supplementary debug file that `file` links to. All parent folders of `file` are included, because the
/// debug package may be installed or just unpacked somewhere.
fn list_places(file: &Path, link: &SupplementaryDebugFileLink) -> Vec<PathBuf> {
    let file = file.canonicalize().unwrap_or_else(|_| file.to_owned());
    let mut ends = vec![link.path.trim_start_matches('/').to_owned()];
    ends.extend(link.id.split_at_checked(2).map(|(first, rest)| format!(".build-id/{first}/{rest}.debug")));
    ends.extend(link.path.rsplit('/').next().map(str::to_owned));
    file.ancestors().skip(1).flat_map(|folder| ends.iter().map(move |end| folder.join(end))).collect()
}

fn read_supplement(place: &Path, link: &SupplementaryDebugFileLink) -> Option<Vec<u8>> {
    let bytes = place.is_file().then(|| std::fs::read(place))?.ok()?;
    let elf = object::File::parse(&*bytes).ok()?;
    let debug_sup = elf.section_by_name(".debug_sup").and_then(|section| section.data().ok());
    let id = debug_sup_checksum_or_build_id(debug_sup, elf.build_id().ok().flatten())?;
    (id == link.id).then_some(bytes)
}
