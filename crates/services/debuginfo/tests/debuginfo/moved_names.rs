//! Tests debug information whose names are in a separate file. Many distributions produce it with `dwz -m`.

use std::path::Path;
use std::process::Command;

use arrow_array::cast::AsArray as _;
use arrow_array::types::{Int32Type, UInt16Type};
use arrow_array::{ArrayAccessor as _, StringArray};
use bytes::Bytes;
use flamelake_debuginfo::{convert_elf_to_symbol_table, read_elf_build_id};
use flamelake_testkit::tools;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;

const SOURCE: &str = "static inline __attribute__((always_inline)) long inner(long x) { return x * 31 ^ x >> 3; }\n\
                      __attribute__((noinline)) long outer(long x) { long s = 0; for (long i = 0; i < x; i++) s += inner(i); return s; }\n\
                      void _start(void) { for (;;) outer(7); }\n";

fn gcc(folder: &Path, arguments: &[&str]) {
    let status = Command::new("gcc").args(arguments).current_dir(folder).status().unwrap();
    assert!(status.success(), "gcc {arguments:?}");
}

/// Makes inlined calls refer to an entry in the separate file (`DW_FORM_GNU_ref_alt`) instead of one in this file (`DW_FORM_ref4`). Both
/// forms are four bytes long, so only the abbreviation changes.
fn with_names_elsewhere(assembly: &str) -> String {
    let mut out = String::new();
    let mut is_inlined = false;
    let mut is_origin = false;
    let mut moved = 0;
    for line in assembly.lines() {
        if line.contains("(TAG: DW_TAG_") {
            is_inlined = line.contains("DW_TAG_inlined_subroutine");
        }
        if is_inlined && is_origin && line.contains("DW_FORM_ref4") {
            out.push_str("\t.uleb128 0x1f20\n");
            moved += 1;
        } else {
            out.push_str(line);
            out.push('\n');
        }
        is_origin = line.contains("(DW_AT_abstract_origin)");
    }
    assert!(moved > 0, "the compiler writes other abbreviations:\n{assembly}");
    out
}

/// The distinct pairs of depth and function name in the converted table.
fn frames(file: &[u8]) -> Vec<(u16, String)> {
    let table = convert_elf_to_symbol_table(file, &read_elf_build_id(file).unwrap().unwrap(), 16 << 20).unwrap().table;
    let mut frames = Vec::new();
    for batch in ParquetRecordBatchReaderBuilder::try_new(Bytes::from(table)).unwrap().build().unwrap() {
        let batch = batch.unwrap();
        let depths = batch.column_by_name("depth").unwrap().as_primitive::<UInt16Type>();
        let names = batch.column_by_name("function").unwrap().as_dictionary::<Int32Type>();
        let names = names.downcast_dict::<StringArray>().unwrap();
        frames.extend((0..batch.num_rows()).map(|row| (depths.value(row), names.value(row).to_owned())));
    }
    frames.sort();
    frames.dedup();
    frames
}

#[test]
fn an_inlined_function_without_a_name_does_not_get_that_of_its_caller() {
    let who = "an_inlined_function_without_a_name_does_not_get_that_of_its_caller";
    if tools::find_program_or_skip_test(who, "gcc", &["--version"]).is_none() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    std::fs::write(folder.join("small.c"), SOURCE).unwrap();
    gcc(folder, &["-g", "-O2", "-S", "-dA", "-o", "plain.s", "small.c"]);
    let plain = std::fs::read_to_string(folder.join("plain.s")).unwrap();
    std::fs::write(folder.join("moved.s"), with_names_elsewhere(&plain)).unwrap();
    let build = |name: &str| {
        let source = format!("{name}.s");
        gcc(folder, &["-nostdlib", "-static", "-Wl,--build-id", "-o", name, &source]);
        frames(&std::fs::read(folder.join(name)).unwrap())
    };
    let of =
        |frames: &[(u16, &str)]| frames.iter().map(|(depth, name)| (*depth, (*name).to_owned())).collect::<Vec<_>>();
    assert_eq!(build("plain"), of(&[(0, "_start"), (0, "inner"), (0, "outer"), (1, "outer")]));
    assert_eq!(build("moved"), of(&[(0, "_start"), (0, "outer")]));
}
