//! Test scripts in the style of Prometheus' own: samples, expressions and expected results. If promtool is installed, it also checks every
//! case that is not marked `ours`.

mod memory;
mod script;
mod promtool;
mod laws;
mod upstream;

use self::script::check;

#[test]
fn selectors() {
    check(include_str!("tests/selectors.txt"));
}

#[test]
fn operators() {
    check(include_str!("tests/operators.txt"));
}

#[test]
fn aggregations() {
    check(include_str!("tests/aggregations.txt"));
}

#[test]
fn functions() {
    check(include_str!("tests/functions.txt"));
}

#[test]
fn over_time() {
    check(include_str!("tests/over_time.txt"));
}

#[test]
fn trends() {
    check(include_str!("tests/trends.txt"));
}
