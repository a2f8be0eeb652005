//! Recognises work that a language runtime does, such as garbage collection, so that reports can use the familiar term
//! instead of internal function names.

use flamelake_frame_kinds::frame_kind::FrameKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The name of the stack frame that V8 records for garbage collection. In a comparison, the garbage collector functions of other runtimes
/// are also combined under this name.
pub const COLLECTOR: &str = "(garbage collector)";

/// A kind of work that a runtime does for a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "RuntimeWork")]
pub enum LanguageRuntimeActivity {
    /// Finding and freeing unused memory.
    GarbageCollection,
    /// Compiling the program while it runs.
    Compilation,
    /// Contending for locks.
    Locks,
}

impl LanguageRuntimeActivity {
    pub(crate) const ALL: [Self; 3] = [Self::GarbageCollection, Self::Compilation, Self::Locks];

    /// Returns the kind of runtime work that a function and its callees perform, if any.
    pub fn from_function_name(function: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|work| work.frame_kind().includes(function))
    }

    fn frame_kind(self) -> FrameKind {
        match self {
            Self::GarbageCollection => FrameKind::Collector,
            Self::Compilation => FrameKind::Compiler,
            Self::Locks => FrameKind::Lock,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::GarbageCollection => "garbage collection",
            Self::Compilation => "compiling at run time",
            Self::Locks => "contention for locks",
        }
    }

    /// A regular expression for the functions that collect garbage.
    pub fn gc_function_name_regex() -> String {
        let escape = |name: &&str| name.replace('.', "[.]").replace('(', "[(]").replace(')', "[)]");
        format!("({})$", FrameKind::Collector.functions().iter().map(escape).collect::<Vec<_>>().join("|"))
    }
}
