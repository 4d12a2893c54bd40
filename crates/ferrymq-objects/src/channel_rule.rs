//! Channel authentication records: who may start which inbound channel, and as which user. `CHLAUTH`.
//!
//! Source: IBM MQ, "SET CHLAUTH", "Channel authentication records".

use ferrymq_types::{AttributeValue, ChannelName, Timestamp};

use crate::attribute::{
    AttributeError, AttributeForm, AttributeProblem, AttributeSpec, Attributes,
};
use crate::kind::ObjectKind;
use crate::table::codec::{YesNo, date, time};
use crate::table::forms::{DESCRIPTION, YES_NO, one_of, text};
use crate::table::{Declaration, NoEffect, Row, Tabled, attributes, find, reasons, stored, words};

/// Users of one `BLOCKUSER` record, addresses of one `BLOCKADDR` record. Source: IBM MQ allows 100 users.
pub const RULE_LIST_MAX: usize = 256;

/// Records of one profile.
pub const RULES_OF_PROFILE_MAX: usize = 4096;

/// What a record does, and by what it recognises a partner. `TYPE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ChannelRuleType {
    /// `BLOCKADDR`: these addresses may use no channel.
    BlockAddress,
    /// `BLOCKUSER`: these users may not use the channel.
    BlockUser,
    /// `SSLPEERMAP`: by the name in the partner's certificate.
    PeerName,
    /// `ADDRESSMAP`: by its address.
    Address,
    /// `USERMAP`: by the user that a client says it is; of message channels never.
    ClientUser,
    /// `QMGRMAP`: by the name of the partner queue manager; of clients never.
    QueueManager,
}

/// Which user a partner becomes that a record recognises. `USERSRC`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum UserSource {
    /// `MAP`: the one that `MCAUSER` of the record names.
    #[default]
    Map,
    /// `CHANNEL`: the one that it would be without a record.
    Channel,
    /// `NOACCESS`: none; it is refused.
    NoAccess,
}

/// Whether a partner has to give a password. `CHCKCLNT`.
///
/// It can only tighten `CHCKCLNT` of the queue manager's `CONNAUTH` object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum CheckClient {
    /// `ASQMGR`: as the queue manager says.
    #[default]
    AsQueueManager,
    /// `REQDADM`: who may administer.
    Administrators,
    /// `REQUIRED`: everybody.
    Required,
}

words!(CheckClient: "ASQMGR" = AsQueueManager, "REQDADM" = Administrators, "REQUIRED" = Required);
words!(ChannelRuleType in "TYPE": "BLOCKADDR" = BlockAddress, "BLOCKUSER" = BlockUser, "SSLPEERMAP" = PeerName,
    "ADDRESSMAP" = Address, "USERMAP" = ClientUser, "QMGRMAP" = QueueManager);
words!(UserSource in "USERSRC": "MAP" = Map, "CHANNEL" = Channel, "NOACCESS" = NoAccess);

impl ChannelRuleType {
    /// Whether it maps partners to users; the others block.
    #[must_use]
    pub const fn is_map(self) -> bool {
        match self {
            Self::BlockAddress | Self::BlockUser => false,
            Self::PeerName | Self::Address | Self::ClientUser | Self::QueueManager => true,
        }
    }

    /// The attribute without which there is no record of this type.
    const fn required(self) -> &'static str {
        match self {
            Self::BlockAddress => "ADDRLIST",
            Self::BlockUser => "USERLIST",
            Self::PeerName => "SSLPEER",
            Self::Address => "ADDRESS",
            Self::ClientUser => "CLNTUSER",
            Self::QueueManager => "QMNAME",
        }
    }
}

/// A channel authentication record.
///
/// The texts are as they were given: whether an address or a distinguished name makes sense is checked by whoever takes the command,
/// and a text that makes none matches nobody and blocks everybody.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChannelRule {
    /// The channels: a name, or a pattern with `*` anywhere.
    pub profile: String,
    /// `TYPE`.
    pub rule_type: ChannelRuleType,
    /// `ADDRESS`: of the partner; blank is any.
    pub address: String,
    /// `SSLPEER`: the partner's subject.
    pub peer_name: String,
    /// `SSLCERTI`: the issuer of its certificate; blank is any.
    pub issuer_name: String,
    /// `CLNTUSER`.
    pub client_user: String,
    /// `QMNAME`, perhaps with a `*` at its end.
    pub queue_manager: String,
    /// `ADDRLIST`.
    pub addresses: Vec<String>,
    /// `USERLIST`; `*MQADMIN` is every administrator of the node.
    pub users: Vec<String>,
    /// `USERSRC`.
    pub user_source: UserSource,
    /// `MCAUSER`.
    pub mca_user: String,
    /// `CHCKCLNT`.
    pub check_client: CheckClient,
    /// `WARN(YES)`: the record logs its matches and changes no decision.
    pub warn: bool,
    /// `DESCR`, at most 64 characters.
    pub description: String,
    /// `CUSTOM`: kept for what scripts write; it says nothing.
    pub custom: String,
    /// `ALTDATE`, `ALTTIME`.
    pub altered: Timestamp,
}

/// What `SET CHLAUTH` does with a record. `ACTION`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum RuleChange {
    /// `ADD`: a new record; of a record that blocks, more users or addresses.
    #[default]
    Add,
    /// `REPLACE`: a new record, or this one in place of the one that is there.
    Replace,
    /// `REMOVE`: the record; of a record that blocks, these users or addresses.
    Remove,
    /// `REMOVEALL`: every record of the type and the profile.
    RemoveAll,
}

words!(RuleChange in "ACTION": "ADD" = Add, "REPLACE" = Replace, "REMOVE" = Remove, "REMOVEALL" = RemoveAll);

/// Why a record cannot be set or removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ChannelRuleProblem {
    /// There is one like it.
    Exists,
    /// There is none like it.
    NotFound,
    /// The profile has as many records as it may have.
    TooMany,
}

const LIST: AttributeForm = AttributeForm::List {
    items: RULE_LIST_MAX,
    item: 264,
};
const MAPS: &[&str] = &["SSLPEERMAP", "ADDRESSMAP", "USERMAP", "QMGRMAP"];

// In the order of display.
attributes! {
    ChannelRule, &[];
    DESCR: DESCRIPTION => field(description);
    CUSTOM: text(128) => field(custom);
    ADDRLIST: LIST => field(addresses).only_for(&["BLOCKADDR"]);
    USERLIST: LIST => field(users).only_for(&["BLOCKUSER"]);
    CLNTUSER: text(64) => field(client_user).only_for(&["USERMAP"]);
    QMNAME: text(48) => field(queue_manager).only_for(&["QMGRMAP"]);
    SSLPEER: text(1024) => field(peer_name).only_for(&["SSLPEERMAP"]);
    SSLCERTI: text(1024) => field(issuer_name).only_for(&["SSLPEERMAP"]);
    ADDRESS: text(264) => field(address).only_for(MAPS);
    USERSRC: one_of::<UserSource>() => field(user_source).only_for(MAPS);
    MCAUSER: text(64) => field(mca_user).only_for(MAPS);
    CHCKCLNT: one_of::<CheckClient>() => field(check_client).only_for(MAPS);
    WARN: YES_NO => field(warn as YesNo);
}

impl Tabled for ChannelRule {
    const NOT_SUPPORTED: &'static [&'static str] = &["CMDSCOPE"];

    fn rows(_: Option<ObjectKind>) -> impl Iterator<Item = &'static Row<Self>> {
        ROWS.iter()
    }

    fn object_kind(&self) -> Option<ObjectKind> {
        None
    }

    fn has(&self, attribute: &Declaration) -> bool {
        is_of_type(attribute, Some(self.rule_type))
    }
}

fn is_of_type(attribute: &Declaration, rule_type: Option<ChannelRuleType>) -> bool {
    attribute.types.is_empty()
        || rule_type.is_none_or(|it| attribute.types.contains(&it.type_word()))
}

/// Why the attribute `keyword` of a record has no effect with this value; `None` if it has one, or if the value asks for nothing.
#[must_use]
pub fn channel_rule_no_effect(keyword: &str, value: &AttributeValue) -> Option<NoEffect> {
    let asks = value.as_str().is_some_and(|text| !text.is_empty());
    (keyword == "CUSTOM" && asks).then_some(reasons::CUSTOM)
}

/// The attribute that `word`, in upper case, means in a record of a type, or of any.
///
/// # Errors
/// [`AttributeProblem`]: not known, not supported, or of another type.
pub fn channel_rule_attribute(
    rule_type: Option<ChannelRuleType>,
    word: &str,
) -> Result<&'static AttributeSpec, AttributeProblem> {
    let found = find::<ChannelRule>(None, word)?;
    is_of_type(found, rule_type)
        .then_some(&found.spec)
        .ok_or(AttributeProblem::NotApplicable)
}

/// The attributes of records of a type, or of any, in the order of display.
pub fn channel_rule_attributes(
    rule_type: Option<ChannelRuleType>,
) -> impl Iterator<Item = &'static AttributeSpec> {
    let all = ROWS.iter().map(|row| &row.declaration);
    all.filter(move |it| is_of_type(it, rule_type))
        .map(|it| &it.spec)
}

/// Whether `text` may be a profile: at most 20 characters of a channel name and `*`.
#[must_use]
pub fn is_channel_profile(text: &str) -> bool {
    let plain = text.replace('*', "A");
    ChannelName::new(&plain).is_ok()
}

impl ChannelRule {
    fn new(profile: &str, rule_type: ChannelRuleType) -> Self {
        Self {
            profile: profile.to_owned(),
            rule_type,
            address: String::new(),
            peer_name: String::new(),
            issuer_name: String::new(),
            client_user: String::new(),
            queue_manager: String::new(),
            addresses: Vec::new(),
            users: Vec::new(),
            user_source: UserSource::default(),
            mca_user: String::new(),
            check_client: CheckClient::default(),
            warn: false,
            description: String::new(),
            custom: String::new(),
            altered: Timestamp::ZERO,
        }
    }

    /// A record of these attributes.
    ///
    /// # Errors
    /// [`AttributeError`]: an attribute that it does not take, or one that it must have and has not.
    pub fn from_command(
        profile: &str,
        rule_type: ChannelRuleType,
        attributes: &Attributes,
    ) -> Result<Self, AttributeError> {
        let mut rule = Self::new(profile, rule_type);
        rule.set_all(attributes)?;
        Ok(rule)
    }

    /// Whether everything is there that a record needs to be kept.
    pub(crate) fn check(&self) -> Result<(), AttributeError> {
        let required = |keyword| Err(AttributeError::new(keyword, AttributeProblem::Required));
        let identity = self.rule_type.required();
        if self.to_command().get(identity).is_none() {
            return required(identity);
        }
        match (self.rule_type.is_map(), self.user_source) {
            (true, UserSource::Map) if self.mca_user.is_empty() => required("MCAUSER"),
            (true, UserSource::Channel | UserSource::NoAccess) if !self.mca_user.is_empty() => {
                let allowed = "a blank value unless USERSRC is MAP";
                Err(AttributeError::value("MCAUSER", &self.mca_user, allowed))
            }
            (true, _) | (false, _) => Ok(()),
        }
    }

    /// Whether it is the record that `other` means: of the same type and profile, recognising the same partners.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        self.rule_type == other.rule_type
            && self.address == other.address
            && self.peer_name == other.peer_name
            && self.issuer_name == other.issuer_name
            && self.client_user == other.client_user
            && self.queue_manager == other.queue_manager
    }

    /// What `DISPLAY CHLAUTH` shows besides the profile and the type.
    #[must_use]
    pub fn displayed(&self) -> Vec<(&'static str, AttributeValue)> {
        let mut all = self.all();
        all.retain(|(keyword, _)| match *keyword {
            "MCAUSER" => self.user_source == UserSource::Map,
            "CHCKCLNT" => self.user_source != UserSource::NoAccess,
            _ => true,
        });
        all.extend([
            ("ALTDATE", date(self.altered)),
            ("ALTTIME", time(self.altered)),
        ]);
        all
    }

    /// What a command has to say to make it.
    #[must_use]
    pub fn to_command(&self) -> Attributes {
        let says_nothing = |(keyword, value): &(&str, AttributeValue)| {
            value.as_str() == Some("")
                || value.as_list().is_some_and(<[_]>::is_empty)
                || (*keyword == "CHCKCLNT" && self.check_client == CheckClient::AsQueueManager)
        };
        self.settable().filter(|it| !says_nothing(it)).collect()
    }

    /// Everything but the profile, for a snapshot: [`ChannelRule::from_attributes`] reads it back.
    #[must_use]
    pub fn to_attributes(&self) -> Attributes {
        let mut all = self.to_command();
        all.put(
            stored::TYPE,
            Some(AttributeValue::text(self.rule_type.type_word())),
        );
        all.put(stored::ALTERED, Some(stored::millis(self.altered)));
        all
    }

    /// Reads what [`ChannelRule::to_attributes`] made.
    ///
    /// # Errors
    /// [`AttributeError`] for what is not known, not allowed, or missing.
    pub fn from_attributes(profile: &str, attributes: &Attributes) -> Result<Self, AttributeError> {
        let rule_type = stored::parsed(attributes, stored::TYPE, ChannelRuleType::from_type_word)?;
        let mut rule = Self::new(profile, rule_type);
        rule.altered = stored::time(attributes, stored::ALTERED)?;
        rule.set_stored(attributes, &[stored::TYPE, stored::ALTERED])?;
        Ok(rule)
    }

    /// The records that a new queue manager has.
    ///
    /// Source: IBM MQ, "Channel authentication records". IBM MQ has a third, which keeps administrators out; ours prove who they are by
    /// a certificate that the node's configuration names.
    pub(crate) fn built_in(created: Timestamp) -> Vec<Self> {
        let by_address = |profile, user_source| Self {
            address: "*".to_owned(),
            user_source,
            description: "Default rule".to_owned(),
            altered: created,
            ..Self::new(profile, ChannelRuleType::Address)
        };
        vec![
            by_address("SYSTEM.*", UserSource::NoAccess),
            by_address("SYSTEM.ADMIN.SVRCONN", UserSource::Channel),
        ]
    }
}
