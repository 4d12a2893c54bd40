//! Builds and lints the Go, Node.js and Java programs that use a generated client.

use std::path::PathBuf;

use ferrymq_launcher::{Result, stdout};

use crate::amqp_clients::{PMD, maven};
use crate::run::Workspace;

const SCRIPT: &str = "tests/manual/build_grpc_examples.sh";

/// What the build depends on.
pub(crate) const INPUTS: &[&str] = &[
    "clients/grpc-go",
    "clients/grpc-java",
    "clients/grpc-node",
    "deploy/packages/documents.sh",
    "proto",
    SCRIPT,
    file!(),
];

/// Returns the folder that has the package and the caches. A failed build leaves no package for the tests to find.
pub(crate) fn build(workspace: &Workspace) -> Result<PathBuf> {
    let folder = workspace.target.join("amqp-clients/grpc");
    let build = || workspace.step(workspace.command(workspace.root.join(SCRIPT)).arg(&folder));
    workspace.if_changed("grpc-examples", INPUTS, build)?;
    if !folder.join("package").exists() {
        build()?;
    }
    Ok(folder)
}

/// gofmt, go vet and PMD. The last two need the generated code, so they run on the built copy.
pub(crate) fn lint(workspace: &Workspace) -> Result<()> {
    let folder = build(workspace)?;
    let mut gofmt = workspace.command("gofmt");
    let unformatted = stdout(gofmt.args(["-l", "clients/grpc-go"]))?;
    if !unformatted.trim().is_empty() {
        return Err(format!("run `gofmt -w {}`", unformatted.trim()));
    }
    let mut vet = workspace.command("go");
    vet.current_dir(folder.join("package/clients/grpc-go"))
        .env("CGO_ENABLED", "0")
        .env("GOCACHE", folder.join("cache/go-build"))
        .env("GOMODCACHE", folder.join("cache/go-modules"));
    workspace.step(vet.args(["vet", "-modcacherw", "-buildvcs=false"]))?;
    let mut pmd = maven(workspace, "pom.xml");
    pmd.current_dir(folder.join("package/clients/grpc-java"));
    workspace.step(pmd.args(PMD))
}
