//! Access to the strings of a scanned profile. A string is addressed by offset and length (a *span*). Offsets count through the pprof
//! message, and continue in a second buffer that holds rewritten strings.

use std::borrow::Cow;

use flamelake_model::text_repair::repair_text;

use crate::scan::Span;

/// The two buffers that hold a profile's strings: the pprof message, and the strings that were added or rewritten.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StringBuffers<'a> {
    pub(crate) message: &'a [u8],
    pub(crate) rewritten: &'a [u8],
}

impl<'a> StringBuffers<'a> {
    /// The bytes of the string that `span` points to.
    #[inline]
    pub(crate) fn get(&self, span: Span) -> &'a [u8] {
        let start = span.start as usize;
        let len = span.len as usize;
        match start.checked_sub(self.message.len()) {
            None => &self.message[start..start + len],
            Some(start) => &self.rewritten[start..start + len],
        }
    }

    /// The string as UTF-8, with invalid bytes replaced.
    #[inline]
    pub(crate) fn str(&self, span: Span) -> Cow<'a, str> {
        repair_text(self.get(span))
    }
}

/// Adds a string to a profile and returns its index. `None` if the buffers would exceed 4 GiB.
pub(crate) fn add_text(strings: &mut Vec<Span>, message: &[u8], rewritten: &mut Vec<u8>, text: &str) -> Option<u32> {
    let end = u32::try_from(message.len() + rewritten.len() + text.len()).ok()?;
    strings.push(Span { start: end - text.len() as u32, len: text.len() as u32 });
    rewritten.extend_from_slice(text.as_bytes());
    Some(strings.len() as u32 - 1)
}
