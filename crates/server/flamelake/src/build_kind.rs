//! Tells users how much of this program is optimised, because the builds differ in speed (docs/install.md).

/// `optimised` for `make server` and everything that is released, `local` for `make run` and the tests, `unoptimised` for `make dev`.
pub(crate) const BUILD_KIND: &str = env!("FLAMELAKE_BUILD_KIND");

/// Returns a line for the greeting that says what a slower build is good for. It is empty for the optimised build.
pub(crate) fn describe_slower_build() -> String {
    if BUILD_KIND == "optimised" {
        return String::new();
    }
    format!("  build:  {BUILD_KIND}; for production and benchmarks, `make server` builds a faster program\n")
}
