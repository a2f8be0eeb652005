//! Reads the primitive values of a JFR recording.

use std::borrow::Cow;

use flamelake_model::text_repair::repair_text;

use crate::FormatError;

/// A cursor over a chunk, event or constant pool. It limits how many values may be read.
#[derive(Debug)]
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
    /// How many more values may be read. Some values occupy no bytes, so without this limit a damaged file could keep the parser busy
    /// forever.
    work: usize,
    /// Number of values in the current constant or event. It is bounded because a stack trace is held in memory as a whole.
    values: usize,
}

/// Maximum number of values in one constant or event. No real stack trace reaches it.
const VALUES_MAX: usize = 1 << 18;

/// Returns the error for a damaged recording. `what` describes the damage.
#[cold]
pub(crate) fn invalid_recording<T>(what: &str) -> Result<T, FormatError> {
    Err(FormatError::malformed(format!("the JFR recording is broken: {what}")))
}

impl<'a> Reader<'a> {
    pub(crate) fn new(rest: &'a [u8]) -> Self {
        Self { rest, work: rest.len().saturating_mul(4).saturating_add(64), values: 0 }
    }

    pub(crate) fn left(&self) -> usize {
        self.rest.len()
    }

    /// Call this before reading each constant or event. It resets the counter that limits how many field values one constant or event may
    /// contain.
    pub(crate) fn begin(&mut self) {
        self.values = 0;
    }

    /// Records that one more field value is being read. Fails if that exceeds a limit on the number of values, which protects against
    /// damaged files.
    #[inline(always)]
    pub(crate) fn step(&mut self) -> Result<(), FormatError> {
        self.steps(1)
    }

    /// Records that `values` more field values are being read. Fails if that exceeds a limit on the number of values, which protects
    /// against damaged files.
    #[inline(always)]
    pub(crate) fn steps(&mut self, values: usize) -> Result<(), FormatError> {
        self.values += values;
        if self.values > VALUES_MAX {
            return invalid_recording("a constant or an event has more values than the limit allows");
        }
        match self.work.checked_sub(values) {
            Some(work) => {
                self.work = work;
                Ok(())
            }
            None => invalid_recording("its metadata declares more values than the data can hold"),
        }
    }

    pub(crate) fn take(&mut self, bytes: usize) -> Result<&'a [u8], FormatError> {
        let Some((taken, rest)) = self.rest.split_at_checked(bytes) else {
            return invalid_recording("it is cut short");
        };
        self.rest = rest;
        Ok(taken)
    }

    pub(crate) fn byte(&mut self) -> Result<u8, FormatError> {
        self.take(1).map(|bytes| bytes[0])
    }

    /// Reads a JFR varint: seven bits per byte, lowest first. Unlike in protobuf's varints, a ninth byte is the last and contributes all
    /// eight bits.
    #[inline(always)]
    pub(crate) fn varint(&mut self) -> Result<i64, FormatError> {
        match *self.rest {
            [first, ref rest @ ..] if first < 0x80 => {
                self.rest = rest;
                Ok(i64::from(first))
            }
            // A fast path for varints of two bytes, the size of most method ids and line numbers.
            [first, second, ref rest @ ..] if second < 0x80 => {
                self.rest = rest;
                Ok(i64::from(first & 0x7f) | i64::from(second) << 7)
            }
            _ => self.long_varint(),
        }
    }

    #[inline(never)]
    fn long_varint(&mut self) -> Result<i64, FormatError> {
        let mut value = 0_u64;
        for (at, byte) in self.rest.iter().take(9).enumerate() {
            let bits = if at == 8 { *byte } else { byte & 0x7f };
            value |= u64::from(bits) << (7 * at);
            if *byte < 0x80 || at == 8 {
                self.rest = &self.rest[at + 1..];
                return Ok(value as i64);
            }
        }
        invalid_recording("it is cut short")
    }

    /// Reads an element count, which must not exceed the number of remaining bytes.
    pub(crate) fn count(&mut self) -> Result<usize, FormatError> {
        let count = usize::try_from(self.varint()?).unwrap_or(usize::MAX);
        if count > self.left() { invalid_recording("an element count exceeds the remaining bytes") } else { Ok(count) }
    }

    /// Reads a string, or a reference into the string pool ([`Text::Pooled`]).
    pub(crate) fn text(&mut self) -> Result<Text<'a>, FormatError> {
        Ok(match self.byte()? {
            0 | 1 => Text::Inline(Cow::Borrowed("")),
            2 => Text::Pooled(self.varint()?),
            3 => {
                let bytes = self.count()?;
                Text::Inline(repair_text(self.take(bytes)?))
            }
            4 => {
                let units = self.count()?;
                let units: Vec<u16> =
                    (0..units).map(|_| Ok(self.varint()? as u16)).collect::<Result<_, FormatError>>()?;
                Text::Inline(String::from_utf16_lossy(&units).into())
            }
            5 => {
                let bytes = self.count()?;
                let bytes = self.take(bytes)?;
                // Encoding 5 is Latin-1. A pure ASCII string is also valid UTF-8 and needs no copy.
                let latin = || bytes.iter().map(|byte| char::from(*byte)).collect::<String>();
                Text::Inline(if bytes.is_ascii() { repair_text(bytes) } else { latin().into() })
            }
            _ => return invalid_recording("a string has an unknown encoding"),
        })
    }

    /// Skips a string.
    pub(crate) fn skip_text(&mut self) -> Result<(), FormatError> {
        match self.byte()? {
            0 | 1 => {}
            2 => drop(self.varint()?),
            3 | 5 => {
                let bytes = self.count()?;
                self.take(bytes)?;
            }
            4 => {
                for _ in 0..self.count()? {
                    self.varint()?;
                }
            }
            _ => return invalid_recording("a string has an unknown encoding"),
        }
        Ok(())
    }
}

/// An inline string, or an id in the string pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Text<'a> {
    Inline(Cow<'a, str>),
    Pooled(i64),
}
