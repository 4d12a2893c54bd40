//! The copy of the sources in which everything is built.
//!
//! Cargo compares modification times, so in a shared target directory it takes another clone's newer build for this one's. And the
//! compiler's incremental cache is valid for one path only. So all clones are built at one path, where a file is written only when
//! its content differs.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use ferrymq_launcher::stdout;

/// While this exists, no other clone builds in the target directory.
#[derive(Debug)]
pub(crate) struct Mirror {
    path: PathBuf,
    files: BTreeSet<PathBuf>,
    _lock: File,
}

impl Mirror {
    /// Waits for the lock, then makes the mirror in `target` equal to `clone`.
    pub(crate) fn update(clone: &Path, target: &Path) -> io::Result<Self> {
        fs::create_dir_all(target.join("source"))?;
        let (clone, target) = (clone.canonicalize()?, target.canonicalize()?);
        let lock = File::create(target.join("source.lock"))?;
        if lock.try_lock().is_err() {
            eprintln!(
                "xtask: waiting for another `cargo xtask` that uses {}",
                target.display()
            );
            lock.lock()?;
        }
        let path = target.join("source");
        let mut files = list(&clone, &target)?;
        if target.starts_with(&clone) {
            files.retain(|file| !clone.join(file).starts_with(&target));
        }
        for stale in list(&path, &target)?.difference(&files) {
            fs::remove_file(path.join(stale))?;
            // Cargo would look for a manifest in an empty folder of `crates`.
            let mut folders = stale.ancestors().skip(1);
            folders.find(|folder| fs::remove_dir(path.join(folder)).is_err());
        }
        for file in &files {
            copy_if_different(&clone.join(file), &path.join(file))
                .map_err(|error| io::Error::other(format!("{}: {error}", file.display())))?;
        }
        Ok(Self {
            path,
            files,
            _lock: lock,
        })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// A hash of the names and contents of `inputs`, which are files or folders.
    pub(crate) fn fingerprint(&self, inputs: &[&str]) -> io::Result<u64> {
        let mut hasher = DefaultHasher::new();
        for file in &self.files {
            if inputs.iter().any(|input| file.starts_with(input)) {
                (file, fs::read(self.path.join(file))?).hash(&mut hasher);
            }
        }
        Ok(hasher.finish())
    }
}

/// The files in `tree` that no `.gitignore` excludes. They are listed as unknown to an empty repository, so `tree` need not be a clone.
fn list(tree: &Path, target: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let git = |arguments: &[&str]| {
        let mut git = Command::new("git");
        // In a git hook, these variables name the clone.
        git.env_remove("GIT_INDEX_FILE").env_remove("GIT_WORK_TREE");
        git.env("GIT_DIR", target.join("empty.git"));
        stdout(git.current_dir(tree).args(arguments)).map_err(io::Error::other)
    };
    git(&["init", "--bare"])?;
    let names = git(&[
        "--work-tree=.",
        "ls-files",
        "-zo",
        "--exclude-per-directory=.gitignore",
    ])?;
    let files = names.split('\0').map(PathBuf::from);
    Ok(files.filter(|file| tree.join(file).is_file()).collect())
}

fn copy_if_different(from: &Path, to: &Path) -> io::Result<()> {
    let content = fs::read(from)?;
    match fs::read(to) {
        Ok(old) if old == content => {}
        old => {
            match old {
                // It may be read-only.
                Ok(_) => fs::remove_file(to)?,
                Err(_) => fs::create_dir_all(to.with_file_name(""))?,
            }
            fs::write(to, content)?;
        }
    }
    fs::set_permissions(to, fs::metadata(from)?.permissions())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(files: &[(&str, &str)]) -> tempfile::TempDir {
        let tree = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = tree.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        tree
    }

    #[test]
    fn regression_a_newer_build_of_another_clone_is_not_taken() {
        let clone = |text: &str| {
            let main = format!("fn main() {{ print!({text:?}) }}");
            let manifest = "[package]\nname = 'p'\nedition = '2024'\n[workspace]";
            tree(&[("Cargo.toml", manifest), ("src/main.rs", &main)])
        };
        let (a, b, target) = (clone("a"), clone("b"), tree(&[]));
        for (clone, expected) in [(&b, "b"), (&a, "a"), (&b, "b")] {
            let mirror = Mirror::update(clone.path(), target.path()).unwrap();
            let mut cargo = Command::new(env!("CARGO"));
            cargo.arg("run").current_dir(mirror.path());
            cargo.env("CARGO_TARGET_DIR", target.path());
            cargo.env("CARGO_BUILD_BUILD_DIR", target.path());
            assert_eq!(stdout(&mut cargo).unwrap(), expected);
        }
    }

    #[test]
    fn only_differences_are_written_and_the_mirror_stays_locked() {
        let a = tree(&[("same", "1"), ("edited", "1"), ("gone/deep/file", "")]);
        let b = tree(&[
            ("same", "1"),
            ("edited", "2"),
            ("key", ""),
            (".gitignore", "key"),
        ]);
        let target = b.path().join("inside");
        let observe = |mirror: &Mirror, file: &str| {
            let modified = fs::metadata(mirror.path().join(file)).unwrap().modified();
            (mirror.fingerprint(&[file]).unwrap(), modified.unwrap())
        };
        let mirror = Mirror::update(a.path(), &target).unwrap();
        let (same, edited) = (observe(&mirror, "same"), observe(&mirror, "edited"));
        drop(mirror);
        let mirror = Mirror::update(b.path(), &target).unwrap();
        assert_eq!(observe(&mirror, "same"), same);
        assert_ne!(observe(&mirror, "edited").0, edited.0);
        for absent in ["gone", "key", "inside"] {
            assert!(!mirror.path().join(absent).exists(), "{absent}");
        }
        assert!(
            File::open(target.join("source.lock"))
                .unwrap()
                .try_lock()
                .is_err()
        );
    }
}
