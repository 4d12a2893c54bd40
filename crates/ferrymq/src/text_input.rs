//! Scripts and configuration files, from a path or from stdin.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::os::fd::AsFd as _;
use std::path::Path;

use ferrymq_conversion::text_file::{self, LineDecoder, Syntax};
use tokio::sync::mpsc;

use crate::failure::Failure;

/// Longest file, in bytes: an export of some 200,000 queues.
const LENGTH_MAX: u64 = 256 << 20;

/// Reads a whole file.
pub(crate) fn read_file(path: &Path, syntax: Syntax) -> io::Result<String> {
    text_file::read(File::open(path)?, syntax, LENGTH_MAX)
}

/// As [`read_file`], with a usage error that names the file.
pub(crate) fn read_text(path: &Path, syntax: Syntax) -> Result<String, Failure> {
    read_file(path, syntax)
        .map_err(|error| Failure::Usage(format!("cannot read {}: {error}", path.display())))
}

/// The text of a script on stdin, in parts of whole lines. At most `ahead` parts are buffered.
pub(crate) fn script_parts(ahead: usize) -> mpsc::Receiver<Result<String, Failure>> {
    let (sender, receiver) = mpsc::channel(ahead);
    tokio::task::spawn_blocking(move || {
        let send = |text: &str| sender.blocking_send(Ok(text.to_owned())).is_ok();
        if let Err(error) = decode_stdin(send) {
            drop(sender.blocking_send(Err(Failure::Usage(format!("cannot read stdin: {error}")))));
        }
    });
    receiver
}

/// A pipe is read in parts of this many bytes.
const PART_BYTES: usize = 64 * 1024;

/// A redirected file is checked whole before any of it runs. A pipe is decoded as it arrives, because its writer may wait for answers.
fn decode_stdin(send: impl Fn(&str) -> bool) -> io::Result<()> {
    let file = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    let is_file = file.metadata()?.is_file();
    let mut stdin = BufReader::with_capacity(PART_BYTES, file);
    if is_file || text_file::is_wide(stdin.fill_buf()?) {
        send(&text_file::read(stdin, Syntax::Script, LENGTH_MAX)?);
        return Ok(());
    }
    let mut decoder = LineDecoder::new(Syntax::Script);
    loop {
        let mut lines = stdin.fill_buf()?.to_vec();
        stdin.consume(lines.len());
        match lines.last() {
            None => return Ok(()),
            Some(b'\n') => {}
            Some(_) => {
                if stdin
                    .by_ref()
                    .take(LENGTH_MAX)
                    .read_until(b'\n', &mut lines)? as u64
                    == LENGTH_MAX
                {
                    return Err(io::Error::other(format!(
                        "a line is longer than {LENGTH_MAX} bytes"
                    )));
                }
            }
        }
        if !send(&decoder.decode(&lines).map_err(io::Error::other)?) {
            return Ok(());
        }
    }
}
