//! Settings that restrict access in IBM MQ and that FerryMQ cannot enforce. The channel or queue that they guard admits nobody.

use core::fmt;

use ferrymq_objects::{Attributes, Channel, ChannelBase, KeptKind, KeptName, QueueManager};
use ferrymq_types::QueueName;

/// A keyword, the value that clears it, and why it cannot be enforced.
type Setting = (&'static str, &'static str, &'static str);

const NO_EXITS: &str = "FerryMQ does not run channel exits";
const NO_POLICIES: &str = "FerryMQ does not sign or encrypt messages";

const OF_CHANNELS: [Setting; 6] = [
    ("SCYEXIT", "' '", NO_EXITS),
    ("MSGEXIT", "' '", NO_EXITS),
    ("SENDEXIT", "' '", NO_EXITS),
    ("RCVEXIT", "' '", NO_EXITS),
    ("SPLPROT", "PASSTHRU", NO_POLICIES),
    ("USECLTID", "NO", "an AMQP client id is not verified"),
];

const OF_QUEUE_MANAGERS: [Setting; 3] = [
    ("SSLFIPS", "NO", "FerryMQ has no FIPS mode"),
    ("SUITEB", "NONE", "FerryMQ has no Suite B mode"),
    (
        "SSLCRLNL",
        "' '",
        "FerryMQ reads revocation lists from tls.crl, not from LDAP or OCSP",
    ),
];

/// A restriction that cannot be enforced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unenforceable {
    /// The setting and the reason.
    pub cause: String,
    /// The MQSC command that removes the restriction.
    pub remedy: String,
}

impl fmt::Display for Unenforceable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}; to remove the restriction: {}",
            self.cause, self.remedy
        )
    }
}

impl core::error::Error for Unenforceable {}

/// Checks that every restriction on a channel can be enforced, those of its queue manager included.
///
/// # Errors
/// The first that cannot.
pub fn check_channel_enforceable(
    objects: &QueueManager,
    channel: &ChannelBase,
) -> Result<(), Unenforceable> {
    check(&OF_CHANNELS, &channel.kept, || {
        let defined = objects.channels.get(&channel.name);
        // An automatic cluster sender takes its attributes from the partner's cluster receiver.
        let kind = defined.map_or("CLUSRCVR", Channel::type_word);
        format!("CHANNEL('{}') CHLTYPE({kind})", channel.name)
    })?;
    check(&OF_QUEUE_MANAGERS, &objects.attributes.kept, || {
        "QMGR".to_owned()
    })
}

/// `kept` holds only the attributes that differ from their defaults.
fn check(
    settings: &[Setting],
    kept: &Attributes,
    object: impl FnOnce() -> String,
) -> Result<(), Unenforceable> {
    let found = settings
        .iter()
        .find(|(keyword, ..)| kept.get(keyword).is_some());
    let Some((keyword, cleared, why)) = found else {
        return Ok(());
    };
    let object = object();
    Err(Unenforceable {
        cause: format!("{keyword} of {object} cannot be enforced: {why}"),
        remedy: format!("ALTER {object} {keyword}({cleared})"),
    })
}

/// Checks that no security policy (`SET POLICY`) requires the messages of a queue to be signed or encrypted.
///
/// # Errors
/// The policy that does.
pub fn check_queue_enforceable(
    objects: &QueueManager,
    queue: &QueueName,
) -> Result<(), Unenforceable> {
    let queue = queue.mq_name();
    let name = KeptName::new(KeptKind::Policy, queue).ok();
    let policy = name.and_then(|name| objects.kept.get(&name));
    let sets = |keyword| policy.is_some_and(|policy| policy.kept.get(keyword).is_some());
    if sets("SIGNALG") || sets("ENCALG") {
        return Err(Unenforceable {
            cause: format!("POLICY('{queue}') cannot be enforced: {NO_POLICIES}"),
            remedy: format!("DELETE POLICY('{queue}')"),
        });
    }
    Ok(())
}
