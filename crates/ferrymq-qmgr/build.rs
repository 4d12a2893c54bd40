//! Generates the private types of the current schema.

#[path = "../ferrymq-proto/schema_build.rs"]
mod schema_build;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    schema_build::generate(
        tonic_prost_build::configure(),
        &["ferrymq.admin.v1", "ferrymq.channel.v1"],
    )
    .map(drop)
}
