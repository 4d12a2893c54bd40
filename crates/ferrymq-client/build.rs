//! Generates the private types of the current schema.

#[path = "../ferrymq-proto/schema_build.rs"]
mod schema_build;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let builder = tonic_prost_build::configure().build_server(false);
    schema_build::generate(builder, &["ferrymq.admin.v1"]).map(drop)
}
