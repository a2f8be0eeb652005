//! Reads selected fields from an instance of a JFR class, and skips the other fields. Each selected field has a *slot*, which is its index
//! in the result array.

use std::borrow::Cow;

use crate::FormatError;
use crate::jfr::metadata::{Class, Classes, Field, Kind};
use crate::jfr::reader::{Reader, Text, invalid_recording};

/// Maximum nesting depth of fields that contain an instance of another class directly, instead of referring to a constant pool.
const DEPTH_MAX: usize = 8;

/// A precomputed recipe for reading the wanted fields from instances of one class.
#[derive(Debug)]
pub(crate) struct ReadPlan<'a> {
    classes: &'a Classes,
    /// All fields of the class in order. Wanted fields have a slot, which is their index in the
    /// result.
    steps: Vec<(&'a Field, Option<usize>)>,
    /// The fields of the class, prepared for the fast path that reads only integers. It is `None` unless every field is a single integer.
    /// That is true of stack frames, which make up most of a recording.
    numbers: Option<Vec<Number>>,
}

/// An integer field that the fast path reads.
#[derive(Clone, Copy, Debug)]
struct Number {
    is_byte: bool,
    /// The field's index in the result, or [`NO_SLOT`] if the field is not wanted.
    slot: u8,
}

const NO_SLOT: u8 = u8::MAX;

impl<'a> ReadPlan<'a> {
    /// Creates a plan in which a field's slot is its position in `wanted`.
    pub(crate) fn new(class: &'a Class, classes: &'a Classes, wanted: &[&str]) -> Self {
        let first = |name: &str| class.fields.iter().position(|field| field.name == name);
        let slot = |(at, field): (usize, &Field)| {
            wanted.iter().position(|name| *name == field.name).filter(|_| first(&field.name) == Some(at))
        };
        let steps: Vec<(&Field, Option<usize>)> =
            class.fields.iter().enumerate().map(|step| (step.1, slot(step))).collect();
        let numbers = steps.iter().map(|(field, slot)| number(field, *slot)).collect();
        Self { classes, steps, numbers }
    }

    /// Returns the field at index `slot` in the list of wanted fields, or `None` if the class lacks it.
    pub(crate) fn field(&self, slot: usize) -> Option<&'a Field> {
        self.steps.iter().find(|(_, own)| *own == Some(slot)).map(|(field, _)| *field)
    }

    /// Reads an instance and returns its wanted numeric fields, in the order in which the plan lists them. A missing field is 0, and a
    /// float is returned as its bits.
    #[inline(always)]
    pub(crate) fn numbers<const N: usize>(&self, reader: &mut Reader<'_>) -> Result<[i64; N], FormatError> {
        let Some(plain) = &self.numbers else { return self.numbers_among_other_fields(reader) };
        let mut numbers = [0; N];
        reader.steps(plain.len())?;
        for step in plain {
            let number = if step.is_byte { i64::from(reader.byte()?) } else { reader.varint()? };
            if let Some(slot) = numbers.get_mut(usize::from(step.slot)) {
                *slot = number;
            }
        }
        Ok(numbers)
    }

    /// Like [`numbers`](Self::numbers), for a class that also has fields other than integers.
    #[inline(never)]
    fn numbers_among_other_fields<const N: usize>(&self, reader: &mut Reader<'_>) -> Result<[i64; N], FormatError> {
        let mut numbers = [0; N];
        self.each(reader, |slot, field, reader| {
            match field.kind {
                Kind::Byte if !field.is_array => {
                    reader.step()?;
                    numbers[slot] = i64::from(reader.byte()?);
                }
                Kind::Varint | Kind::Pooled(_) if !field.is_array => {
                    reader.step()?;
                    numbers[slot] = reader.varint()?;
                }
                Kind::Float if !field.is_array => {
                    reader.step()?;
                    numbers[slot] = big_endian(reader.take(4)?);
                }
                Kind::Double if !field.is_array => {
                    reader.step()?;
                    numbers[slot] = big_endian(reader.take(8)?);
                }
                _ => self.skip(reader, field)?,
            }
            Ok(())
        })?;
        Ok(numbers)
    }

    /// Reads an instance and returns its wanted string fields, in the order in which the plan lists them. A missing field is empty.
    pub(crate) fn texts<'r, const N: usize>(&self, reader: &mut Reader<'r>) -> Result<[Text<'r>; N], FormatError> {
        let mut texts = [const { Text::Inline(Cow::Borrowed("")) }; N];
        self.each(reader, |slot, field, reader| {
            if field.kind != Kind::Text || field.is_array {
                return self.skip(reader, field);
            }
            reader.step()?;
            texts[slot] = reader.text()?;
            Ok(())
        })?;
        Ok(texts)
    }

    /// Reads an instance and calls `take` for each wanted field. `take` must consume the whole field.
    #[inline]
    pub(crate) fn each<'r>(
        &self,
        reader: &mut Reader<'r>,
        mut take: impl FnMut(usize, &Field, &mut Reader<'r>) -> Result<(), FormatError>,
    ) -> Result<(), FormatError> {
        for (field, slot) in &self.steps {
            match slot {
                Some(slot) => take(*slot, field, reader)?,
                None => self.skip(reader, field)?,
            }
        }
        Ok(())
    }

    /// Skips a field.
    #[inline]
    pub(crate) fn skip(&self, reader: &mut Reader<'_>, field: &Field) -> Result<(), FormatError> {
        skip_field(reader, field, self.classes, 0)
    }
}

fn big_endian(bytes: &[u8]) -> i64 {
    bytes.iter().fold(0, |number, byte| number << 8 | i64::from(*byte))
}

fn number(field: &Field, slot: Option<usize>) -> Option<Number> {
    let is_number = matches!(field.kind, Kind::Byte | Kind::Varint | Kind::Pooled(_)) && !field.is_array;
    let slot = slot.map_or(Some(NO_SLOT), |slot| u8::try_from(slot).ok().filter(|slot| *slot != NO_SLOT));
    slot.filter(|_| is_number).map(|slot| Number { is_byte: field.kind == Kind::Byte, slot })
}

fn skip_field(reader: &mut Reader<'_>, field: &Field, classes: &Classes, depth: usize) -> Result<(), FormatError> {
    let count = if field.is_array { reader.count()? } else { 1 };
    for _ in 0..count {
        reader.step()?;
        match field.kind {
            Kind::Byte => drop(reader.byte()?),
            Kind::Varint | Kind::Pooled(_) => drop(reader.varint()?),
            Kind::Float => drop(reader.take(4)?),
            Kind::Double => drop(reader.take(8)?),
            Kind::Text => reader.skip_text()?,
            Kind::Inline(_) if depth >= DEPTH_MAX => return invalid_recording("its classes are nested too deeply"),
            Kind::Inline(id) => {
                let Some(class) = classes.0.get(&id) else { return invalid_recording("a field has an unknown class") };
                for field in &class.fields {
                    skip_field(reader, field, classes, depth + 1)?;
                }
            }
        }
    }
    Ok(())
}
