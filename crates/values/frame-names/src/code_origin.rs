//! The origins of code, which stack filters name and the crate `frame-kinds` finds out.

/// Where a function's code comes from. The variants are ordered from the runtime to the service's own code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CodeOrigin {
    /// The language's runtime or standard library, the operating system, a generated proxy, or a frame that is not a function.
    Runtime,
    /// A widely used library, or an installed package of a scripting language.
    Library,
    /// The service's own code: any function that is not recognised as runtime or library code.
    Own,
}
