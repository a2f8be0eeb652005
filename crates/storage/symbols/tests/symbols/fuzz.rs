//! A damaged frame that still decodes may hold nonsense. Interning it must not panic, and must preserve its content.

use flamelake_pprof::frame::{Mapping, ProfileFrame};
use flamelake_symbols::{SymbolSource, SymbolTable};
use flamelake_testkit::{ProfileFrameBuilder, fuzz};

fn encoded(frame: &ProfileFrame) -> Vec<u8> {
    let mut bytes = Vec::new();
    frame.encode(&mut bytes);
    bytes
}

fn corpus() -> Vec<Vec<u8>> {
    let mut native = ProfileFrameBuilder::cpu("native").folded_stacks("main;a;b 1\nmain;a 2\nmain;c 3").build();
    let file = native.strings.push("/bin/app");
    native.mappings.push(Mapping { memory_start: 0x1000, filename: file, ..Mapping::default() });
    for (at, location) in native.locations.iter_mut().enumerate() {
        location.mapping = (at % 2) as u32;
        location.address = at as u64 * 16;
    }
    let two = ProfileFrameBuilder::new("shop", "memory")
        .sample_types(&[("a", "b"), ("c", "d")])
        .start_series(&[("pod", "x")]);
    let frames = [native, two.folded_stacks("m;m;m 1 2\nm 0 1").build(), ProfileFrameBuilder::cpu("none").build()];
    frames.iter().map(encoded).collect()
}

/// Returns a stack's function names from the leaf up, according to the frame. `names_of_tree` does the same from the function tree.
fn names_of_frame(frame: &ProfileFrame, stack: u32) -> Vec<&str> {
    let lines =
        frame.locations_of_stack(stack).iter().flat_map(|at| frame.location_lines(&frame.locations[*at as usize]));
    lines.map(|line| frame.strings.get(frame.functions[line.function as usize].name)).collect()
}

fn names_of_tree(source: &dyn SymbolSource, stack: u32) -> Vec<&str> {
    let mut names = Vec::new();
    let mut node = source.function_node(stack);
    while node != 0 {
        names.push(source.name(source.function_node_name(node)));
        assert!(source.function_node_parent(node) < node);
        node = source.function_node_parent(node);
    }
    names
}

#[test]
fn fuzz_intern() {
    let mut shared = SymbolTable::new();
    fuzz::fuzz_with_mutations("intern", &corpus(), |bytes| {
        let Ok(frame) = ProfileFrame::decode(bytes) else { return };
        let mut stacks = Vec::new();
        // Reset the table, so that a long run does not exhaust memory.
        if shared.memory_bytes() > 16 << 20 {
            shared = SymbolTable::new();
        }
        shared.intern_profile_symbols(&frame, &mut stacks);
        assert_eq!(stacks.len(), frame.stack_ends.len());
        let source = shared.snapshot();
        for (number, stack) in (0..).zip(&stacks) {
            assert!(*stack < source.stack_count());
            assert_eq!(names_of_tree(&source, *stack), names_of_frame(&frame, number));
            let mut at = *stack;
            while at != 0 {
                let location = source.location(source.stack_location(at));
                source.mapping(location.mapping);
                assert!(location.lines.iter().all(|line| source.function(line.function).name.len() <= bytes.len()));
                at = source.stack_parent(at);
            }
        }
    });
}
