//! Measures the querier's work on trees: merging partial trees, decoding them, and truncating a large one.

use std::hint::black_box;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use flamelake_call_tree::flamegraph::FlameGraph;
use flamelake_call_tree::tree::Tree;

/// Builds a tree of about `nodes` nodes, with names and depths like those of real services. The same seed gives the same tree.
fn sample(seed: u64, nodes: usize) -> Tree {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut next = move |below: u64| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state % below
    };
    let names: Vec<String> = (0..2000)
        .map(|id| format!("github.com/example/service/internal/package{}.(*Type).Method{id}", id % 97))
        .collect();
    let mut tree = Tree::new();
    while tree.len() < nodes {
        // A small fan-out makes trees from different seeds overlap near the root.
        let depth = 8 + next(40);
        let path: Vec<&str> = (0..depth).map(|level| &*names[((level * 37 + next(3)) % 2000) as usize]).collect();
        tree.add(path, 1 + next(1000) as i64);
    }
    tree
}

fn merge(criterion: &mut Criterion) {
    let parts: Vec<Tree> = (0..64).map(|seed| sample(seed, 8192)).collect();
    let encoded: Vec<Vec<u8>> = parts.iter().map(Tree::encode).collect();
    let mut group = criterion.benchmark_group("merge_64_trees_of_8192");
    group.throughput(Throughput::Elements(parts.iter().map(|part| part.len() as u64).sum()));
    group.bench_function("trees", |bencher| {
        bencher.iter(|| {
            let mut all = Tree::new();
            for part in &parts {
                all.merge(part);
            }
            black_box(all.len())
        });
    });
    group.bench_function("encoded", |bencher| {
        bencher.iter(|| {
            let mut all = Tree::new();
            for part in &encoded {
                all.merge_encoded(part).expect("written by encode");
            }
            black_box(all.len())
        });
    });
    group.finish();
}

/// Measures how merging scales from n to 2n partial trees, and from n to 2n nodes per tree.
fn growth(criterion: &mut Criterion) {
    let kernels = [("parts", [(16, 8192), (32, 8192)]), ("nodes", [(16, 8192), (16, 16384)])];
    for (kernel, sizes) in kernels {
        let mut group = criterion.benchmark_group(format!("growth-merge-tree-{kernel}"));
        for (name, (parts, nodes)) in ["n", "2n"].into_iter().zip(sizes) {
            let encoded: Vec<Vec<u8>> = (0..parts).map(|seed| sample(seed, nodes).encode()).collect();
            group.bench_function(name, |bencher| {
                bencher.iter(|| {
                    let mut all = Tree::new();
                    for part in &encoded {
                        all.merge_encoded(part).expect("written by encode");
                    }
                    black_box(FlameGraph::new(&all.truncated_view(Some(2048))).levels.len())
                });
            });
        }
        group.finish();
    }
}

fn draw(criterion: &mut Criterion) {
    let tree = sample(1, 1_000_000);
    let mut group = criterion.benchmark_group("draw_a_tree_of_1048576");
    group.throughput(Throughput::Elements(tree.len() as u64));
    for max_nodes in [Some(8192), None] {
        group.bench_function(format!("{max_nodes:?}"), |bencher| {
            bencher.iter(|| black_box(FlameGraph::new(&tree.truncated_view(max_nodes)).levels.len()));
        });
    }
    group.finish();
}

criterion_group! {
    name = benches;
    config = Criterion::default().sample_size(10);
    targets = merge, growth, draw
}
criterion_main!(benches);
