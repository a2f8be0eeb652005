//! The tests of both kinds of log through their public API. They share one test binary, because each binary must be linked.

mod file_log;
mod object_log;
