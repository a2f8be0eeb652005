//! How profilers write the names of stack frames and the paths of source files.
//!
//! This crate reads only the form of a name. The crate `frame-kinds` knows the runtimes and libraries that names belong to.

pub mod frame_name;
pub mod java_name;
pub mod unnamed_frame;
pub mod position;
pub mod source_file;
pub mod code_origin;
pub mod roles;
