//! Parses the plain data of all versions of Python's marshal format: numbers, strings, tuples,
//! lists and dictionaries.
//!
//! Nothing is executed, and code objects are rejected. References are not expanded, so a small file
//! cannot grow through repeated references.

use std::borrow::Cow;
use std::collections::HashMap;

use flamelake_model::text_repair::repair_text;

/// The index of the empty string in [`Document::texts`].
pub(super) const EMPTY_TEXT: usize = 0;
/// Maximum number of Python values in a pstats file. The entry of a function takes 10 values, plus 6 to 9 for each of its callers.
const VALUES_MAX: usize = 8_000_000;
/// Maximum nesting depth. A real profile is nested four levels deep.
const DEPTH_MAX: usize = 8;
/// A flag bit in a value's type code. If it is set, later parts of the file can refer to the value instead of repeating it.
const REFERABLE: u8 = 0x80;
const CUT_SHORT: &str = "it is cut short";

/// A marshalled Python value. A container holds an index range into the document's list of values.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Value {
    /// `None`, `True` or `False`.
    Constant,
    Number(f64),
    /// A string, as an index into [`Document::texts`].
    Text(usize),
    Sequence(u32, u32),
    /// A dictionary, as a range in which keys and values alternate.
    Dictionary(u32, u32),
}

impl Value {
    pub(super) fn number(self) -> Option<f64> {
        match self {
            Self::Number(number) if number.is_finite() => Some(number),
            _ => None,
        }
    }
}

/// A parsed marshal file.
#[derive(Debug)]
pub(super) struct Document<'a> {
    pub(super) root: Value,
    /// The distinct strings of the file.
    pub(super) texts: Vec<Cow<'a, str>>,
    values: Vec<Value>,
}

impl Document<'_> {
    pub(super) fn items(&self, value: Value) -> Option<&[Value]> {
        let Value::Sequence(start, end) = value else { return None };
        Some(&self.values[start as usize..end as usize])
    }

    pub(super) fn entries(&self, value: Value) -> Option<&[[Value; 2]]> {
        let Value::Dictionary(start, end) = value else { return None };
        Some(self.values[start as usize..end as usize].as_chunks().0)
    }
}

pub(super) fn read(body: &[u8]) -> Result<Document<'_>, String> {
    let mut reader = Reader {
        rest: body,
        document: Document { root: Value::Constant, texts: vec![Cow::Borrowed("")], values: Vec::new() },
        known: HashMap::from([(&b""[..], EMPTY_TEXT)]),
        referable: Vec::new(),
        interned: Vec::new(),
        count: 0,
    };
    let root = reader.value(0)?;
    Ok(Document { root, ..reader.document })
}

struct Reader<'a> {
    rest: &'a [u8],
    document: Document<'a>,
    known: HashMap<&'a [u8], usize>,
    /// The values that later parts of the file can refer to. The entry for a container is `None` until the container is fully parsed, so a
    /// container cannot contain itself.
    referable: Vec<Option<Value>>,
    /// The interned strings, which the string references of Python 2 point to.
    interned: Vec<Value>,
    count: usize,
}

impl<'a> Reader<'a> {
    fn value(&mut self, depth: usize) -> Result<Value, String> {
        self.count += 1;
        if self.count > VALUES_MAX {
            return Err(format!(
                "the file is too large to read: it has more than {VALUES_MAX} values (numbers, strings and containers). Profile a smaller part of the program"
            ));
        }
        if depth > DEPTH_MAX {
            return Err("the Python values in the file are nested too deeply".to_owned());
        }
        let [code] = self.array()?;
        let slot = (code & REFERABLE != 0).then(|| {
            self.referable.push(None);
            self.referable.len() - 1
        });
        let value = self.value_of(code & !REFERABLE, depth)?;
        if let Some(slot) = slot {
            self.referable[slot] = Some(value);
        }
        Ok(value)
    }

    fn value_of(&mut self, code: u8, depth: usize) -> Result<Value, String> {
        let dangling = "a reference points to a value that does not exist";
        Ok(match code {
            b'N' | b'T' | b'F' => Value::Constant,
            b'i' => Value::Number(i32::from_le_bytes(self.array()?).into()),
            b'I' => Value::Number(i64::from_le_bytes(self.array()?) as f64),
            b'g' => Value::Number(f64::from_le_bytes(self.array()?)),
            b'l' => self.long()?,
            b'f' => {
                let length = self.length(true)?;
                let number = std::str::from_utf8(self.take(length)?).ok().and_then(|text| text.parse().ok());
                Value::Number(number.ok_or("a floating-point number in the file cannot be parsed")?)
            }
            b's' | b'u' | b'a' | b'A' | b'z' | b'Z' => self.text(matches!(code, b'z' | b'Z'))?,
            b't' => {
                let text = self.text(false)?;
                self.interned.push(text);
                text
            }
            b'R' => self.length(false).map(|at| self.interned.get(at).copied())?.ok_or(dangling)?,
            b'r' => self.length(false).map(|at| self.referable.get(at).copied().flatten())?.ok_or(dangling)?,
            b'(' | b')' | b'[' => {
                let length = self.length(code == b')')?;
                let items = (0..length).map(|_| self.value(depth + 1)).collect::<Result<_, _>>()?;
                let (start, end) = self.keep(items);
                Value::Sequence(start, end)
            }
            b'{' => {
                let mut items = Vec::new();
                while self.rest.first() != Some(&b'0') {
                    items.extend([self.value(depth + 1)?, self.value(depth + 1)?]);
                }
                self.take(1)?;
                let (start, end) = self.keep(items);
                Value::Dictionary(start, end)
            }
            b'c' => return Err("the file contains a Python code object, but only plain data is accepted".to_owned()),
            other => return Err(format!("the file contains a Python value of the unknown type {other:#04x}")),
        })
    }

    /// Reads an integer of any size: a signed digit count, then 15-bit digits, least significant
    /// first.
    fn long(&mut self) -> Result<Value, &'static str> {
        let count = i32::from_le_bytes(self.array()?);
        let digits = self.take((count.unsigned_abs() as usize).saturating_mul(2))?.as_chunks().0;
        let size = digits.iter().rev().fold(0.0, |size, digit| size * 32768.0 + f64::from(u16::from_le_bytes(*digit)));
        Ok(Value::Number(size.copysign(count.into())))
    }

    fn text(&mut self, is_short: bool) -> Result<Value, &'static str> {
        let length = self.length(is_short)?;
        let bytes = self.take(length)?;
        let texts = &mut self.document.texts;
        Ok(Value::Text(*self.known.entry(bytes).or_insert_with(|| {
            texts.push(repair_text(bytes));
            texts.len() - 1
        })))
    }

    fn keep(&mut self, items: Vec<Value>) -> (u32, u32) {
        let start = self.document.values.len() as u32;
        self.document.values.extend(items);
        (start, self.document.values.len() as u32)
    }

    fn length(&mut self, is_short: bool) -> Result<usize, &'static str> {
        Ok(if is_short { self.array::<1>()?[0].into() } else { u32::from_le_bytes(self.array()?) as usize })
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], &'static str> {
        self.take(N)?.try_into().map_err(|_| CUT_SHORT)
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], &'static str> {
        let (taken, rest) = self.rest.split_at_checked(length).ok_or(CUT_SHORT)?;
        self.rest = rest;
        Ok(taken)
    }
}
