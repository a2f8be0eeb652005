//! Generates messages, clients, JSON codecs and the method table from `proto/`. It requires `protoc`, as the etcd client does.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use prost_types::{FileDescriptorSet, method_options::IdempotencyLevel};

/// The protobuf messages that are not generated, because files in `src/generated` implement them manually.
const SELECTOR: &str = ".types.v1.StackTraceSelector";
const TRIE_VALUES: &str = ".flamelake.query.v1.TrieValues";

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The packages whose messages also get a JSON encoding.
const PACKAGES: &[&str] = &[
    ".adhocprofiles.v1",
    ".capabilities.v1",
    ".debuginfo.v1alpha1",
    ".google.api",
    ".google.v1",
    ".push.v1",
    ".querier.v1",
    ".settings.v1",
    ".status.v1",
    ".types.v1",
    ".vcs.v1",
    ".version.v1",
];

/// The messages with strings that agents push or profilers write, each with its package.
const PUSHED_MESSAGES: [(&str, &str); 4] =
    [("types.v1", "LabelPair"), ("types.v1", "ProfileAnnotation"), ("push.v1", "RawSample"), ("google.v1", "Profile")];

fn main() -> Result<()> {
    // Read `CARGO_MANIFEST_DIR` at run time and not with `env!`. Several checkouts may share one target folder, and so one compiled copy of
    // this script.
    let root = Path::new(&std::env::var("CARGO_MANIFEST_DIR")?).join("../../../proto");
    println!("cargo:rerun-if-changed={}", root.display());
    let out = PathBuf::from(std::env::var("OUT_DIR")?);

    let (internal, public): (Vec<_>, Vec<_>) =
        proto_files(&root)?.into_iter().partition(|file| file.starts_with(root.join("flamelake")));
    let public = compile(&root, &public, &out.join("descriptors.bin"))?;
    let internal = compile(&root, &internal, &out.join("internal_descriptors.bin"))?;
    std::fs::write(out.join("methods.rs"), method_table(&public)?)?;
    json(&std::fs::read(out.join("descriptors.bin"))?, &out)?;
    messages(public)?;
    repair_pushed_text(&out)?;
    internal_services(internal)
}

/// Parses the `.proto` files with `protoc` and returns their descriptors. It also writes the descriptors to the file `descriptors`.
fn compile(root: &Path, files: &[PathBuf], descriptors: &Path) -> Result<FileDescriptorSet> {
    Ok(tonic_prost_build::Config::new().file_descriptor_set_path(descriptors).load_fds(files, &[root])?)
}

/// Generates the tonic clients and servers of the gRPC services that Flamelake processes use to call each other. Their messages get no JSON
/// encoding.
fn internal_services(descriptors: FileDescriptorSet) -> Result<()> {
    let mut config = tonic_prost_build::Config::new();
    config.bytes(["."]);
    tonic_prost_build::configure()
        .extern_path(TRIE_VALUES, "crate::flamelake::query::v1::TrieValues")
        .emit_rerun_if_changed(false)
        .compile_fds_with_config(descriptors, config)?;
    Ok(())
}

fn messages(descriptors: FileDescriptorSet) -> Result<()> {
    // `bytes` fields become slices of the request body, so decoding never copies a pushed profile.
    let mut config = tonic_prost_build::Config::new();
    config.bytes(["."]);
    tonic_prost_build::configure()
        .build_server(false)
        .build_client(true)
        .compile_well_known_types(true)
        .extern_path(SELECTOR, "crate::types::v1::StackTraceSelector")
        .extern_path(".google.protobuf", "::pbjson_types")
        .emit_rerun_if_changed(false)
        .compile_fds_with_config(descriptors, config)?;
    Ok(())
}

/// Lets the messages that agents push repair a string that is not UTF-8. The generator would put the attribute before `derive`, where the
/// compiler refuses it.
fn repair_pushed_text(out: &Path) -> Result<()> {
    const ATTRIBUTE: &str = r#"#[prost(prost_path = "flamelake_pprof::repairing_prost")]"#;
    for (package, message) in PUSHED_MESSAGES {
        let path = out.join(format!("{package}.rs"));
        let start = format!("pub struct {message} {{");
        let code = std::fs::read_to_string(&path)?.replace(&start, &format!("{ATTRIBUTE}\n{start}"));
        std::fs::write(path, code)?;
    }
    Ok(())
}

fn json(descriptors: &[u8], out: &Path) -> Result<()> {
    pbjson_build::Builder::new()
        .register_descriptors(descriptors)?
        .extern_path(".google.protobuf", "::pbjson_types")
        .exclude([SELECTOR])
        .ignore_unknown_fields()
        .ignore_unknown_enum_variants()
        .build(PACKAGES)?;
    for entry in std::fs::read_dir(out)? {
        let path = entry?.path();
        if path.to_string_lossy().ends_with(".serde.rs") {
            let code: Vec<String> = std::fs::read_to_string(&path)?.lines().map(without_allocation).collect();
            std::fs::write(path, code.join("\n"))?;
        }
    }
    Ok(())
}

/// Rewrites a generated line that serialises 64-bit integers so that it uses the allocation-free wrappers of `src/decimals.rs`. Other lines
/// are returned unchanged.
fn without_allocation(line: &str) -> String {
    if let Some(start) = line.strip_suffix(".iter().map(ToString::to_string).collect::<Vec<_>>())?;") {
        return format!("{}))?;", start.replace("&self.", "&crate::decimals::Decimals(&self."));
    }
    match line.strip_suffix(".as_str())?;").filter(|start| start.contains("ToString::to_string(&self.")) {
        Some(start) => format!("{})?;", start.replace("ToString::to_string(&self.", "&crate::decimals::Decimal(self.")),
        None => line.to_owned(),
    }
}

fn method_table(descriptors: &FileDescriptorSet) -> Result<String> {
    let mut table = String::from(
        "/// Every public method of `proto/`, in order of files and declarations.\npub const METHODS: &[RpcMethod] = &[\n",
    );
    for file in &descriptors.file {
        for service in &file.service {
            for method in &service.method {
                let service = format!("{}.{}", file.package(), service.name());
                let level = method.options.as_ref().map(|options| options.idempotency_level()).unwrap_or_default();
                writeln!(
                    table,
                    "    RpcMethod {{ service: {service:?}, name: {:?}, path: {:?}, no_side_effects: {} }},",
                    method.name(),
                    format!("/{service}/{}", method.name()),
                    level == IdempotencyLevel::NoSideEffects,
                )?;
            }
        }
    }
    table.push_str("];\n");
    Ok(table)
}

fn proto_files(root: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder)? {
            let path = entry?.path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "proto") {
                files.push(path);
            }
        }
    }
    files.sort();
    Ok(files)
}
