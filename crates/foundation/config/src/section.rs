//! Configuration sections: structs whose fields are keys, declared once with the `section!` macro.

use crate::{ConfigError, ConfigKeySpec, ConfiguredValues};

/// A group of configuration keys. The `section!` macro implements it.
pub trait ConfigSection: Sized {
    /// The name of an optional YAML block in which the section's keys can also be set, using the names of their struct fields. For example,
    /// the block `limits` makes `limits.retention_period` an alias of `retention-period`.
    const BLOCK: Option<&'static str> = None;

    /// The keys in the order of their declaration.
    fn keys() -> Vec<ConfigKeySpec>;

    /// Loads the keys that `values` sets, and keeps the others from `base`.
    fn load_over(base: Self, values: &mut ConfiguredValues) -> Result<Self, ConfigError>;

    /// Loads the keys that `values` sets, and uses defaults for the others.
    fn load(values: &mut ConfiguredValues) -> Result<Self, ConfigError>;

    /// The value of each key as text, in the order of [`ConfigSection::keys`]. Secrets are masked.
    fn texts(&self) -> Vec<String>;

    /// Takes the value of the struct field `field` from `other`. Fields of nested sections are ignored.
    fn copy_field(&mut self, other: &Self, field: &str);
}

/// Joins the lines of a doc comment into one string.
#[doc(hidden)]
pub fn join_doc_comment_lines(lines: &[&str]) -> String {
    lines.iter().map(|line| line.trim()).filter(|line| !line.is_empty()).collect::<Vec<_>>().join(" ")
}

/// Returns the alternative names of a configuration key. These are `declared_aliases` and, if the key's section has a YAML block,
/// `<block>.<field>`, such as `limits.retention-period`.
#[doc(hidden)]
pub fn list_config_key_aliases(
    yaml_section_name: Option<&str>,
    field_name: &str,
    declared_aliases: &[&str],
) -> Vec<String> {
    let in_block =
        yaml_section_name.map(|yaml_section_name| crate::normalise_key(&format!("{yaml_section_name}.{field_name}")));
    declared_aliases.iter().map(|alias| (*alias).to_owned()).chain(in_block).collect()
}

/// Declares a section: its struct, with `Default`, `Clone`, `Debug` and [`ConfigSection`].
///
/// ```ignore
/// flamelake_config::section! {
///     /// Oven: bakes.
///     pub struct OvenConfig {
///         /// How long to bake. 0 = until the oven is stopped.
///         "oven.bake-time" => pub bake_time: std::time::Duration = std::time::Duration::from_secs(90),
///     }
/// }
/// assert_eq!(<OvenConfig as flamelake_config::ConfigSection>::keys()[0].default, "1m30s");
/// ```
///
/// - Every key ends with a comma.
/// - `"key" | "other-name" =>` gives a key an alias.
/// - `struct Name in "block"` gives every key the alias `block.field_name`.
/// - `nested { pub part: PartConfig }` after the keys embeds other sections.
#[macro_export]
macro_rules! section {
    (
        $(#[doc = $about:expr])*
        pub struct $name:ident $(in $block:literal)? {
            $(
                $(#[doc = $doc:expr])*
                $key:literal $(| $alias:literal)* => pub $field:ident : $type:ty = $default:expr,
            )*
            $(nested {
                $( $(#[doc = $nested_doc:expr])* pub $nested:ident : $nested_type:ty ),* $(,)?
            })?
        }
    ) => {
        $(#[doc = $about])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name {
            $( $(#[doc = $doc])* pub $field: $type, )*
            $($( $(#[doc = $nested_doc])* pub $nested: $nested_type, )*)?
        }

        impl ::core::default::Default for $name {
            fn default() -> Self {
                Self {
                    $( $field: $default, )*
                    $($( $nested: ::core::default::Default::default(), )*)?
                }
            }
        }

        impl $crate::ConfigSection for $name {
            $( const BLOCK: ::core::option::Option<&'static str> = ::core::option::Option::Some($block); )?

            fn keys() -> ::std::vec::Vec<$crate::ConfigKeySpec> {
                #[allow(unused_variables, reason = "a section may consist of other sections only")]
                let about = $crate::__private::join_doc_comment_lines(&[$($about),*]);
                #[allow(unused_variables, reason = "a section may consist of other sections only")]
                let base = Self::default();
                #[allow(unused_mut, reason = "pushes only what is nested")]
                let mut keys: ::std::vec::Vec<$crate::ConfigKeySpec> = ::std::vec![
                    $( $crate::ConfigKeySpec {
                        key: $key,
                        aliases: $crate::__private::list_config_key_aliases(
                            <Self as $crate::ConfigSection>::BLOCK, ::core::stringify!($field), &[$($alias),*]),
                        field: ::core::stringify!($field),
                        kind: <$type as $crate::ConfigValueType>::KIND,
                        default: $crate::ConfigValueType::to_text(&base.$field),
                        doc: $crate::__private::join_doc_comment_lines(&[$($doc),*]),
                        section: about.clone(),
                        secret: <$type as $crate::ConfigValueType>::SECRET,
                        structured: <$type as $crate::ConfigValueType>::STRUCTURED,
                    }, )*
                ];
                $($( keys.extend(<$nested_type as $crate::ConfigSection>::keys()); )*)?
                keys
            }

            fn load_over(
                base: Self,
                #[allow(unused_variables, reason = "as above")] values: &mut $crate::ConfiguredValues,
            ) -> ::core::result::Result<Self, $crate::ConfigError> {
                // Destructure without `..`, so that no field can be skipped.
                let Self { $( $field, )* $($( $nested, )*)? } = base;
                ::core::result::Result::Ok(Self {
                    $( $field: values.get($key, $field)?, )*
                    $($( $nested: <$nested_type as $crate::ConfigSection>::load_over($nested, values)?, )*)?
                })
            }

            fn load(values: &mut $crate::ConfiguredValues) -> ::core::result::Result<Self, $crate::ConfigError> {
                Self::load_over(<Self as ::core::default::Default>::default(), values)
            }

            fn texts(&self) -> ::std::vec::Vec<::std::string::String> {
                #[allow(unused_mut, reason = "pushes only what is nested")]
                let mut texts: ::std::vec::Vec<::std::string::String> =
                    ::std::vec![$( $crate::ConfigValueType::to_text(&self.$field), )*];
                $($( texts.extend($crate::ConfigSection::texts(&self.$nested)); )*)?
                texts
            }

            #[allow(unused_variables, reason = "a section may consist of other sections only")]
            fn copy_field(&mut self, other: &Self, field: &str) {
                $( if field == ::core::stringify!($field) { ::core::clone::Clone::clone_from(&mut self.$field, &other.$field); } )*
            }
        }
    };
}
