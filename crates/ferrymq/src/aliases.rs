//! IBM's command names: started by a link with such a name, the program takes IBM's words.

use std::ffi::OsString;
use std::path::Path;

use crate::failure::{Exit, Failure, cannot};

/// A command of IBM MQ, and what does the same here.
struct Alias {
    name: &'static str,
    /// Words that the native command begins with.
    native: &'static str,
    /// What stands there without an option, one after another: as it is, or behind an option. The queue manager comes last.
    words: &'static [&'static str],
    /// Options: whether they have a value, and what they are here; empty is nothing, since it is so anyway.
    options: &'static [(&'static str, bool, &'static str)],
}

const QUEUE_MANAGER: (&str, bool, &str) = ("-m", true, "-m");

/// Source: IBM MQ, "IBM MQ control commands reference" and "Sample programs".
const ALIASES: [Alias; 7] = [
    Alias {
        name: "runmqsc",
        native: "mqsc",
        words: &["-m"],
        options: &[("-v", false, "-v"), ("-f", true, "-f"), QUEUE_MANAGER],
    },
    Alias {
        name: "dmpmqcfg",
        native: "config export",
        words: &[],
        options: &[QUEUE_MANAGER, ("-a", false, "")],
    },
    Alias {
        name: "runmqdlq",
        native: "dlq run -f -",
        words: &["", "-m"],
        options: &[],
    },
    Alias {
        name: "amqsput",
        native: "put --lines",
        words: &["", "-m"],
        options: &[],
    },
    Alias {
        name: "amqsget",
        native: "get --count all --wait 15s",
        words: &["", "-m"],
        options: &[],
    },
    Alias {
        name: "amqsbcg",
        native: "browse --hex",
        words: &["", "-m"],
        options: &[],
    },
    Alias {
        name: "mqrc",
        native: "rc",
        words: &[""],
        options: &[],
    },
];

/// Words of this program, and an exit code that is none for what was said.
type Native = (Vec<OsString>, Option<Exit>);

/// What was said under a name of IBM MQ, in the words of this program. `None`: it has its own name.
///
/// # Errors
/// What is not understood.
pub(crate) fn native(mut said: impl Iterator<Item = OsString>) -> Option<Result<Native, String>> {
    let program = said.next()?;
    let name = Path::new(&program).file_name()?;
    let alias = ALIASES.iter().find(|alias| name == alias.name)?;
    Some(alias.translate(said))
}

impl Alias {
    fn translate(&self, mut said: impl Iterator<Item = OsString>) -> Result<Native, String> {
        let (name, native) = (self.name, self.native);
        let wrong = |word: &OsString, what: &str| {
            let word = word.display();
            format!("{name}: {word} {what}; see ferrymq {native} --help")
        };
        let mut words: Vec<OsString> = vec!["ferrymq".into()];
        words.extend(native.split(' ').map(OsString::from));
        let mut places = self.words.iter();
        while let Some(word) = said.next() {
            let text = word.to_str().unwrap_or_default();
            let (has_value, option) = if text.len() > 1 && text.starts_with('-') {
                let known = self.options.iter().find(|(option, ..)| *option == text);
                let known = known.ok_or_else(|| wrong(&word, "is not a supported option"))?;
                (known.1.then(|| said.next()), known.2)
            } else {
                let place = places
                    .next()
                    .ok_or_else(|| wrong(&word, "is an unexpected argument"))?;
                (Some(Some(word.clone())), *place)
            };
            words.extend((!option.is_empty()).then(|| option.into()));
            if let Some(value) = has_value {
                words.push(value.ok_or_else(|| wrong(&word, "needs a value"))?);
            }
        }
        // An empty queue is no failure there.
        let fine = (name == "amqsget").then_some(Exit::NoMessage);
        Ok((words, fine))
    }
}

/// Makes a link of each name in a directory; says which.
pub(crate) fn install(directory: &Path) -> Result<Vec<&'static str>, Failure> {
    let program = std::env::current_exe().map_err(|error| {
        Failure::System(format!("cannot locate the ferrymq executable: {error}"))
    })?;
    std::fs::create_dir_all(directory).map_err(cannot("link", directory))?;
    let path_of = |alias: &Alias| directory.join(alias.name);
    // Whoever has the real ones keeps them: all or none.
    for alias in &ALIASES {
        let path = path_of(alias);
        let target = std::fs::read_link(&path);
        if path.symlink_metadata().is_ok() && target.ok().as_ref() != Some(&program) {
            let text = format!(
                "{} already exists, so no links were created; remove it or choose another directory",
                path.display()
            );
            return Err(Failure::Usage(text));
        }
    }
    for alias in &ALIASES {
        let path = path_of(alias);
        match std::os::unix::fs::symlink(&program, &path) {
            Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists => {
                return Err(cannot("link", &path)(error));
            }
            Ok(()) | Err(_) => {}
        }
    }
    Ok(ALIASES.iter().map(|alias| alias.name).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(said: &str) -> Result<String, String> {
        let (words, _) = native(said.split(' ').map(OsString::from)).expect("an alias")?;
        let words = words.into_iter().map(|word| word.into_string().unwrap());
        Ok(words.collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn words_of_ibm_mq_become_ours() {
        for (said, expected) in [
            ("/opt/bin/runmqsc QM1", "ferrymq mqsc -m QM1"),
            ("runmqsc", "ferrymq mqsc"),
            (
                "runmqsc -f a.mqsc -v QM1",
                "ferrymq mqsc -f a.mqsc -v -m QM1",
            ),
            ("dmpmqcfg -m QM1 -a", "ferrymq config export -m QM1"),
            ("runmqdlq DLQ QM1", "ferrymq dlq run -f - DLQ -m QM1"),
            ("amqsput Q QM1", "ferrymq put --lines Q -m QM1"),
            ("amqsbcg Q", "ferrymq browse --hex Q"),
            ("mqrc 2053", "ferrymq rc 2053"),
        ] {
            assert_eq!(words(said).as_deref(), Ok(expected), "{said}");
        }
        for (said, expected) in [
            (
                "runmqsc -x",
                "runmqsc: -x is not a supported option; see ferrymq mqsc --help",
            ),
            (
                "runmqsc -f",
                "runmqsc: -f needs a value; see ferrymq mqsc --help",
            ),
            (
                "mqrc 1 2",
                "mqrc: 2 is an unexpected argument; see ferrymq rc --help",
            ),
        ] {
            assert_eq!(words(said).unwrap_err(), expected, "{said}");
        }
    }

    #[test]
    fn links_are_made_once_and_replace_nothing() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(install(directory.path()).unwrap().len(), ALIASES.len());
        assert_eq!(install(directory.path()).unwrap().len(), ALIASES.len());
        let real = directory.path().join("runmqsc");
        std::fs::remove_file(&real).unwrap();
        std::fs::write(&real, "the real one").unwrap();
        assert!(install(directory.path()).is_err());
        assert_eq!(std::fs::read_to_string(real).unwrap(), "the real one");
    }
}
