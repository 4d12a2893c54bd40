//! Provides RocksDB: conda-forge's library for development where it can be installed, or else a quick static build.
//!
//! The `librocksdb-sys` crate compiles some 340 files one by one, and most of that time goes into parsing the same headers again.
//! This module compiles the same bundled source in a few large units (a unity build, which RocksDB supports), shows progress, and
//! continues after an interruption. Development builds are not optimised; release builds use -O2, as RocksDB's own do.

use std::ffi::OsString;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;
use std::{env, fs, thread};

use ferrymq_launcher::Result;

use crate::run::Workspace;
use crate::tidy::metadata;

/// Source files in one unit. Larger units save little more time and need more memory.
const FILES_PER_UNIT: usize = 32;

/// Compilers that run at once; each needs up to 2 GiB.
const JOBS_MAX: usize = 4;

/// The definitions that the crate's build script uses on Linux with the `lz4` feature.
const FLAGS: &str = "-w -fPIC -ffunction-sections -fdata-sections -include cstdint \
    -DNDEBUG=1 -DLZ4=1 -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DOS_LINUX -DROCKSDB_PLATFORM_POSIX \
    -DROCKSDB_LIB_IO_POSIX -DROCKSDB_SCHED_GETCPU_PRESENT -DROCKSDB_AUXV_GETAUXVAL_PRESENT \
    -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT -D_FILE_OFFSET_BITS=64 \
    -I. -Irocksdb -Irocksdb/include -Irocksdb/third-party/gtest-1.8.1/fused-src";

/// The variables with which cargo finds RocksDB. Builds the library first if that is needed.
pub(crate) fn environment(
    workspace: &Workspace,
    release: bool,
) -> Result<Vec<(&'static str, OsString)>> {
    if let Some(folder) = env::var_os("ROCKSDB_LIB_DIR") {
        if env::var_os("ROCKSDB_STATIC").is_some() {
            return Ok(Vec::new());
        }
        return Ok(shared_library(folder));
    }
    if !cfg!(target_os = "linux") {
        return Ok(Vec::new());
    }
    let build = Build::plan(workspace, release)?;
    // The crate's version ends in that of the bundled source, as in 0.19.0+11.8.1.
    if !release
        && let Some((_, version)) = build.source.to_string_lossy().rsplit_once('+')
        && let Some(prefix) = crate::tools::conda(workspace, &format!("rocksdb={version}"))
    {
        return Ok(shared_library(prefix.join("lib").into()));
    }
    if !build.folder.join("librocksdb.a").is_file() {
        workspace.timed("compile RocksDB", || build.run())?;
    }
    Ok(vec![
        ("ROCKSDB_LIB_DIR", build.folder.into()),
        ("ROCKSDB_STATIC", "1".into()),
    ])
}

fn shared_library(folder: OsString) -> Vec<(&'static str, OsString)> {
    // Tests start the binary with an empty environment, so it has to find the library by itself.
    // The encoded form of the flags allows a space in the path.
    let mut flags = OsString::from("-Clink-arg=-Wl,-rpath,");
    flags.push(&folder);
    for flag in env::var("RUSTFLAGS").unwrap_or_default().split_whitespace() {
        flags.push(format!("\x1f{flag}"));
    }
    vec![
        ("ROCKSDB_LIB_DIR", folder),
        ("CARGO_ENCODED_RUSTFLAGS", flags),
    ]
}

struct Build {
    compiler: String,
    flags: String,
    source: PathBuf,
    lz4_headers: PathBuf,
    /// Named after everything that decides the result.
    folder: PathBuf,
}

impl Build {
    fn plan(workspace: &Workspace, release: bool) -> Result<Self> {
        let graph = metadata::load(workspace)?;
        let source_of = |name: &str| {
            let package = graph.packages.values().find(|package| package.name == name);
            let folder = package.and_then(|package| package.manifest.parent());
            folder
                .map(Path::to_owned)
                .ok_or(format!("cargo metadata does not list {name}"))
        };
        let compiler = env::var("CXX").unwrap_or_else(|_| "c++".to_owned());
        let source = source_of("librocksdb-sys")?;
        let lz4_headers = source_of("lz4-sys")?.join("liblz4/lib");
        let level = if release { 2 } else { 0 };
        let flags = format!("-std=c++20 -O{level} {FLAGS}");
        let mut hasher = DefaultHasher::new();
        (&compiler, &source, &lz4_headers, &flags, FILES_PER_UNIT).hash(&mut hasher);
        let folder = workspace
            .target
            .join(format!("rocksdb-{:016x}", hasher.finish()));
        Ok(Self {
            compiler,
            flags,
            source,
            lz4_headers,
            folder,
        })
    }

    fn run(&self) -> Result<()> {
        let list = self.source.join("rocksdb_lib_sources.txt");
        let units = units(&fs::read_to_string(&list).map_err(|error| failed(&list, &error))?);
        let scratch = self.folder.join("objects");
        fs::create_dir_all(&scratch).map_err(|error| failed(&scratch, &error))?;
        let object = |number: usize| scratch.join(format!("unit{number}.o"));
        let (total, start) = (units.len(), Instant::now());
        eprintln!("xtask: compiling RocksDB in {total} units; later builds reuse it");
        let (next, done) = (AtomicUsize::new(0), AtomicUsize::new(1));
        let work = || loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let Some(unit) = units.get(number) else {
                return Ok::<(), String>(());
            };
            self.compile(unit, &object(number))?;
            let done = done.fetch_add(1, Ordering::Relaxed);
            eprintln!(
                "xtask: RocksDB {done}/{total} after {} s",
                start.elapsed().as_secs()
            );
        };
        let jobs = thread::available_parallelism()
            .map_or(1, usize::from)
            .min(JOBS_MAX);
        thread::scope(|scope| {
            let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
            workers
                .into_iter()
                .try_for_each(|worker| worker.join().expect("a worker does not panic"))
        })?;
        let partial = scratch.join("librocksdb.a");
        let mut archive = Command::new("ar");
        archive
            .arg("crs")
            .arg(&partial)
            .args((0..total).map(object));
        produce(&mut archive, &partial, &self.folder.join("librocksdb.a"))?;
        fs::remove_dir_all(&scratch).map_err(|error| failed(&scratch, &error))
    }

    fn compile(&self, unit: &str, object: &Path) -> Result<()> {
        if object.is_file() {
            return Ok(());
        }
        let (source, partial) = (
            object.with_extension("cc"),
            object.with_extension("partial"),
        );
        fs::write(&source, unit).map_err(|error| failed(&source, &error))?;
        let mut words = self.compiler.split_whitespace();
        let mut command = Command::new(words.next().unwrap_or("c++"));
        command
            .current_dir(&self.source)
            .args(words)
            .args(self.flags.split_whitespace());
        command
            .arg("-I")
            .arg(&self.lz4_headers)
            .arg("-c")
            .arg(&source)
            .arg("-o")
            .arg(&partial);
        produce(&mut command, &partial, object)
    }
}

/// The text of each unit, from the crate's list of source files.
fn units(list: &str) -> Vec<String> {
    // The crate ships a generated build_version.cc beside the RocksDB tree.
    let files = list
        .split_whitespace()
        .filter(|file| *file != "util/build_version.cc");
    let lines = files
        .chain(["build_version.cc"])
        .map(|file| format!("#include \"{file}\"\n"));
    lines
        .collect::<Vec<_>>()
        .chunks(FILES_PER_UNIT)
        .map(<[String]>::concat)
        .collect()
}

/// Runs `command`, then renames its output, so that an interrupted run never leaves a file that looks complete.
fn produce(command: &mut Command, partial: &Path, complete: &Path) -> Result<()> {
    let status = command
        .status()
        .map_err(|error| format!("run {command:?}: {error}"))?;
    if !status.success() {
        return Err(format!(
            "RocksDB build failed ({status}): {command:?}\nTo use an installed RocksDB, set ROCKSDB_LIB_DIR (see CONTRIBUTING.md)."
        ));
    }
    fs::rename(partial, complete).map_err(|error| failed(complete, &error))
}

fn failed(path: &Path, error: &std::io::Error) -> String {
    format!("{}: {error}", path.display())
}
