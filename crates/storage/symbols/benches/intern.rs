//! Benchmarks interning a profile whose stacks are known, and one whose stacks are new.

use std::hint::black_box;

use criterion::{BatchSize, Criterion, criterion_group, criterion_main};
use flamelake_pprof::frame::ProfileFrame;
use flamelake_symbols::SymbolTable;
use flamelake_testkit::ProfileFrameBuilder;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// Builds a profile frame with this number of stacks, about 20 calls deep, from 600 functions.
fn frame(stacks: usize) -> ProfileFrame {
    let mut random = StdRng::seed_from_u64(1);
    let mut builder = ProfileFrameBuilder::cpu("bench").start_series(&[]);
    for _ in 0..stacks {
        let depth = random.random_range(5..35);
        let stack: Vec<String> = (0..depth)
            .map(|level| format!("package/path.Function{}", level * 17 + random.random_range(0..6_u32)))
            .collect();
        builder = builder.add_sample(&stack.join(";"), &[1]);
    }
    builder.build()
}

fn intern(criterion: &mut Criterion) {
    let frame = frame(2_000);
    let mut out = Vec::new();
    criterion.bench_function("intern/cold", |bencher| {
        bencher.iter_batched(
            SymbolTable::new,
            |mut table| table.intern_profile_symbols(black_box(&frame), &mut out),
            BatchSize::LargeInput,
        );
    });
    let mut table = SymbolTable::new();
    let mut out = Vec::new();
    table.intern_profile_symbols(&frame, &mut out);
    criterion.bench_function("intern/warm", |bencher| {
        bencher.iter(|| table.intern_profile_symbols(black_box(&frame), &mut out))
    });
    criterion.bench_function("intern/snapshot", |bencher| bencher.iter(|| black_box(table.snapshot())));
}

/// Checks that interning scales linearly, with `n` and `2n` new stacks.
fn growth(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("growth-intern");
    for (size, stacks) in [("n", 4_000), ("2n", 8_000)] {
        let frame = frame(stacks);
        let mut out = Vec::new();
        group.bench_function(size, |bencher| {
            bencher.iter_batched(
                SymbolTable::new,
                |mut table| {
                    table.intern_profile_symbols(black_box(&frame), &mut out);
                    table
                },
                BatchSize::LargeInput,
            );
        });
    }
    group.finish();
}

criterion_group!(benches, intern, growth);
criterion_main!(benches);
