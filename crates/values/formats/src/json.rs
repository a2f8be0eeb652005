//! Lenient JSON values for the output of profilers, which may have a byte-order mark, UTF-16 encoding, or quoted numbers.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

use flamelake_model::json_repair::replace_unpaired_surrogates;
use serde::Deserialize;
use serde::de::{self, Deserializer, Visitor};

/// Decodes a JSON file as text, and repairs its broken characters.
pub(crate) fn text(body: &[u8]) -> Cow<'_, str> {
    replace_unpaired_surrogates(crate::text::text(body))
}

/// A number, which may be quoted.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Number(pub(crate) f64);

impl<'de> Deserialize<'de> for Number {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NumberVisitor)
    }
}

struct NumberVisitor;

impl Visitor<'_> for NumberVisitor {
    type Value = Number;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a number")
    }

    fn visit_f64<E>(self, number: f64) -> Result<Number, E> {
        Ok(Number(number))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Number, E> {
        Ok(Number(number as f64))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Number, E> {
        Ok(Number(number as f64))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Number, E> {
        // Quoted numbers may use the decimal comma of the writer's locale.
        let number: Result<f64, _> = text.trim().parse().or_else(|_| text.trim().replacen(',', ".", 1).parse());
        match number {
            Ok(number) if number.is_finite() => Ok(Number(number)),
            _ => Err(E::invalid_value(de::Unexpected::Str(text), &self)),
        }
    }
}

/// An integer, which may be quoted or have a decimal point: `3`, `"3"`, `3.0`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Integer<T>(pub(crate) T);

impl<'de, T: TryFrom<i64> + TryFrom<u64>> Deserialize<'de> for Integer<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(IntegerVisitor(PhantomData))
    }
}

pub(crate) struct IntegerVisitor<T>(pub(crate) PhantomData<T>);

impl<T: TryFrom<i64> + TryFrom<u64>> Visitor<'_> for IntegerVisitor<T> {
    type Value = Integer<T>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "a whole number of type {}", std::any::type_name::<T>())
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<Integer<T>, E> {
        T::try_from(number).map(Integer).map_err(|_| E::invalid_value(de::Unexpected::Unsigned(number), &self))
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<Integer<T>, E> {
        T::try_from(number).map(Integer).map_err(|_| E::invalid_value(de::Unexpected::Signed(number), &self))
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<Integer<T>, E> {
        // Above 2⁵³, a float no longer represents every integer exactly.
        if number.fract() == 0.0 && number.abs() <= (1_u64 << 53) as f64 {
            return self.visit_i64(number as i64);
        }
        Err(E::invalid_value(de::Unexpected::Float(number), &self))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Integer<T>, E> {
        match text.trim().parse() {
            Ok(number) => self.visit_i64(number),
            Err(_) => self.visit_f64(NumberVisitor.visit_str(text)?.0),
        }
    }
}

/// A string that may be missing or null. It is borrowed unless it contains escapes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Text<'a>(pub(crate) Cow<'a, str>);

impl<'de: 'a, 'a> Deserialize<'de> for Text<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TextVisitor)
    }
}

struct TextVisitor;

impl<'de> Visitor<'de> for TextVisitor {
    type Value = Text<'de>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a string")
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Text<'de>, E> {
        Ok(Text(Cow::Borrowed(text)))
    }

    fn visit_str<E>(self, text: &str) -> Result<Text<'de>, E> {
        Ok(Text(Cow::Owned(text.to_owned())))
    }

    fn visit_unit<E>(self) -> Result<Text<'de>, E> {
        Ok(Text::default())
    }
}

/// Rounds amounts to integers and carries each rounding error over to the next amount, so that the sum stays correct.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rounder {
    left_over: f64,
}

impl Rounder {
    /// Rounds `amount` after adding the rounding error of the previous call. For example, three calls with 0.4 return 0, 1 and 0. The
    /// result saturates at the limits of `i64`.
    pub(crate) fn round(&mut self, amount: f64) -> i64 {
        let exact = amount + self.left_over;
        let rounded = exact.round();
        self.left_over = if rounded.is_finite() { exact - rounded } else { 0.0 };
        rounded as i64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_all_encodings() {
        let le: Vec<u8> = "\u{feff}{ü}".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let be: Vec<u8> = "\u{feff}{ü}".encode_utf16().flat_map(u16::to_be_bytes).collect();
        for body in ["{ü}".as_bytes(), "\u{feff}{ü}".as_bytes(), &le, &be] {
            assert_eq!(text(body), "{ü}");
        }
        assert_eq!(text(b"a\xffb"), "a%FFb");
    }

    #[test]
    fn numbers_may_have_quotes() {
        let numbers: Vec<Number> = serde_json::from_str(r#"[1, -2, 2.5, "2.5", " 3 ", "2,5"]"#).unwrap();
        assert_eq!(numbers.iter().map(|number| number.0).collect::<Vec<_>>(), [1.0, -2.0, 2.5, 2.5, 3.0, 2.5]);
        for bad in ["\"x\"", "\"nan\"", "null", "\"1,000,000\""] {
            assert!(serde_json::from_str::<Number>(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn whole_numbers_may_have_quotes_and_a_point() {
        let numbers: Vec<Integer<u32>> = serde_json::from_str(r#"[1, "2", 3.0, " 4.0 ", 4294967295]"#).unwrap();
        assert_eq!(numbers.iter().map(|number| number.0).collect::<Vec<_>>(), [1, 2, 3, 4, u32::MAX]);
        for bad in ["1.5", "-1", "\"x\"", "null", "4294967296", "1e300", "\"1.5\""] {
            assert!(serde_json::from_str::<Integer<u32>>(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn rounding_keeps_the_sum() {
        let mut rounder = Rounder::default();
        assert_eq!((0..30).map(|_| rounder.round(0.1)).sum::<i64>(), 3);
        assert_eq!((0..3).map(|_| rounder.round(1e6)).sum::<i64>(), 3_000_000);
        assert_eq!(rounder.round(1e300), i64::MAX);
    }
}
