//! The value types of configuration keys, and their text forms.

use std::str::FromStr;
use std::time::Duration;

use crate::{ByteSize, Secret, format_duration, parse_duration};

/// A configuration value with a text form.
pub trait ConfigValueType: Sized {
    /// The name of the type in the documentation.
    const KIND: &'static str;
    /// Describes valid input for error messages, with an example.
    const EXPECTED: &'static str;
    /// If true, the value is masked wherever it is shown.
    const SECRET: bool = false;
    /// If true, YAML may give the value as a map or a list of maps. Its text form is JSON.
    const STRUCTURED: bool = false;

    /// Parses a value. `None` if the text is invalid.
    fn from_text(text: &str) -> Option<Self>;

    /// Tells a value that it was read from `file`, so that it can read that file again.
    #[must_use]
    fn read_from(self, _file: &str) -> Self {
        self
    }

    /// Says where an invalid text is wrong, for a value that an error must not quote.
    fn locate_mistake(_text: &str) -> Option<String> {
        None
    }

    /// Formats the value so that [`ConfigValueType::from_text`] reads it back. Secrets are masked instead.
    fn to_text(&self) -> String;
}

impl ConfigValueType for bool {
    const KIND: &'static str = "bool";
    const EXPECTED: &'static str = "true or false";

    fn from_text(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "true" | "1" | "t" => Some(true),
            "false" | "0" | "f" => Some(false),
            _ => None,
        }
    }

    fn to_text(&self) -> String {
        self.to_string()
    }
}

macro_rules! number {
    ($type:ty, $kind:literal, $expected:literal) => {
        impl ConfigValueType for $type {
            const KIND: &'static str = $kind;
            const EXPECTED: &'static str = $expected;

            fn from_text(text: &str) -> Option<Self> {
                <$type>::from_str(text).ok()
            }

            fn to_text(&self) -> String {
                self.to_string()
            }
        }
    };
}

number!(u16, "number", "a whole number from 0 to 65535");
number!(u32, "number", "a whole number that is not negative");
number!(u64, "number", "a whole number that is not negative");
number!(usize, "number", "a whole number that is not negative");
number!(i64, "number", "a whole number");

impl ConfigValueType for f64 {
    const KIND: &'static str = "decimal";
    const EXPECTED: &'static str = "a number such as 4 or 0.5";

    fn from_text(text: &str) -> Option<Self> {
        f64::from_str(text).ok().filter(|number| number.is_finite())
    }

    fn to_text(&self) -> String {
        self.to_string()
    }
}

impl ConfigValueType for String {
    const KIND: &'static str = "text";
    const EXPECTED: &'static str = "text";

    fn from_text(text: &str) -> Option<Self> {
        Some(text.to_owned())
    }

    fn to_text(&self) -> String {
        self.clone()
    }
}

impl ConfigValueType for Vec<String> {
    const KIND: &'static str = "list";
    const EXPECTED: &'static str = "a comma-separated list";

    fn from_text(text: &str) -> Option<Self> {
        Some(text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect())
    }

    fn to_text(&self) -> String {
        self.join(",")
    }
}

impl ConfigValueType for Duration {
    const KIND: &'static str = "duration";
    const EXPECTED: &'static str = "a duration such as 1h30m, 7d, 1.5h, 500ms or 0";

    fn from_text(text: &str) -> Option<Self> {
        parse_duration(text)
    }

    fn to_text(&self) -> String {
        format_duration(*self)
    }
}

impl ConfigValueType for ByteSize {
    const KIND: &'static str = "size";
    const EXPECTED: &'static str = "a size such as 64MiB, 1.5GiB, 100MB or a number of bytes";

    fn from_text(text: &str) -> Option<Self> {
        ByteSize::parse(text)
    }

    fn to_text(&self) -> String {
        self.to_string()
    }
}

impl ConfigValueType for Secret {
    const KIND: &'static str = "secret";
    const EXPECTED: &'static str = "text";
    const SECRET: bool = true;

    fn from_text(text: &str) -> Option<Self> {
        Some(Secret::new(text))
    }

    fn read_from(self, file: &str) -> Self {
        self.with_file(file.into())
    }

    fn to_text(&self) -> String {
        self.to_string()
    }
}
