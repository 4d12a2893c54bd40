//! Generates the messages, clients and servers of every file in `proto/`.

use std::error::Error;
use std::path::PathBuf;

use prost::Message as _;
use prost_build::{Service, ServiceGenerator};

const ROOT: &str = "../../proto";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed={ROOT}");
    let files: Vec<_> = glob::glob(&format!("{ROOT}/**/*.proto"))?.collect::<Result<_, _>>()?;
    let descriptors = protox::compile(files, [ROOT])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    // For reflection, and for the test that no released field is lost.
    std::fs::write(out.join("descriptor_set.bin"), descriptors.encode_to_vec())?;
    // Where message bodies travel, byte fields become `Bytes`, which need no copy out of the receive buffer.
    let packages = [
        "v1", "admin", "channel", "gossip", "queues", "raft", "replica", "storage",
    ];
    prost_build::Config::new()
        .bytes(packages.map(|it| format!(".ferrymq.{it}")))
        .btree_map([".ferrymq.member", ".ferrymq.queues"])
        .type_attribute(".ferrymq.member.v1.PlanRun", "#[derive(PartialOrd, Ord)]")
        // The progress file of the startup scripts holds refusals as JSON.
        .type_attribute(
            ".ferrymq.member.v1.Refusal",
            "#[derive(serde::Serialize, serde::Deserialize)]",
        )
        .service_generator(Box::new(Services))
        .compile_fds(descriptors)?;
    Ok(())
}

/// tonic's generator, except that the servers of applications use the codec of `src/codec.rs`.
struct Services;

impl ServiceGenerator for Services {
    fn generate(&mut self, service: Service, code: &mut String) {
        let client = tonic_prost_build::configure().build_server(false);
        client.service_generator().generate(service.clone(), code);
        let mut server = tonic_prost_build::configure().build_client(false);
        if ["Messaging", "Queues"].contains(&service.name.as_str()) {
            server = server.codec_path("crate::codec::CopyingCodec");
        }
        server.service_generator().generate(service, code);
    }
}
