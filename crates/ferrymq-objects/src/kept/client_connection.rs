//! The attribute table of `CLNTCONN` objects.

use ferrymq_types::AttributeValue;

use super::{KeptObject, KindMessages, KindTable};
use crate::attribute::AttributeForm;
use crate::channel::attributes::{EXIT, HEADERS, MESSAGES};
use crate::kind::{KeptKind, ObjectKind};
use crate::table::forms::{DESCRIPTION, MESSAGE_LENGTH, NINES, number, number_or, text, words};
use crate::table::{NoEffect, attributes};

const CLIENTS: NoEffect = NoEffect::missed(
    "it is left out of the client channel definition table, because no FerryMQ client uses it",
);

/// It shares its noun with the other channels, but not their name space.
///
/// Source: IBM MQ, "DEFINE CHANNEL", client-connection channel.
pub(super) static KIND: KindTable = KindTable {
    type_keyword: None,
    rows: ROWS,
    messages: KindMessages {
        created: ("AMQ8014I", "FerryMQ channel created."),
        changed: ("AMQ8016I", "FerryMQ channel changed."),
        deleted: ("AMQ8015I", "FerryMQ channel deleted."),
        displayed: "AMQ8414I: Display Channel details.",
    },
    no_effect: None,
};

const RECONNECTION: AttributeForm = words(&["NO", "YES", "QMGR", "DISABLED"]);

attributes! {
    KeptObject, &[ObjectKind::Kept(KeptKind::ClientConnection)];
    AFFINITY: words(&["PREFERRED", "NONE"]) => sparse("PREFERRED");
    CERTLABL: text(64) => sparse("");
    CLNTWGHT: number(0, 99) => sparse("0");
    COMPHDR: HEADERS => ignored("NONE", CLIENTS);
    COMPMSG: MESSAGES => ignored("NONE", CLIENTS);
    CONNAME: AttributeForm::ConnectionName => sparse("");
    DEFRECON: RECONNECTION => sparse("NO");
    DESCR: DESCRIPTION => sparse("");
    HBINT: number(0, 999_999) => ignored("300", CLIENTS);
    KAINT: number_or("AUTO", 0, 99_999) => ignored("AUTO", CLIENTS);
    LOCLADDR: text(48) => ignored("", CLIENTS);
    MAXMSGL: MESSAGE_LENGTH => sparse("4194304");
    MODENAME: text(8) => ignored("", CLIENTS);
    PASSWORD: AttributeForm::Secret => ignored("", CLIENTS);
    QMNAME: text(48) => sparse("");
    RCVDATA: EXIT => ignored("", CLIENTS);
    RCVEXIT: EXIT => ignored("", CLIENTS);
    SCYDATA: text(32) => ignored("", CLIENTS);
    SCYEXIT: EXIT => ignored("", CLIENTS);
    SENDDATA: EXIT => ignored("", CLIENTS);
    SENDEXIT: EXIT => ignored("", CLIENTS);
    SHARECNV: NINES => ignored("10", CLIENTS);
    SSLCIPH: text(64) => sparse("");
    SSLPEER: text(1024) => sparse("");
    TPNAME: text(64) => ignored("", CLIENTS);
    TRPTYPE: words(&["TCP"]) => descriptive("TCP");
    USERID: text(12) => ignored("", CLIENTS);
}

/// The attributes of a client-connection channel that go into the CCDT. Blank values are empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClientConnection<'a> {
    /// `CONNAME`.
    pub connection_name: &'a str,
    /// `QMNAME`.
    pub queue_manager: &'a str,
    /// `DESCR`.
    pub description: &'a str,
    /// `AFFINITY`.
    pub affinity: &'a str,
    /// `CLNTWGHT`.
    pub weight: u32,
    /// `DEFRECON`.
    pub default_reconnect: &'a str,
    /// `MAXMSGL`, unless it is the default.
    pub max_message_length: Option<u32>,
    /// `SSLCIPH`.
    pub ssl_cipher: &'a str,
    /// `SSLPEER`.
    pub ssl_peer_name: &'a str,
    /// `CERTLABL`.
    pub certificate_label: &'a str,
}

impl KeptObject {
    /// Its attributes, if it is a client-connection channel.
    #[must_use]
    pub fn client_connection(&self) -> Option<ClientConnection<'_>> {
        let kept = &self.kept;
        (self.name.kind() == KeptKind::ClientConnection).then(|| ClientConnection {
            connection_name: keys::CONNAME.text(kept).trim(),
            queue_manager: keys::QMNAME.text(kept).trim(),
            description: keys::DESCR.text(kept).trim(),
            affinity: keys::AFFINITY.text(kept).trim(),
            weight: keys::CLNTWGHT.number(kept),
            default_reconnect: keys::DEFRECON.text(kept).trim(),
            max_message_length: keys::MAXMSGL.get(kept).and_then(AttributeValue::as_u32),
            ssl_cipher: keys::SSLCIPH.text(kept).trim(),
            ssl_peer_name: keys::SSLPEER.text(kept).trim(),
            certificate_label: keys::CERTLABL.text(kept).trim(),
        })
    }
}
