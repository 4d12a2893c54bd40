//! Fuzzes the parsers of MQSC, distinguished names, SSLPEER patterns, selectors, MQRFH2 headers, AMQP frames and CCDTs.
//!
//! libFuzzer finds new inputs by what they reach in the code. The compiler's instrumentation for that is in the stable one; only its
//! sanitizers are not, and they look for what safe code cannot do.

use std::fs;
use std::path::Path;

use ferrymq_launcher::Result;

use crate::run::Workspace;

/// How the compiler notes what a text reaches. As cargo-fuzz has it.
const FLAGS: &str = "--cfg fuzzing -Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 -Cllvm-args=-sanitizer-coverage-inline-8bit-counters \
    -Cllvm-args=-sanitizer-coverage-pc-table -Cllvm-args=-sanitizer-coverage-trace-compares -Ccodegen-units=1";

/// Bytes of a text: enough for a command with much in it, and short enough that thousands are tried in a second.
const TEXT_BYTES_MAX: usize = 600;

/// Enough for three entries of a binary CCDT.
const CCDT_BYTES_MAX: usize = 7000;

/// The binaries in `fuzz/`.
const TARGETS: [&str; 7] = ["mqsc", "dn", "sslpeer", "selector", "rfh2", "amqp", "ccdt"];

/// Builds the fuzzers in a target directory of their own, and runs each for so many minutes. Their corpora are kept for the next run.
pub(crate) fn run(workspace: &Workspace, minutes: u64) -> Result<()> {
    let folder = workspace.root.join("fuzz");
    let target = workspace.target.join("fuzz");
    // Said, so that the flags are not for build scripts too.
    let machine = workspace.host()?;
    let mut build = workspace.cargo(&["build", "--release", "--manifest-path", "fuzz/Cargo.toml"]);
    build.args(["--target", &machine]);
    build.env("RUSTFLAGS", FLAGS);
    build.env("CARGO_TARGET_DIR", &target);
    build.env("CARGO_BUILD_BUILD_DIR", &target);
    workspace.step(&mut build)?;

    for name in TARGETS {
        let [corpus, found] = ["corpus", "found"].map(|folder| target.join(name).join(folder));
        for folder in [&corpus, &found] {
            fs::create_dir_all(folder).map_err(|e| format!("create {}: {e}", folder.display()))?;
        }
        let mut fuzz = workspace.command(target.join(&machine).join("release").join(name));
        if name == "mqsc" {
            write_seeds(&workspace.root.join("cluster-config"), ".mqsc", &corpus)?;
            fuzz.arg(format!("-dict={}", folder.join("mqsc.dict").display()));
        } else {
            write_seeds(&folder.join("seeds"), &format!("{name}.txt"), &corpus)?;
        }
        let bytes_max = if name == "ccdt" {
            CCDT_BYTES_MAX
        } else {
            TEXT_BYTES_MAX
        };
        fuzz.arg(&corpus)
            .arg(format!("-artifact_prefix={}/", found.display()))
            .arg(format!("-max_total_time={}", minutes.saturating_mul(60)))
            .arg(format!("-max_len={bytes_max}"))
            .args(["-timeout=5", "-rss_limit_mb=2048", "-print_final_stats=1"]);
        workspace.step(&mut fuzz)?;
    }
    Ok(())
}

/// Adds each line of the files in `folder` whose names end with `suffix` to a corpus.
fn write_seeds(folder: &Path, suffix: &str, corpus: &Path) -> Result<()> {
    let failed = |error: std::io::Error| format!("write seeds: {error}");
    let mut number = 0_u32;
    for entry in fs::read_dir(folder).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if !path.to_string_lossy().ends_with(suffix) {
            continue;
        }
        for line in fs::read_to_string(&path).map_err(failed)?.lines() {
            if !line.trim().is_empty() && !line.starts_with('*') {
                let bytes = if matches!(suffix, "amqp.txt" | "ccdt.txt") {
                    from_hex(line)
                } else {
                    line.as_bytes().to_vec()
                };
                fs::write(corpus.join(number.to_string()), bytes).map_err(failed)?;
                number = number.saturating_add(1);
            }
        }
    }
    Ok(())
}

/// The seeds of a binary format are lines of hex digits.
fn from_hex(line: &str) -> Vec<u8> {
    let pairs = line.as_bytes().chunks(2);
    pairs
        .filter_map(|pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok())
        .collect()
}
