//! Finds the source map of each script: inline, at the path in its `sourceMappingURL` comment, or in a `.map` file next
//! to it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use percent_encoding::percent_decode_str;

use super::{Candidate, Content};

/// The start of the JavaScript comment that names a script's source map, after `//#` or `//@`.
const MAP_COMMENT: &str = "sourceMappingURL=";

/// Finds the source maps to upload among `files`, and pairs each with the name of its script. Script names are relative to `root`.
pub(super) fn find(root: &Path, files: &[PathBuf]) -> Vec<Candidate> {
    let name_of = |file: &Path| file.strip_prefix(root).unwrap_or(file).to_string_lossy().replace('\\', "/");
    let mut by_script = BTreeMap::new();
    let mut named_maps = BTreeSet::new();
    for script in files.iter().filter(|file| is_script(&name_of(file))) {
        let content = Content::Map { script: name_of(script) };
        let candidate = match locate_map(script) {
            Ok(None) => continue,
            Ok(Some(file)) => Candidate { file, content },
            Err(error) => Candidate { file: script.clone(), content: Content::Refused(format!("{error:#}")) },
        };
        named_maps.extend(candidate.file.canonicalize());
        by_script.insert(name_of(script), candidate);
    }
    let mut others = Vec::new();
    for file in files {
        let name = name_of(file);
        let Some(script) = name.strip_suffix(".map") else { continue };
        if file.canonicalize().is_ok_and(|file| named_maps.contains(&file)) {
            continue;
        }
        let content = match script {
            _ if !is_script(script) => Content::Skipped("not the map of a script"),
            _ if by_script.contains_key(script) => Content::Skipped("its script names another map"),
            _ => Content::Map { script: script.to_owned() },
        };
        others.push(Candidate { file: file.clone(), content });
    }
    let mut all: Vec<_> = by_script.into_values().chain(others).collect();
    for candidate in &mut all {
        if matches!(&candidate.content, Content::Map { script } if script.contains("node_modules/")) {
            candidate.content = Content::Skipped("maps do not apply below node_modules");
        }
    }
    all
}

/// Reads a source map from a map file, or from a script that has it inline.
pub(super) fn read(file: &Path) -> anyhow::Result<Vec<u8>> {
    let bytes = std::fs::read(file)?;
    if !is_script(&file.to_string_lossy()) {
        return Ok(bytes);
    }
    let text = String::from_utf8_lossy(&bytes);
    let url = find_map_url(&text).with_context(|| format!("the JavaScript file {} changed during the upload and no longer has a source map: upload again after the build has finished", file.display()))?;
    let (head, data) = url.split_once(',').context("the inline source map has no data: its data URL lacks a comma")?;
    let data: Vec<u8> = percent_decode_str(data).collect();
    if !head.to_ascii_lowercase().ends_with(";base64") {
        return Ok(data);
    }
    let end = data.iter().rposition(|byte| *byte != b'=').map_or(0, |last| last + 1);
    STANDARD_NO_PAD.decode(&data[..end]).context("the inline source map is not Base64")
}

fn is_script(name: &str) -> bool {
    [".js", ".mjs", ".cjs"].iter().any(|end| name.ends_with(end))
}

/// Returns the file that contains a script's source map. For an inline map, this is the script itself.
fn locate_map(script: &Path) -> anyhow::Result<Option<PathBuf>> {
    let bytes = std::fs::read(script)?;
    let text = String::from_utf8_lossy(&bytes);
    let Some(url) = find_map_url(&text) else { return Ok(None) };
    if url.starts_with("data:") {
        return Ok(Some(script.to_owned()));
    }
    let path = percent_decode_str(url.split(['?', '#']).next().unwrap_or(url)).decode_utf8_lossy();
    // Accept only `.map` files, so that a comment in a third-party script cannot cause an arbitrary local file to be
    // uploaded.
    let named = script.parent().map(|folder| folder.join(&*path)).filter(|_| path.ends_with(".map"));
    Ok(named.filter(|file| file.is_file()))
}

/// Returns the URL in the `sourceMappingURL` comment at the end of a script. Comments that are followed by code are
/// ignored, because they belong to bundled libraries or are part of a string.
fn find_map_url(script: &str) -> Option<&str> {
    for line in script.rsplit(['\n', '\r']).map(str::trim).filter(|line| !line.is_empty()) {
        if let Some((before, url)) = line.rsplit_once(MAP_COMMENT)
            && ["//#", "//@", "/*#"].iter().any(|start| before.trim_end().ends_with(start))
        {
            return Some(url.strip_suffix("*/").unwrap_or(url).trim_end()).filter(|url| !url.contains('`'));
        }
        if !line.starts_with("//") && !line.starts_with("/*") {
            return None;
        }
    }
    None
}
