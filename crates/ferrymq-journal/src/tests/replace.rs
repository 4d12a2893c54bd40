use std::os::unix::fs::PermissionsExt as _;
use std::{fs, io};

use crate::{Writers, replace_file};

#[test]
fn a_file_is_replaced_whole_or_not_at_all_and_gets_its_mode() {
    for (writers, mode) in [(Writers::One, 0o600), (Writers::Many, 0o666)] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        fs::write(&path, "the first text").unwrap();
        replace_file(&path, writers, Some(mode), |file| file.write_all(b"new")).unwrap();
        let failed = replace_file(&path, writers, None, |file| {
            file.write_all(b"half")?;
            Err(io::Error::other("full"))
        });
        assert_eq!(failed.unwrap_err().to_string(), "full");
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(
            fs::metadata(&path).unwrap().permissions().mode() & 0o777,
            mode
        );
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }
}
