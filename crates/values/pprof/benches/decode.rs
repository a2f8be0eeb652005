//! Measures the cost of turning one gzipped profile into frames with a warm decoder.

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use flamelake_model::ProfileId;
use flamelake_pprof::frame::ProfileFrame;
use flamelake_pprof::{ProfileDecoder, ProfileLimits};
use flamelake_testkit::profile::{gunzip, gzip};
use flamelake_testkit::{ProfileBuilder, read_shared_test_data_or_skip};
use std::hint::black_box;

fn random() -> impl FnMut() -> usize {
    let mut seed = 7u64;
    move || {
        seed = seed.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        (seed >> 33) as usize
    }
}

/// A gzipped profile with pseudo-random stacks over a synthetic call tree.
fn synthetic(builder: ProfileBuilder, stacks: usize, depth: usize, columns: usize) -> Vec<u8> {
    let functions = 2000;
    let mut next = random();
    let profile = (0..stacks).fold(builder, |profile, _| {
        let branch = next() % 50;
        let frames: Vec<String> = (0..depth)
            .map(|level| {
                let spread = if level * 2 < depth { branch } else { next() % functions };
                format!("github.com/org/project/pkg{level}.(*Type{spread}).Method")
            })
            .collect();
        let values: Vec<i64> = (0..columns)
            .map(|column| if next().is_multiple_of(column + 1) { 1 + (next() % 100_000) as i64 } else { 0 })
            .collect();
        profile.add_sample(&frames.join(";"), &values)
    });
    gzip(&profile.encode_uncompressed(), 6)
}

/// Copies of the profile with shuffled samples. With a single input, the branch predictor would learn it and the benchmark would look too
/// fast.
fn shuffled(plain: &[u8]) -> Vec<Vec<u8>> {
    const ORDERS: u64 = 16;
    let mut samples = Vec::new();
    let mut others = Vec::new();
    let mut rest = plain;
    while !rest.is_empty() {
        let (field, len) = field(rest);
        if field == 2 { &mut samples } else { &mut others }.push(&rest[..len]);
        rest = &rest[len..];
    }
    let mut next = random();
    let order = |_| {
        for at in (1..samples.len()).rev() {
            samples.swap(at, next() % (at + 1));
        }
        gzip(&[samples.concat(), others.concat()].concat(), 6)
    };
    (0..ORDERS).map(order).collect()
}

/// Field number and encoded length of the first field in a message.
fn field(message: &[u8]) -> (u8, usize) {
    let varint = |at: usize| {
        let len = message[at..].iter().take_while(|byte| **byte >= 0x80).count() + 1;
        let bytes = message[at..at + len].iter().rev();
        (bytes.fold(0, |value, byte| value << 7 | usize::from(byte & 0x7f)), at + len)
    };
    let (tag, start) = varint(0);
    let (value, end) = varint(start);
    ((tag >> 3) as u8, if tag & 7 == 2 { end + value } else { end })
}

fn inputs() -> Vec<(String, Vec<u8>)> {
    let mut inputs = vec![
        ("synthetic-cpu".to_owned(), synthetic(ProfileBuilder::cpu(), 650, 25, 1)),
        ("synthetic-heap".to_owned(), synthetic(ProfileBuilder::heap(), 5600, 22, 4)),
    ];
    for name in [
        "go-cpu-small",
        "go-cpu-labels",
        "go-heap-small",
        "go-heap-medium",
        "go-heap-large",
        "go-heap-truncated",
        "java-cpu",
    ] {
        let file = read_shared_test_data_or_skip("decode bench", &format!("corpus/pprof/{name}.pb.gz"));
        inputs.extend(file.map(|bytes| (name.to_owned(), bytes)));
    }
    inputs
}

fn decode(c: &mut Criterion) {
    let limits = ProfileLimits {
        max_profile_size_bytes: 64 << 20,
        max_samples: 0,
        reject_older_than: std::time::Duration::ZERO,
        reject_newer_than: std::time::Duration::ZERO,
        now_ns: 1_700_000_000_000_000_000,
        ..ProfileLimits::default()
    };
    let series = [("__name__".to_owned(), "n".to_owned()), ("service_name".to_owned(), "s".to_owned())];
    for (name, bytes) in inputs() {
        let plain = gunzip(&bytes);
        let mut decoder = ProfileDecoder::new();
        let mut out = Vec::new();
        let packed = shuffled(&plain);
        let plains: Vec<Vec<u8>> = packed.iter().map(|bytes| gunzip(bytes)).collect();
        let mut frames =
            |bytes: &[u8]| decoder.decode_to_profile_frames(bytes, &series, &limits, ProfileId([0; 16])).unwrap();
        let decoded: Vec<_> = packed.iter().flat_map(|bytes| frames(bytes)).collect();
        let encoded: Vec<Vec<u8>> = decoded
            .iter()
            .map(|frame| {
                out.clear();
                frame.encode(&mut out);
                out.clone()
            })
            .collect();
        let mut turn = (0..).map(|at| at % packed.len());
        let mut next = || turn.next().unwrap_or_default();
        let mut group = c.benchmark_group(&name);
        group.throughput(Throughput::Bytes(plain.len() as u64));
        group.bench_function("frames", |b| b.iter(|| frames(&packed[next()])));
        group.bench_function("inflate+scan", |b| b.iter(|| decoder.decode(&packed[next()], 0).unwrap()));
        group.bench_function("scan", |b| b.iter(|| decoder.decode(&plains[next()], 0).unwrap()));
        group.bench_function("frame encode", |b| {
            b.iter(|| {
                out.clear();
                decoded[next()].encode(&mut out);
                out.len()
            })
        });
        group.bench_function("frame decode", |b| b.iter(|| ProfileFrame::decode(&encoded[next()]).unwrap()));
        group.finish();
    }
}

/// Measures how decoding scales from n to 2n samples. One case is a Go heap profile with stacks truncated at 32 frames, which triggers the
/// repair.
fn growth(c: &mut Criterion) {
    let limits = ProfileLimits {
        max_profile_size_bytes: 64 << 20,
        max_samples: 0,
        reject_older_than: std::time::Duration::ZERO,
        now_ns: 1_700_000_000_000_000_000,
        ..ProfileLimits::default()
    };
    for (kernel, spy, depth) in [("push", "rbspy", 25), ("push-go-cut", "gospy", 32)] {
        let series = [("__name__", "n"), ("service_name", "s"), ("pyroscope_spy", spy)];
        let series = series.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let mut group = c.benchmark_group(format!("growth-decode-{kernel}"));
        for (size, stacks) in [("n", 2_000), ("2n", 4_000)] {
            let bytes = synthetic(ProfileBuilder::heap(), stacks, depth, 4);
            let mut decoder = ProfileDecoder::new();
            group.throughput(Throughput::Elements(stacks as u64));
            group.bench_function(size, |b| {
                b.iter(|| {
                    decoder.decode_to_profile_frames(black_box(&bytes), &series, &limits, ProfileId([0; 16])).unwrap()
                })
            });
        }
        group.finish();
    }
}

/// Measures how merging partial pprof results scales from n to 2n stacks.
fn growth_merge(c: &mut Criterion) {
    let mut group = c.benchmark_group("growth-merge-pprof");
    for (size, stacks) in [("n", 2_000), ("2n", 4_000)] {
        let plain = gunzip(&synthetic(ProfileBuilder::cpu(), stacks, 25, 1));
        group.throughput(Throughput::Elements(stacks as u64));
        group.bench_function(size, |b| {
            b.iter(|| {
                let mut builder = flamelake_pprof::PprofBuilder::new();
                for _ in 0..4 {
                    builder.merge_encoded(black_box(&plain)).unwrap();
                }
                builder.encode(None)
            })
        });
    }
    group.finish();
}

criterion_group!(benches, decode, growth, growth_merge);
criterion_main!(benches);
