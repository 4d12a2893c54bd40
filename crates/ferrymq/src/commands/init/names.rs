//! Checks `--qmgrs`. The names also become those of transmission queues, channels and certificates.

use ferrymq_types::{ChannelName, QueueManagerName};

use crate::cli::NODES_MAX;

/// First parts of the names that the definitions of `init` use for other things.
const RESERVED: [&str; 5] = ["ANY", "BACKOUT", "DEAD", "ORDERS", "SYSTEM"];

/// The number of nodes that `names` stand for, if any are given. `are_linked`: each pair gets a sender channel.
pub(super) fn check(names: &[QueueManagerName], are_linked: bool) -> Result<Option<u8>, String> {
    let Ok(count @ 0..=NODES_MAX) = u8::try_from(names.len()) else {
        return Err(format!(
            "{} names are given, but the limit is {NODES_MAX}; add more later with `ferrymq qmgr create`",
            names.len()
        ));
    };
    for (index, name) in names.iter().enumerate() {
        let text = name.as_str();
        let is_plain = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || "._".contains(c);
        if !text.starts_with(|c: char| c.is_ascii_uppercase()) || !text.chars().all(is_plain) {
            return Err(format!(
                "{name} must begin with a capital letter, followed by capital letters, digits, dots and underscores"
            ));
        }
        let first = text.split('.').next().unwrap_or(text);
        if RESERVED.contains(&first) || text.contains(".TO.") {
            return Err(format!(
                "{name} could be confused with another object that init defines; choose another name"
            ));
        }
        for other in &names[..index] {
            if other == name {
                return Err(format!("{name} is given twice; the names must differ"));
            }
            let channel = format!("{other}.TO.{name}");
            if are_linked && channel.len() > ChannelName::LENGTH_MAX {
                return Err(format!(
                    "the channel name {channel} exceeds {} characters; choose shorter names",
                    ChannelName::LENGTH_MAX
                ));
            }
        }
    }
    Ok((count > 0).then_some(count))
}
