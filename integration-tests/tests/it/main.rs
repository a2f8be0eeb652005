//! All system tests are in one binary, because linking only once saves minutes. Each folder tests one kind of promise, and each test starts
//! its own processes.

mod causes;
mod compatibility;
mod durability;
mod limits;
mod operations;
mod pushes;
mod queries;
mod scripts;
mod tenants;
