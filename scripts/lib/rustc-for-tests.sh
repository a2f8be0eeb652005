#!/usr/bin/env bash
# Cargo's RUSTC_WRAPPER for the tests of the local build. It compiles test programs without optimisation.
#
# A profile of Cargo sets one level for a library and its tests. But most tests of an optimised library run for less time than optimising them
# would take. The exceptions are the unit tests of the crates below, which simulate or fuzz.
# It needs bash, because dash drops variables such as CARGO_BIN_EXE_flamelake-loadgen.
case " $* " in
  *" --crate-name flamelake_comparison "* | *" --crate-name flamelake_block "* | *" --crate-name flamelake_model "*) ;;
  *" --crate-name flamelake_call_tree "* | *" --crate-name flamelake_query_model "*) ;;
  *" --test "*) set -- "$@" -C opt-level=0 ;;
esac
# The caller's own wrapper, such as sccache, still applies.
exec ${OUTER_RUSTC_WRAPPER:+"$OUTER_RUSTC_WRAPPER"} "$@"
