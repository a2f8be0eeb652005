//! What the command that uploads debug files and the server that reads them agree on: split DWARF files, and the ids of source maps.

pub mod dwz;
pub mod source_map;
