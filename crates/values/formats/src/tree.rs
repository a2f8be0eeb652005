//! Decodes the binary formats `trie` and `tree` (docs/compatibility/ingest.md#post-ingest). In a `trie`, each node holds a piece of the
//! text of a folded stack. In a `tree`, each node is one stack frame.
//!
//! Both consist of records `varint(len) name varint(value) varint(children)` in pre-order.

use flamelake_pprof::reader::ProtobufReader;

use crate::stacks::{ROOT, Stacks};
use crate::{DecodeLimits, FormatError, ProfileFileFormat};

/// Maximum total length of the frame names that are looked up while one trie is decoded. It bounds the CPU time: many stacks in a small
/// body can share one long prefix, which is looked up again for each of them.
const TRIE_FRAME_BYTES_MAX: usize = 256 << 20;

/// An encoded node.
struct Record<'a> {
    name: &'a [u8],
    value: u64,
    children: u64,
}

fn record<'a>(reader: &mut ProtobufReader<'a>, limits: Option<DecodeLimits>) -> Result<Record<'a>, FormatError> {
    let fault = |what| FormatError::malformed(format!("the body is not valid in the format `tree` or `trie`: {what}"));
    let length = reader.varint().map_err(fault)?;
    if let Some(max) = limits.map(|limits| limits.name_bytes_max as u64).filter(|max| length > *max) {
        return Err(FormatError::malformed(format!(
            "tree node name length {length} exceeds maximum {max}: a function name in the profile has too many bytes. Shorten it, or ask the operator for a higher max_profile_symbol_value_length"
        )));
    }
    let name = reader.take(length).map_err(fault)?;
    let value = reader.varint().map_err(fault)?;
    let children = reader.varint().map_err(fault)?;
    if let Some(max) = limits.map(|limits| limits.samples_max as u64).filter(|max| children > *max) {
        return Err(FormatError::malformed(format!(
            "tree node children count {children} exceeds maximum {max}: a function in the profile has too many direct callees. Send shorter profiles, or ask the operator for a higher max_profile_stacktrace_samples"
        )));
    }
    Ok(Record { name, value, children })
}

/// Decodes the format `tree`, in which each node is a frame. The root's value and any bytes after the last node are ignored.
pub(crate) fn tree(body: &[u8], limits: DecodeLimits) -> Result<Stacks, FormatError> {
    let mut stacks = Stacks::new(limits, body.len());
    let mut reader = ProtobufReader::new(body);
    if reader.is_empty() {
        return Ok(stacks);
    }
    // A stack of the nodes that still have unread children, each with the number of those children. A node beyond the depth limit is merged
    // into its parent. It still gets an entry here, because its children must be counted as they are read.
    let mut open = vec![(ROOT, record(&mut reader, Some(limits))?.children)];
    while let Some((parent, left)) = open.last_mut() {
        if *left == 0 {
            open.pop();
            continue;
        }
        *left -= 1;
        let parent = *parent;
        let record = record(&mut reader, Some(limits))?;
        let node = stacks.child(parent, record.name)?;
        stacks.add(node, value(record.value))?;
        if record.children > 0 {
            open.push((node, record.children));
        }
    }
    Ok(stacks)
}

/// A trie node that still has unread children.
struct OpenNode {
    /// The length in bytes of the folded-stack text from the root to this node. The next field, `complete`, counts only up to and including
    /// the last `;`. For `main;ru`, `key` is 7 and `complete` is 5.
    key: usize,
    complete: usize,
    /// The node in the output tree for the last complete frame of this trie node's text. For the text `main;ru`, which may continue as
    /// `main;run`, it is the node of `main`.
    node: u32,
    children: u64,
}

/// Decodes the format `trie`. A node's *key* is its parent's key followed by the node's own bytes, so it can end in the middle of a frame
/// name. The key of a node that has a value is a folded stack. Input that ends early is accepted if it ends between two nodes.
pub(crate) fn trie(body: &[u8], limits: DecodeLimits) -> Result<Stacks, FormatError> {
    let mut stacks = Stacks::new(limits, body.len());
    let mut reader = ProtobufReader::new(body);
    let mut looked_up = 0_usize;
    let mut child = |stacks: &mut Stacks, node: u32, frame: &[u8]| {
        looked_up = looked_up.saturating_add(frame.len());
        if looked_up > TRIE_FRAME_BYTES_MAX {
            let text = format!("the frame names of the trie expand to more than {TRIE_FRAME_BYTES_MAX} bytes");
            return Err(FormatError::malformed(text));
        }
        Ok(stacks.child(node, frame)?)
    };
    let mut key = Vec::new();
    let mut open = vec![OpenNode { key: 0, complete: 0, node: ROOT, children: 1 }];
    while let Some(parent) = open.last_mut() {
        if parent.children == 0 {
            open.pop();
            continue;
        }
        if reader.is_empty() {
            break;
        }
        parent.children -= 1;
        key.truncate(parent.key);
        let mut complete = parent.complete;
        let mut node = parent.node;
        let record = record(&mut reader, None)?;
        key.extend_from_slice(record.name);
        let mut at = 0;
        while let Some(end) = next_separator(record.name, at) {
            node = child(&mut stacks, node, &key[complete..parent.key + end])?;
            at = end + 1;
            complete = parent.key + at;
        }
        if record.value > 0 {
            let leaf = child(&mut stacks, node, &key[complete..])?;
            stacks.add(leaf, value(record.value))?;
        }
        if record.children > 0 {
            open.push(OpenNode { key: key.len(), complete, node, children: record.children });
        }
    }
    Ok(stacks)
}

/// Finds the next frame separator `;` at or after position `at`. It tests the byte at `at` before it searches, because trie nodes often
/// begin exactly at a separator.
fn next_separator(name: &[u8], at: usize) -> Option<usize> {
    let rest = name.get(at..)?;
    if rest.first() == Some(&b';') { Some(at) } else { memchr::memchr(b';', rest).map(|found| at + found) }
}

fn value(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

/// Detects whether the whole body is in the format `tree` or `trie`. Both formats have the same record layout, but only the names in a trie
/// contain the frame separator `;`.
pub(crate) fn format(body: &[u8]) -> Option<ProfileFileFormat> {
    let mut reader = ProtobufReader::new(body);
    let mut open = 1_u64;
    let mut has_separator = false;
    while open > 0 {
        let Record { name, children, .. } = record(&mut reader, None).ok()?;
        open = (open - 1).checked_add(children)?;
        // Each node that is still expected takes at least one byte. If more nodes are expected than bytes remain, the body is in neither
        // format.
        if open > reader.rest.len() as u64 {
            return None;
        }
        has_separator |= name.contains(&b';');
    }
    reader.is_empty().then_some(if has_separator { ProfileFileFormat::Trie } else { ProfileFileFormat::Tree })
}
