//! Every resource has a limit, and a refusal harms no other client (promise P5 of `ARCHITECTURE.md`).

mod bad_input;
mod connections;
mod many_agents;
mod small_memory;
mod wide_queries;
