//! Generates the public types from the frozen descriptors, and private ones for what `proto/` has gained since (ADR 19).

mod schema_build;

use std::path::PathBuf;

use prost::Message as _;

/// RPCs that were added to a service after its first release, by generated file. They get a default body, so that existing
/// implementations of the server trait still compile. tonic's `generate_default_stubs` would remove the traits' stream types.
/// The list is frozen with the descriptors.
const ADDED_RPCS: &[(&str, &[&str])] = &[
    (
        "ferrymq.v1.rs",
        &["handshake", "get_channel_table", "resolve_unit_of_work"],
    ),
    ("ferrymq.replica.v1.rs", &["inspect", "digest_rows"]),
    (
        "ferrymq.raft.v1.rs",
        &["get_voter_report", "report_lost_entry"],
    ),
    (
        "ferrymq.admin.v1.rs",
        &[
            "describe_backup",
            "list_copies",
            "recover_from_copy",
            "preview_edit",
            "list_messages",
            "find_messages",
            "count_messages",
            "import_messages",
            "describe_log",
            "preview_definition",
            "count_causes",
            "search_log",
            "list_rule_hits",
            "list_uniform_clusters",
            "list_connections",
            "list_channel_errors",
            "describe_node",
            "list_backups",
        ],
    ),
];

/// Generated modules that use the codec of `src/codec.rs`, by generated file.
const OWN_CODEC: &[(&str, &str)] = &[("ferrymq.v1.rs", "messaging_server")];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let set = schema_build::generate(tonic_prost_build::configure(), &["ferrymq.storage.v1"])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    // Served by reflection and compared by the test of the schema's rules.
    std::fs::write(out.join("descriptor_set.bin"), set.encode_to_vec())?;
    // Byte fields become `Bytes`: no copy out of the receive buffer.
    tonic_prost_build::configure()
        .bytes(".")
        .compile_fds(schema_build::frozen()?)?;
    for (file, methods) in ADDED_RPCS {
        let mut code = std::fs::read_to_string(out.join(file))?;
        for method in *methods {
            add_default_body(&mut code, method)
                .ok_or_else(|| format!("{file} has no server method {method}"))?;
        }
        std::fs::write(out.join(file), code)?;
    }
    for (file, module) in OWN_CODEC {
        let mut code = std::fs::read_to_string(out.join(file))?;
        use_own_codec(&mut code, module).ok_or_else(|| format!("{module} has no codec"))?;
        std::fs::write(out.join(file), code)?;
    }
    Ok(())
}

fn use_own_codec(code: &mut String, module: &str) -> Option<()> {
    const DEFAULT: &str = "tonic_prost::ProstCodec";
    let start = code.find(&format!("\npub mod {module} {{"))?;
    let end = start + code[start..].find("\n}")?;
    let text = Some(&code[start..end]).filter(|text| text.contains(DEFAULT))?;
    let text = text.replace(DEFAULT, "crate::codec::CopyingCodec");
    code.replace_range(start..end, &text);
    Some(())
}

fn add_default_body(code: &mut String, method: &str) -> Option<()> {
    // The client's method of this name follows `pub`, the trait's its indentation.
    let start = code.find(&format!("  async fn {method}("))?;
    let end = start + code[start..].find(';')?;
    let body = format!(" {{ drop(request); Err(tonic::Status::unimplemented({method:?})) }}");
    code.replace_range(end..=end, &body);
    Some(())
}
