//! Runs shell scripts as a user types them, with `ferrymq` on the path.

use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use ferrymq_tests::cluster::{binary, network_threads};
use ferrymq_tests::command_line::Home;
use ferrymq_tests::skip::skipped;
use nix::sys::prctl::set_child_subreaper;
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::Pid;

/// `eventually CONDITION` repeats a command until it succeeds; the script's time limit bounds it. `revocation_list DIRECTORY` prints
/// an empty list of the CA there, valid for a day. `elect_after TIMEOUT DIRECTORY` sets `cluster.election_timeout` on the nodes there.
///
/// No other test uses the loopback address `$host`, or the ports of `ferrymq init --port $port` on 127.0.0.1.
const PRELUDE: &str = r#"set -ex
eventually() { until eval "$1" >/dev/null 2>&1; do sleep 0.3; done; }
host=127.$((128 | $$ >> 16)).$(($$ >> 8 & 255)).$(($$ & 255))
elect_after() { sed -i "s/^\[cluster\]/&\nelection_timeout = '$1'\nheartbeat = '300ms'/" "$2"/node?/ferrymq.toml; }
revocation_list() (
    cd "$1" && : >index && echo 01 >number
    printf '[ca]\ndefault_ca = own\n[own]\ndatabase = index\ndefault_md = sha256\ncrlnumber = number\n' >ca.cnf
    openssl ca -config ca.cnf -gencrl -crldays 1 -cert ca.crt -keyfile ca.key
)
"#;

pub(crate) fn repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

/// The directory on the path that has `tool`. If there is none, the test is recorded as skipped.
pub(crate) fn directory_of(tool: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directory = std::env::split_paths(&path).find(|path| path.join(tool).is_file());
    if directory.is_none() {
        skipped(format!(
            "{tool} is missing; `cargo xtask test --all` installs it"
        ));
    }
    directory
}

/// A client port, reserved while the listener below it is open. `clients/python/tests/launcher.py` shares and explains the range.
fn reserve_port() -> (u16, TcpListener) {
    let reserve = |port| Some((port, TcpListener::bind(("127.0.0.1", port - 1)).ok()?));
    let reserved = (22_050..24_000).step_by(40).find_map(reserve);
    reserved.expect("fewer than 50 tests run at once")
}

/// A killed node keeps its ports until its last thread has left the kernel, which can take long on a busy disk.
fn kill_and_wait(group: Pid) {
    let killed = killpg(group, Signal::SIGKILL);
    assert!(matches!(killed, Ok(()) | Err(nix::Error::ESRCH)));
    loop {
        match waitid(Id::PGid(group), WaitPidFlag::WEXITED) {
            Ok(_) | Err(nix::Error::EINTR) => {}
            Err(error) => return assert_eq!(error, nix::Error::ECHILD),
        }
    }
}

/// The output of a script in which every command succeeded. Its background processes are killed when it ends.
#[track_caller]
pub(crate) fn run(home: &Home, script: &str) -> String {
    let home = home.directory.path();
    let scratch = tempfile::tempdir().expect("a temporary directory");
    let [link, out, err] = ["ferrymq", "out", "err"].map(|name| scratch.path().join(name));
    std::os::unix::fs::symlink(binary(), link).expect("link the binary");
    let (port, _reservation) = reserve_port();
    set_child_subreaper(true).expect("adopt the script's background processes");
    let mut child = Command::new("timeout")
        .args(["400", "bash", "-c", &format!("{PRELUDE}{script}")])
        .current_dir(home)
        .env_clear()
        .envs([network_threads(1)])
        .env("HOME", home)
        .env("port", port.to_string())
        .env("TMPDIR", home)
        .env(
            "PATH",
            format!("{}:/usr/bin:/bin", scratch.path().display()),
        )
        .stdin(Stdio::null())
        .stdout(File::create(&out).expect("create"))
        .stderr(File::create(&err).expect("create"))
        .process_group(0)
        .spawn()
        .expect("start bash");
    let status = child.wait().expect("wait for bash");
    kill_and_wait(Pid::from_raw(child.id().cast_signed()));
    let [out, err] = [out, err].map(|file| fs::read_to_string(file).expect("read the output"));
    let tail = &err[err.floor_char_boundary(err.len().saturating_sub(3000))..];
    assert!(status.success(), "{status}\n{out}\n{tail}");
    out
}

#[test]
fn regression_no_process_outlives_the_reservation_of_its_ports() {
    let script = "for n in $(seq 20); do (nice sleep 400 & echo $!); done";
    let processes = run(&Home::new(), script);
    let has_ended = |id: &&str| !Path::new("/proc").join(id).exists();
    assert_eq!(processes.lines().rev().filter(has_ended).count(), 20);
}
