//! Profile types as people name them on the command line: one meaning of names for every way to ask.

pub(super) use flamelake_analysis::type_name::*;
