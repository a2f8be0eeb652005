//! Recognises work that a language runtime does, such as garbage collection, so that reports can use the familiar term
//! instead of internal function names.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::waste::rules::{COLLECTORS, matches};

/// The name of the stack frame that V8 records for garbage collection. In a comparison, the garbage collector functions of other runtimes
/// are also combined under this name.
pub(crate) const COLLECTOR: &str = "(garbage collector)";
/// Names of garbage collector functions that are recognised in addition to those in `COLLECTORS`. That list is shared with the rules that
/// detect wasted CPU time.
const OTHER_COLLECTORS: &[&str] =
    &[COLLECTOR, "VM_GenCollectForAllocation::doit", "VM_ParallelGCFailedAllocation::doit", "gc_collect_main"];
const COMPILERS: &[&str] =
    &["CompileBroker::compiler_thread_loop", "C2Compiler::compile_method", "v8::internal::Compiler::CompileOptimized"];
const LOCKS: &[&str] = &[
    "sync.(*Mutex).lockSlow",
    "sync.(*Mutex).unlockSlow",
    "internal/sync.(*Mutex).lockSlow",
    "internal/sync.(*Mutex).unlockSlow",
    "ObjectMonitor::enter",
    "java/util/concurrent/locks/AbstractQueuedSynchronizer.acquire",
    "Mutex::lock_contended",
    "__lll_lock_wait",
    "take_gil",
];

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
    pub(crate) fn from_function_name(function: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|work| match work {
            Self::GarbageCollection => matches(function, COLLECTORS) || matches(function, OTHER_COLLECTORS),
            Self::Compilation => matches(function, COMPILERS),
            Self::Locks => matches(function, LOCKS),
        })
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
        format!("({})$", COLLECTORS.iter().chain(OTHER_COLLECTORS).map(escape).collect::<Vec<_>>().join("|"))
    }
}
