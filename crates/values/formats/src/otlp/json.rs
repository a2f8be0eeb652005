//! Serde helpers for OTLP's JSON encoding: numbers may be strings, bytes are base64, and trace and span ids are hex.

use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serializer};

/// A numeric type that protobuf's JSON mapping encodes as a number or as a string.
pub(super) trait Numeric: Sized + FromStr<Err: fmt::Display> {
    fn from_signed(number: i64) -> Option<Self>;
    fn from_unsigned(number: u64) -> Option<Self>;
    fn from_double(number: f64) -> Option<Self>;
}

macro_rules! integers {
    ($($kind:ty),*) => { $(
        impl Numeric for $kind {
            fn from_signed(number: i64) -> Option<Self> {
                number.try_into().ok()
            }

            fn from_unsigned(number: u64) -> Option<Self> {
                number.try_into().ok()
            }

            /// Accepts `1.0` and `1e3` as integers, within the range in which an `f64` is exact.
            fn from_double(number: f64) -> Option<Self> {
                const EXACT_MAX: f64 = 9_007_199_254_740_992.0;
                (number.fract() == 0.0 && number.abs() <= EXACT_MAX).then_some(number as i64)?.try_into().ok()
            }
        }
    )* };
}

integers!(i32, i64, u64);

impl Numeric for f64 {
    fn from_signed(number: i64) -> Option<Self> {
        Some(number as Self)
    }

    fn from_unsigned(number: u64) -> Option<Self> {
        Some(number as Self)
    }

    fn from_double(number: f64) -> Option<Self> {
        Some(number)
    }
}

/// A JSON number, or a string that contains a number.
struct Number<T>(T);

impl<'de, T: Numeric> Deserialize<'de> for Number<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(NumberVisitor(PhantomData))
    }
}

struct NumberVisitor<T>(PhantomData<T>);

impl<T: Numeric> Visitor<'_> for NumberVisitor<T> {
    type Value = Number<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number, or a string that contains a number")
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Self::Value, E> {
        T::from_signed(number).map(Number).ok_or_else(|| E::custom(format!("{number} is out of range")))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Self::Value, E> {
        T::from_unsigned(number).map(Number).ok_or_else(|| E::custom(format!("{number} is out of range")))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<Self::Value, E> {
        T::from_double(number).map(Number).ok_or_else(|| E::custom(format!("{number} is not a whole number in range")))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        text.parse().map(Number).map_err(|error| E::custom(format!("{text:?} is not a number: {error}")))
    }
}

pub(super) fn number<'de, T: Numeric, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    Number::deserialize(from).map(|Number(number)| number)
}

pub(super) fn optional_number<'de, T: Numeric, D: Deserializer<'de>>(from: D) -> Result<Option<T>, D::Error> {
    Ok(Option::<Number<T>>::deserialize(from)?.map(|Number(number)| number))
}

pub(super) fn numbers<'de, T: Numeric, D: Deserializer<'de>>(from: D) -> Result<Vec<T>, D::Error> {
    from.deserialize_seq(NumbersVisitor(PhantomData))
}

struct NumbersVisitor<T>(PhantomData<T>);

impl<'de, T: Numeric> Visitor<'de> for NumbersVisitor<T> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of numbers")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
        let mut numbers = Vec::new();
        while let Some(Number(number)) = items.next_element()? {
            numbers.push(number);
        }
        Ok(numbers)
    }
}

/// Serialises a 64-bit number as a string, as protobuf's JSON mapping requires.
#[expect(clippy::trivially_copy_pass_by_ref, reason = "the shape that serde calls")]
pub(super) fn text<S: Serializer>(number: &i64, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(number)
}

/// Reads a trace or span id in hex or, as a fallback, in base64.
pub(super) fn id<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
    let text = String::deserialize(from)?;
    if matches!(text.len(), 16 | 32)
        && let Ok(id) = hex::decode(&text)
    {
        return Ok(id);
    }
    base64(&text)
}

pub(super) fn optional_bytes<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Vec<u8>>, D::Error> {
    Option::<String>::deserialize(from)?.map(|text| base64(&text)).transpose()
}

fn base64<E: Error>(text: &str) -> Result<Vec<u8>, E> {
    STANDARD.decode(text).or_else(|_| URL_SAFE.decode(text)).map_err(E::custom)
}
