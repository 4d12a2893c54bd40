//! What the build needs from the machine: a C++ compiler and libclang for RocksDB, git, and ccache if possible.

use std::env;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use ferrymq_launcher::{Result, stdout};

use crate::run::{Workspace, on_path};

/// Something that must be on the machine.
#[derive(Debug)]
struct Need {
    name: &'static str,
    why: &'static str,
    /// Package names to try, one set after another.
    packages: &'static [&'static [&'static str]],
    required: bool,
    present: fn() -> bool,
}

const NEEDS: &[Need] = &[
    Need {
        name: "a C++ compiler",
        why: "RocksDB is built from source",
        packages: &[&["g++"]],
        required: true,
        present: has_cxx,
    },
    Need {
        name: "git",
        why: "cargo and CI use it",
        packages: &[&["git"]],
        required: true,
        present: || on_path("git").is_some(),
    },
    Need {
        name: "libclang",
        why: "the bindings to RocksDB are generated at build time",
        packages: &[
            &["libclang1-14", "libclang-common-14-dev"],
            &["libclang-dev"],
        ],
        required: true,
        present: has_libclang,
    },
    Need {
        name: "ccache",
        why: "RocksDB's objects survive a change of target directory; optional",
        packages: &[&["ccache"]],
        required: false,
        present: || on_path("ccache").is_some(),
    },
];

const TEST_NEEDS: &[Need] = &[
    Need {
        name: "openssl",
        why: "tests create certificates as a company CA would",
        packages: &[&["openssl"]],
        required: true,
        present: || on_path("openssl").is_some(),
    },
    Need {
        name: "curl",
        why: "tests use it as a stock client",
        packages: &[&["curl"]],
        required: true,
        present: || on_path("curl").is_some(),
    },
    Need {
        name: "strace",
        why: "a test checks which directories are synced",
        packages: &[&["strace"]],
        required: false,
        present: || on_path("strace").is_some(),
    },
    Need {
        name: "mkfs.ext4",
        why: "tests create disks that fill up or fail",
        packages: &[&["e2fsprogs"]],
        required: false,
        present: || on_path("mkfs.ext4").is_some(),
    },
];

/// For `test --all` only.
const CLIENT_NEEDS: &[Need] = &[
    Need {
        name: "chromium",
        why: "the console is tested in a browser",
        packages: &[&["chromium-headless-shell"], &["chromium"]],
        required: false,
        present: || {
            on_path("chromium-headless-shell")
                .or(on_path("chromium"))
                .is_some()
        },
    },
    Need {
        name: "jq",
        why: "the grpcurl examples use it",
        packages: &[&["jq"]],
        required: false,
        present: || on_path("jq").is_some(),
    },
    Need {
        name: "the headers of Python and OpenSSL",
        why: "Qpid Proton is compiled with them",
        packages: &[&["python3-dev", "libssl-dev", "pkg-config"]],
        required: false,
        present: crate::python::can_compile_proton,
    },
    Need {
        name: "Podman",
        why: "the container image is built and run with it",
        packages: &[&["podman", "runc", "catatonit"]],
        required: false,
        present: || {
            ["podman", "runc", "catatonit"]
                .map(on_path)
                .iter()
                .all(Option::is_some)
        },
    },
];

/// Installs what is missing, or says how. Nothing is touched when nothing is missing.
pub(crate) fn ensure() -> Result<()> {
    install(NEEDS)
}

/// As [`ensure`], and for the programs that the default tier of tests runs.
pub(crate) fn ensure_for_tests() -> Result<()> {
    install(NEEDS.iter().chain(TEST_NEEDS))
}

/// As [`ensure`], for the browser, the other languages and the stock clients.
pub(crate) fn ensure_clients(workspace: &mut Workspace) -> Result<()> {
    install(CLIENT_NEEDS)?;
    // If one of these cannot be installed, its tests are listed as skipped.
    let mut path = env::var_os("PATH").unwrap_or_default();
    // Debian does not package them.
    let mdbook = format!("mdbook={}", crate::dist::MDBOOK_VERSION);
    for (program, package) in [
        ("buf", "buf=1.66.0"),
        ("grpcurl", "grpcurl"),
        ("helm", "kubernetes-helm"),
        ("mdbook", mdbook.as_str()),
    ] {
        if on_path(program).is_none()
            && let Some(prefix) = crate::tools::conda(workspace, package)
        {
            path.push(":");
            path.push(prefix.join("bin"));
        }
    }
    // These go first on the path, because kubectl must match the server's version.
    for package in ["etcd", "kubernetes-server=1.34", "kubernetes-client=1.34"] {
        if let Some(prefix) = crate::tools::conda(workspace, package) {
            path = [prefix.join("bin").into_os_string(), path].join(OsStr::new(":"));
        }
    }
    for (program, folder, packages) in UNPACKED {
        let tools = workspace.target.join("tools").join(program);
        if on_path(program).is_none()
            && !tools.join(folder).join(program).is_file()
            && on_path("apt-get").is_some()
        {
            let mut unpack = Command::new("sh");
            unpack.args(["-ec", UNPACK]).arg(&tools).args(packages);
            if workspace.step(&mut unpack).is_err() {
                eprintln!("xtask: continuing without {program}");
            }
        }
        path.push(":");
        path.push(tools.join(folder));
    }
    let haproxy = workspace.target.join("tools/haproxy");
    if on_path("haproxy").is_none()
        && !haproxy.join("bin/haproxy").is_file()
        && on_path("apt-get").is_some()
    {
        let mut unpack = Command::new("sh");
        unpack.args(["-ec", UNPACK_HAPROXY]).arg(&haproxy);
        if workspace.step(&mut unpack).is_err() {
            eprintln!("xtask: continuing without haproxy");
        }
    }
    path.push(":");
    path.push(haproxy.join("bin"));
    workspace.set(vec![("PATH", path)]);
    Ok(())
}

/// Programs whose Debian packages would start a server if they were installed: name, folder, and two packages to try.
const UNPACKED: [(&str, &str, [&str; 2]); 2] = [
    ("promtool", "usr/bin", ["promtool", "prometheus"]),
    ("nginx", "usr/sbin", ["nginx", "nginx-light"]),
];

/// Unpacks the package `$1`, or else `$2`, into `$0`.
const UNPACK: &str = r#"mkdir -p "$0" && cd "$0"
first=$1 second=$2
download() { apt-get -q download "$first" || apt-get -q download "$second"; }
download || { apt-get -q update && download; }
dpkg-deb -x ./*.deb . && rm ./*.deb"#;

/// Unpacks HAProxy and the libraries that the machine lacks into `$0`, with a script `bin/haproxy` that finds them.
const UNPACK_HAPROXY: &str = r#"rm -rf "$0" && mkdir -p "$0/bin" && cd "$0"
libraries() { apt-get -s --no-install-recommends install haproxy | awk '/^Inst lib/ { print $2 }'; }
download() { apt-get -q download haproxy $(libraries); }
download || { apt-get -q update && download; }
for package in ./*.deb; do dpkg-deb -x "$package" . && rm "$package"; done
cat >script <<'END'
#!/bin/sh
root=${0%/*}/..
for folder in "$root"/usr/lib/*-linux-*; do export LD_LIBRARY_PATH="$folder"; done
exec "$root/usr/sbin/haproxy" "$@"
END
chmod +x script && mv script bin/haproxy"#;

fn install(needs: impl IntoIterator<Item = &'static Need>) -> Result<()> {
    let missing: Vec<&Need> = needs.into_iter().filter(|need| !(need.present)()).collect();
    if missing.is_empty() {
        return Ok(());
    }
    for need in &missing {
        eprintln!("xtask: {} is missing: {}", need.name, need.why);
    }
    if on_path("apt-get").is_none() || !is_root() {
        return advise(&missing);
    }
    let updated = apt(&["update"]);
    for need in &missing {
        let installed = need.packages.iter().any(|packages| {
            let mut arguments = vec!["install", "-y", "--no-install-recommends"];
            arguments.extend(*packages);
            apt(&arguments).is_ok()
        });
        match (installed && (need.present)(), need.required) {
            (true, _) => {}
            (false, false) => eprintln!("xtask: continuing without {}", need.name),
            (false, true) => {
                let cause = updated.err().unwrap_or_default();
                return Err(format!("{} could not be installed {cause}", need.name));
            }
        }
    }
    Ok(())
}

/// Without root or apt: the one command to run. Fails only if something required is missing.
fn advise(missing: &[&Need]) -> Result<()> {
    let command = install_command(missing);
    if missing.iter().any(|need| need.required) {
        return Err(format!(
            "run this as root, or install the same by other means, then try again:\n  {command}"
        ));
    }
    eprintln!("xtask: to install it, run as root: {command}");
    Ok(())
}

fn install_command(missing: &[&Need]) -> String {
    let packages: Vec<&str> = missing
        .iter()
        .flat_map(|need| need.packages.first().copied().unwrap_or_default())
        .copied()
        .collect();
    format!(
        "apt-get update && apt-get install -y --no-install-recommends {}",
        packages.join(" ")
    )
}

fn apt(arguments: &[&str]) -> Result<()> {
    eprintln!("xtask: $ apt-get {}", arguments.join(" "));
    let status = Command::new("apt-get")
        .args(["-q", "-o", "DPkg::Lock::Timeout=120"])
        .args(arguments)
        .env("DEBIAN_FRONTEND", "noninteractive")
        .stdin(Stdio::null())
        .status();
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("(apt-get {}: {status})", arguments.join(" "))),
        Err(error) => Err(format!("(run apt-get: {error})")),
    }
}

fn is_root() -> bool {
    stdout(Command::new("id").arg("-u")).is_ok_and(|id| id.trim() == "0")
}

fn has_cxx() -> bool {
    let given = env::var("CXX").unwrap_or_default();
    let mut words = given.split_whitespace();
    // "ccache g++": the last word is the compiler.
    match words.next_back() {
        Some(compiler) => Path::new(compiler).is_file() || on_path(compiler).is_some(),
        None => ["c++", "g++", "clang++"]
            .iter()
            .any(|name| on_path(name).is_some()),
    }
}

/// Where bindgen would find libclang, and beside it the headers that come with the compiler (`stddef.h`).
fn has_libclang() -> bool {
    if let Some(path) = env::var_os("LIBCLANG_PATH").map(PathBuf::from) {
        return path.is_file() || folder_has_libclang(&path);
    }
    let llvm = folders_in(Path::new("/usr/lib"), "llvm-");
    if llvm
        .iter()
        .any(|folder| folder_has_libclang(&folder.join("lib")) && has_headers(folder))
    {
        return true;
    }
    // Not Debian's layout: the library in a system folder, the headers in /usr/lib*/clang.
    let known = ["/usr/lib64", "/usr/lib", "/usr/local/lib"].map(Path::new);
    let library = known.iter().any(|folder| folder_has_libclang(folder)) || linker_knows_libclang();
    library && (has_headers(Path::new("/usr")) || llvm.iter().any(|folder| has_headers(folder)))
}

fn is_libclang(name: &str) -> bool {
    let rest = name.strip_prefix("libclang").unwrap_or_default();
    (rest.starts_with(".so") || rest.starts_with('-') && rest.contains(".so"))
        && !rest.starts_with("-cpp")
}

fn folder_has_libclang(folder: &Path) -> bool {
    names_in(folder).iter().any(|name| is_libclang(name))
}

fn linker_knows_libclang() -> bool {
    let list = |program| stdout(Command::new(program).arg("-p"));
    let cache = list("ldconfig").or_else(|_| list("/sbin/ldconfig"));
    cache.is_ok_and(|cache| cache.split_whitespace().any(is_libclang))
}

/// `<prefix>/lib*/clang/<version>/include/stddef.h`.
fn has_headers(prefix: &Path) -> bool {
    ["lib", "lib64"].iter().any(|lib| {
        folders_in(&prefix.join(lib).join("clang"), "")
            .iter()
            .any(|version| version.join("include/stddef.h").is_file())
    })
}

fn names_in(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .collect()
}

fn folders_in(folder: &Path, prefix: &str) -> Vec<PathBuf> {
    let mut found: Vec<PathBuf> = names_in(folder)
        .iter()
        .filter(|name| name.starts_with(prefix))
        .map(|name| folder.join(name))
        .collect();
    found.sort();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libclang_is_told_from_its_cpp_sibling() {
        for name in ["libclang.so", "libclang-14.so.13", "libclang.so.18.1"] {
            assert!(is_libclang(name), "{name}");
        }
        for name in ["libclang-cpp.so.14", "libclang-14.a", "libLLVM-14.so"] {
            assert!(!is_libclang(name), "{name}");
        }
    }

    #[test]
    fn one_command_installs_everything_that_is_missing() {
        let all: Vec<&Need> = NEEDS.iter().collect();
        assert_eq!(
            install_command(&all),
            "apt-get update && apt-get install -y --no-install-recommends \
             g++ git libclang1-14 libclang-common-14-dev ccache"
        );
    }

    #[test]
    fn only_what_is_required_stops_the_build() {
        let (required, optional): (Vec<&Need>, Vec<&Need>) =
            NEEDS.iter().partition(|need| need.required);
        assert!(advise(&optional).is_ok());
        assert!(advise(&required).is_err());
    }
}
