//! Parses a chunk's metadata: the classes that describe the layout of its events and constants.

use std::borrow::Cow;

use crate::FormatError;
use crate::jfr::reader::{Reader, Text, invalid_recording};

/// Maximum nesting depth of elements. Real files nest root, metadata, class, field and annotation.
const DEPTH_MAX: usize = 16;
/// Maximum length of a class or field name. Longer names are discarded: the parser needs none of
/// them, and a small file could exhaust memory by referring to one many times.
const NAME_BYTES_MAX: usize = 256;

/// The encoding of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Byte,
    Varint,
    Float,
    Double,
    Text,
    /// The field holds an id that refers to an entry of a constant pool. The number is the id of the class that the pool belongs to.
    Pooled(i64),
    /// An instance of the class with this id, whose fields are stored inline one after another.
    Inline(i64),
}

/// The unit of a duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimeUnit {
    /// Ticks of the clock that the chunk header describes.
    Ticks,
    /// A unit of this many nanoseconds.
    Nanoseconds(i64),
}

impl TimeUnit {
    /// Parses the value of a `Timespan` annotation.
    fn of(text: &str) -> Option<Self> {
        Some(match text {
            "TICKS" => Self::Ticks,
            "NANOSECONDS" => Self::Nanoseconds(1),
            "MICROSECONDS" => Self::Nanoseconds(1000),
            "MILLISECONDS" => Self::Nanoseconds(1_000_000),
            "SECONDS" => Self::Nanoseconds(1_000_000_000),
            _ => return None,
        })
    }
}

/// A field of a JFR class, as the chunk's metadata describes it.
#[derive(Clone, Debug)]
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) kind: Kind,
    pub(crate) is_array: bool,
    /// The unit, if the field is annotated as a duration.
    pub(crate) unit: Option<TimeUnit>,
}

/// The layout of one type of JFR event or constant.
#[derive(Clone, Debug, Default)]
pub(crate) struct Class {
    pub(crate) name: String,
    pub(crate) fields: Vec<Field>,
}

/// The classes of a chunk, by id.
#[derive(Clone, Debug, Default)]
pub(crate) struct Classes(pub(crate) Map<Class>);

/// A map keyed by JFR ids.
pub(crate) type Map<T> = hashbrown::HashMap<i64, T, foldhash::fast::RandomState>;

/// A field whose class is not resolved yet, because it may be defined later.
struct UnresolvedField {
    name: String,
    class: i64,
    is_pooled: bool,
    is_array: bool,
    /// The class id of the field's annotation, and the time unit that the annotation states. The class id is needed to tell a duration from
    /// a timestamp, because both kinds of annotation have a unit.
    unit: Option<(i64, TimeUnit)>,
}

/// The metadata element that encloses the element being parsed.
#[derive(Clone, Copy)]
enum Parent {
    Other,
    Class(i64),
    /// The enclosing element is a field. The number is the id of its class, in which it is the field that was added last.
    Field(i64),
}

#[derive(Default)]
struct Builder {
    classes: Map<(String, Vec<UnresolvedField>)>,
}

impl Classes {
    /// Reads a metadata event whose size and type have already been read.
    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        // Skip the event's start time, duration and metadata id.
        for _ in 0..3 {
            reader.varint()?;
        }
        let count = reader.count()?;
        let mut texts = Vec::with_capacity(count.min(1024));
        for _ in 0..count {
            match reader.text()? {
                Text::Inline(text) => texts.push(text),
                Text::Pooled(_) => {
                    return invalid_recording("a metadata string refers to a constant pool, which is not allowed");
                }
            }
        }
        let mut builder = Builder::default();
        builder.element(reader, &texts, Parent::Other, 0)?;
        Ok(builder.finish())
    }
}

impl Builder {
    fn element(
        &mut self,
        reader: &mut Reader<'_>,
        texts: &[Cow<'_, str>],
        parent: Parent,
        depth: usize,
    ) -> Result<(), FormatError> {
        if depth > DEPTH_MAX {
            return invalid_recording("its metadata is nested too deeply");
        }
        reader.begin();
        reader.step()?;
        let name = text(reader, texts)?;
        let attributes = reader.count()?;
        let mut id = None;
        let mut own_name = "";
        let mut of_class = None;
        let mut pooled = false;
        let mut array = false;
        let mut own = "";
        for _ in 0..attributes {
            let key = text(reader, texts)?;
            let value = text(reader, texts)?;
            match key {
                "id" => id = value.parse().ok(),
                "name" => own_name = value,
                "class" => of_class = value.parse().ok(),
                "constantPool" => pooled = value == "true",
                "dimension" => array = value != "0",
                "value" => own = value,
                _ => {}
            }
        }
        let own_name = if own_name.len() > NAME_BYTES_MAX { "" } else { own_name };
        let inner = match (name, parent) {
            ("class", _) => id.map_or(Parent::Other, |id| {
                self.classes.insert(id, (canonical_name(own_name), Vec::new()));
                Parent::Class(id)
            }),
            ("field", Parent::Class(class)) => of_class.map_or(Parent::Other, |of_class| {
                let raw = UnresolvedField {
                    name: own_name.to_owned(),
                    class: of_class,
                    is_pooled: pooled,
                    is_array: array,
                    unit: None,
                };
                if let Some((_, fields)) = self.classes.get_mut(&class) {
                    fields.push(raw);
                }
                Parent::Field(class)
            }),
            ("annotation", Parent::Field(class)) => {
                let field = self.classes.get_mut(&class).and_then(|(_, fields)| fields.last_mut());
                if let (Some(of_class), Some(unit), Some(field)) = (of_class, TimeUnit::of(own), field) {
                    field.unit = Some((of_class, unit));
                }
                Parent::Other
            }
            _ => Parent::Other,
        };
        for _ in 0..reader.count()? {
            self.element(reader, texts, inner, depth + 1)?;
        }
        Ok(())
    }

    fn finish(self) -> Classes {
        let kinds: Map<Kind> = self.classes.iter().map(|(id, (name, _))| (*id, kind(*id, name))).collect();
        let timespan = self.classes.iter().find(|(_, (name, _))| name == "jdk.jfr.Timespan").map(|(id, _)| *id);
        let class = |(id, (name, fields)): (i64, (String, Vec<UnresolvedField>))| {
            let field = |raw: UnresolvedField| {
                let own = kinds.get(&raw.class).copied().unwrap_or(Kind::Inline(raw.class));
                let kind = if raw.is_pooled { Kind::Pooled(raw.class) } else { own };
                let unit = raw.unit.filter(|(class, _)| Some(*class) == timespan).map(|(_, unit)| unit);
                Field { name: raw.name, kind, is_array: raw.is_array, unit }
            };
            (id, Class { name, fields: fields.into_iter().map(field).collect() })
        };
        Classes(self.classes.into_iter().map(class).collect())
    }
}

/// Maps the class names of Oracle's JDK 9 and 10 to those of later releases.
fn canonical_name(name: &str) -> String {
    for (before, since) in [("com.oracle.jdk.", "jdk."), ("com.oracle.jfr.types.", "jdk.types.")] {
        if let Some(rest) = name.strip_prefix(before) {
            return format!("{since}{rest}");
        }
    }
    name.to_owned()
}

fn kind(id: i64, name: &str) -> Kind {
    match name {
        "boolean" | "byte" => Kind::Byte,
        "char" | "short" | "int" | "long" => Kind::Varint,
        "float" => Kind::Float,
        "double" => Kind::Double,
        "java.lang.String" => Kind::Text,
        _ => Kind::Inline(id),
    }
}

fn text<'a>(reader: &mut Reader<'_>, texts: &'a [Cow<'_, str>]) -> Result<&'a str, FormatError> {
    let at = usize::try_from(reader.varint()?).unwrap_or(usize::MAX);
    match texts.get(at) {
        Some(text) => Ok(text),
        None => invalid_recording("its metadata refers to a string that does not exist"),
    }
}
