//! Generates a crate's private view of the current schema (ADR 19). The build script of any crate in `crates` can include this file.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

use protox::prost::{DecodeError, Message as _};
use protox::prost_reflect::prost_types::{DescriptorProto, FileDescriptorSet};

const ROOT: &str = "../../proto";

const FILES: &[&str] = &[
    "ferrymq/v1/balancing.proto",
    "ferrymq/v1/messaging.proto",
    "ferrymq/gossip/v1/applications.proto",
    "ferrymq/admin/v1/admin.proto",
    "ferrymq/admin/v1/auth.proto",
    "ferrymq/admin/v1/cluster.proto",
    "ferrymq/admin/v1/dlq.proto",
    "ferrymq/admin/v1/member.proto",
    "ferrymq/admin/v1/monitor.proto",
    "ferrymq/admin/v1/placement.proto",
    "ferrymq/admin/v1/replication.proto",
    "ferrymq/admin/v1/upgrades.proto",
    "ferrymq/admin/v1/xa.proto",
    "ferrymq/channel/v1/channel_service.proto",
    "ferrymq/gossip/v1/gossip_service.proto",
    "ferrymq/raft/v1/raft_service.proto",
    "ferrymq/replica/v1/batch_service.proto",
    "ferrymq/replica/v1/replica_service.proto",
    "ferrymq/storage/v1/write_set.proto",
    "ferrymq/storage/v1/definitions.proto",
    "ferrymq/storage/v1/placement.proto",
];

/// The schema of release 0.2.0, from which the public types of `ferrymq-proto` are generated. It never changes.
pub(crate) fn frozen() -> Result<FileDescriptorSet, DecodeError> {
    FileDescriptorSet::decode(&include_bytes!("frozen_descriptors.bin")[..])
}

/// Writes `schema.rs` to `OUT_DIR`, and returns the descriptors of `proto/`.
///
/// The file declares a private module `schema` with the given packages, such as `schema::storage::v1`. Each has new code for what
/// has changed, and re-exports the frozen code for the rest.
pub(crate) fn generate(
    builder: tonic_prost_build::Builder,
    packages: &[&str],
) -> Result<FileDescriptorSet, Box<dyn Error>> {
    println!("cargo:rerun-if-changed={ROOT}");
    let (current, frozen) = (protox::compile(FILES, [ROOT])?, frozen()?);
    let unchanged = unchanged(&current, &frozen);
    let out = Path::new(&env::var("OUT_DIR")?).join("schema");
    // The file of a package that no longer differs must not stay.
    if out.exists() {
        fs::remove_dir_all(&out)?;
    }
    fs::create_dir(&out)?;

    let mut builder = builder.bytes(".").out_dir(&out);
    for (package, name) in unchanged.iter().filter_map(|item| item.rsplit_once('.')) {
        let path = format!("{}::{name}", frozen_module(package));
        builder = builder.extern_path(format!("{package}.{name}"), path);
    }
    let mut changed = current.clone();
    for file in &mut changed.file {
        let package = file.package().to_owned();
        file.service
            .retain(|service| !unchanged.contains(&format!(".{package}.{}", service.name())));
        // Comments are found by the index of their item.
        file.source_code_info = None;
    }
    builder.compile_fds(changed)?;

    let mut modules = String::new();
    for package in packages {
        let file = out.join(format!("{package}.rs"));
        let mut code = if file.exists() {
            fs::read_to_string(file)?
        } else {
            String::new()
        };
        if frozen.file.iter().any(|file| file.package() == *package) {
            writeln!(code, "pub use {}::*;", frozen_module(package))?;
        }
        for name in package.trim_start_matches("ferrymq.").rsplit('.') {
            code = format!("pub mod {name} {{\n{code}}}\n");
        }
        modules += &code;
    }
    let allow = "unused, unreachable_pub, unused_qualifications, clippy::all, clippy::pedantic, clippy::restriction";
    let code = format!("#[allow({allow}, reason = \"generated\")]\nmod schema {{\n{modules}}}\n");
    fs::write(out.with_extension("rs"), code)?;
    Ok(current)
}

/// The path of a package's public module.
fn frozen_module(package: &str) -> String {
    let root = match env!("CARGO_PKG_NAME") {
        "ferrymq-proto" => "crate",
        _ => "::ferrymq_proto",
    };
    let package = package
        .trim_start_matches('.')
        .trim_start_matches("ferrymq.");
    format!("{root}::{}", package.replace('.', "_"))
}

/// A top-level message, enum or service.
#[derive(PartialEq)]
struct Item {
    definition: Vec<u8>,
    /// The full names of the types that it refers to.
    uses: Vec<String>,
}

/// The full names of the items that equal the frozen ones, and refer only to such items.
fn unchanged(current: &FileDescriptorSet, frozen: &FileDescriptorSet) -> BTreeSet<String> {
    let frozen = items(frozen);
    let (mut same, mut changed): (BTreeMap<_, _>, BTreeMap<_, _>) = items(current)
        .into_iter()
        .partition(|(name, item)| frozen.get(name) == Some(item));
    while !changed.is_empty() {
        // A nested type changes with the message that declares it.
        let is_changed = |used: &String| {
            let mut outer = used.match_indices('.').map(|(end, _)| &used[..end]);
            changed.contains_key(used) || outer.any(|name| changed.contains_key(name))
        };
        (changed, same) = same
            .into_iter()
            .partition(|(_, item)| item.uses.iter().any(is_changed));
    }
    same.into_keys().collect()
}

fn items(set: &FileDescriptorSet) -> BTreeMap<String, Item> {
    let mut items = BTreeMap::new();
    for file in set
        .file
        .iter()
        .filter(|file| file.package().starts_with("ferrymq."))
    {
        let mut add = |name: &str, definition, uses| {
            items.insert(
                format!(".{}.{name}", file.package()),
                Item { definition, uses },
            );
        };
        for message in &file.message_type {
            add(
                message.name(),
                message.encode_to_vec(),
                field_types(message),
            );
        }
        for enumeration in &file.enum_type {
            add(enumeration.name(), enumeration.encode_to_vec(), Vec::new());
        }
        for service in &file.service {
            let types = service
                .method
                .iter()
                .flat_map(|method| [method.input_type(), method.output_type()]);
            add(
                service.name(),
                service.encode_to_vec(),
                types.map(str::to_owned).collect(),
            );
        }
    }
    items
}

fn field_types(message: &DescriptorProto) -> Vec<String> {
    let own = message
        .field
        .iter()
        .filter_map(|field| field.type_name.clone());
    own.chain(message.nested_type.iter().flat_map(field_types))
        .collect()
}
