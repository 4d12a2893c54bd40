//! Statements as text: commands that parse to the same statements.

use core::fmt;

use ferrymq_objects::{
    AttributeValue, Attributes, AuthorityChange, DeleteKind, KeptKind, ObjectKind, flag_word, quote,
};

use crate::statement::{
    AuthorityQuery, ChannelCheck, ClusterNames, Display, DisplayNoun, FilterValue, MemberName,
    Pattern, Requested, RightsQuery, Statement,
};

pub(crate) fn write_attribute(
    f: &mut fmt::Formatter<'_>,
    keyword: &str,
    value: &AttributeValue,
) -> fmt::Result {
    match value {
        AttributeValue::Number(n) => write!(f, " {keyword}({n})"),
        AttributeValue::Text(t) if t.is_empty() => write!(f, " {keyword}(' ')"),
        AttributeValue::Text(t) => write!(f, " {keyword}({})", quote(t)),
        AttributeValue::Word(w) => write!(f, " {keyword}({w})"),
        AttributeValue::Flag(on) => write!(f, " {}", flag_word(keyword, *on)),
        AttributeValue::List(items) if items.is_empty() => write!(f, " {keyword}(' ')"),
        AttributeValue::List(items) => {
            let items: Vec<String> = items.iter().map(|i| quote(i)).collect();
            write!(f, " {keyword}({})", items.join(","))
        }
    }
}

fn write_attributes(f: &mut fmt::Formatter<'_>, attributes: &Attributes) -> fmt::Result {
    attributes
        .iter()
        .try_for_each(|(k, v)| write_attribute(f, k, v))
}

/// Writes a clause if it applies.
fn write_if(f: &mut fmt::Formatter<'_>, applies: bool, clause: &str) -> fmt::Result {
    if applies {
        write!(f, " {clause}")
    } else {
        Ok(())
    }
}

fn write_object(
    f: &mut fmt::Formatter<'_>,
    verb: &str,
    kind: ObjectKind,
    name: &str,
) -> fmt::Result {
    // Its one command replaces what is there.
    let verb = if kind == ObjectKind::Kept(KeptKind::Policy) {
        "SET"
    } else {
        verb
    };
    write!(f, "{verb} {}({})", kind.noun(), quote(name))?;
    match kind.channel_type() {
        Some(of_type) => write!(f, " CHLTYPE({of_type})"),
        None => Ok(()),
    }
}

impl fmt::Display for Statement {
    /// A command that parses to the same statement.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Define {
                kind,
                name,
                attributes,
                like,
                replace,
            } => {
                write_object(f, "DEFINE", *kind, name)?;
                if let Some(like) = like {
                    write!(f, " LIKE({})", quote(like))?;
                }
                write_attributes(f, attributes)?;
                let is_set = *kind == ObjectKind::Kept(KeptKind::Policy);
                write_if(f, *replace && !is_set, "REPLACE")
            }
            Self::Alter {
                kind,
                name,
                attributes,
                force,
            } => {
                write_object(f, "ALTER", *kind, name)?;
                write_attributes(f, attributes)?;
                write_if(f, *force, "FORCE")
            }
            Self::AlterQueueManager { attributes, force } => {
                f.write_str("ALTER QMGR")?;
                write_attributes(f, attributes)?;
                write_if(f, *force, "FORCE")
            }
            Self::Delete {
                kind,
                name,
                purge,
                ignore_state,
                keep_authorities,
            } => {
                let noun = match kind {
                    DeleteKind::Kind(kind) => kind.noun(),
                    DeleteKind::Channel => "CHANNEL",
                };
                write!(f, "DELETE {noun}({})", quote(name))?;
                let of_clients = DeleteKind::Kind(ObjectKind::Kept(KeptKind::ClientConnection));
                write_if(f, *kind == of_clients, "CHLTABLE(CLNTTAB)")?;
                write_if(f, *purge, "PURGE")?;
                write_if(f, *keep_authorities, "AUTHREC(NO)")?;
                write_if(f, *ignore_state, "IGNSTATE(YES)")
            }
            Self::ChangeAuthorities {
                profile,
                entities,
                change,
            } => {
                let verb = match change {
                    AuthorityChange::Set { .. } => "SET",
                    AuthorityChange::Delete => "DELETE",
                };
                let (object, profile) = (profile.object().type_word(), quote(profile.as_str()));
                write!(f, "{verb} AUTHREC PROFILE({profile}) OBJTYPE({object})")?;
                if let Some(first) = entities.first() {
                    let names: Vec<String> = entities.iter().map(|e| quote(e.name())).collect();
                    write!(f, " {}({})", first.type_word(), names.join(","))?;
                }
                let AuthorityChange::Set { add, remove } = change else {
                    return Ok(());
                };
                for (keyword, list) in [("AUTHADD", add), ("AUTHRMV", remove)] {
                    let words: Vec<&str> = list.iter().map(|a| a.type_word()).collect();
                    if !words.is_empty() {
                        write!(f, " {keyword}({})", words.join(","))?;
                    }
                }
                write_if(f, add.is_empty() && remove.is_empty(), "AUTHADD(NONE)")?;
                Ok(())
            }
            Self::Display(display) => display.fmt(f),
            Self::DisplayAuthorities(query) => query.fmt(f),
            Self::DisplayRights(query) => query.fmt(f),
            Self::StartListener { name } => write!(f, "START LISTENER({})", quote(name)),
            Self::StopListener { name } => write!(f, "STOP LISTENER({})", quote(name)),
            Self::StartChannel { name, ignore_state } => {
                write!(f, "START CHANNEL({})", quote(name.as_str()))?;
                write_if(f, *ignore_state, "IGNSTATE(YES)")
            }
            Self::StopChannel {
                name,
                mode,
                status,
                connection_name,
                queue_manager,
                ignore_state,
            } => {
                write!(f, "STOP CHANNEL({})", quote(name.as_str()))?;
                write!(f, " MODE({}) STATUS({})", mode.word(), status.word())?;
                if let Some(connection) = connection_name {
                    write!(f, " CONNAME({})", quote(connection))?;
                }
                if let Some(name) = queue_manager {
                    write!(f, " QMNAME({})", quote(name.as_str()))?;
                }
                write_if(f, *ignore_state, "IGNSTATE(YES)")
            }
            Self::ResetChannel { name, number } => {
                write!(
                    f,
                    "RESET CHANNEL({}) SEQNUM({number})",
                    quote(name.as_str())
                )
            }
            Self::ResolveChannel {
                name,
                action,
                last_batch,
            } => {
                let (name, action) = (quote(name.as_str()), action.word());
                write!(f, "RESOLVE CHANNEL({name}) ACTION({action})")?;
                match last_batch {
                    Some(id) => write!(f, " LUWID({})", id.to_string().to_ascii_uppercase()),
                    None => Ok(()),
                }
            }
            Self::PingChannel { name, data_length } => write!(
                f,
                "PING CHANNEL({}) DATALEN({data_length})",
                quote(name.as_str())
            ),
            Self::SetChannelRule {
                profile,
                rule_type,
                attributes,
                change,
            } => {
                let of_type = rule_type.type_word();
                write!(f, "SET CHLAUTH({}) TYPE({of_type})", quote(profile))?;
                write_attributes(f, attributes)?;
                write!(f, " ACTION({})", change.type_word())
            }
            Self::CheckChannel { channel, check } => {
                let channel = quote(channel.as_str());
                write!(f, "DISPLAY CHLAUTH({channel}) MATCH(RUNCHECK)")?;
                check.fmt(f)
            }
            Self::RefreshSecurity => f.write_str("REFRESH SECURITY"),
            Self::Suspension {
                suspend,
                clusters,
                force,
            } => {
                f.write_str(if *suspend {
                    "SUSPEND QMGR"
                } else {
                    "RESUME QMGR"
                })?;
                match clusters {
                    ClusterNames::One(name) => write!(f, " CLUSTER({})", quote(name.as_str()))?,
                    ClusterNames::List(name) => write!(f, " CLUSNL({})", quote(name.as_str()))?,
                }
                write_if(f, *force, "MODE(FORCE)")
            }
            Self::RefreshCluster => f.write_str("REFRESH CLUSTER(*)"),
            Self::RemoveFromCluster {
                cluster,
                member,
                queues,
            } => {
                let cluster = quote(cluster.as_str());
                write!(f, "RESET CLUSTER({cluster}) ACTION(FORCEREMOVE)")?;
                match member {
                    MemberName::Name(name) => write!(f, " QMNAME({})", quote(name.as_str()))?,
                    MemberName::Id(id) => write!(f, " QMID({})", quote(id))?,
                }
                write!(f, " QUEUES({})", if *queues { "YES" } else { "NO" })
            }
            Self::ClearQueue { name } => write!(f, "CLEAR QLOCAL({})", quote(name.as_str())),
            Self::MoveQueue { from, to, add } => write!(
                f,
                "MOVE QLOCAL({}) TOQLOCAL({}) TYPE({})",
                quote(from.as_str()),
                quote(to.as_str()),
                if *add { "ADD" } else { "MOVE" }
            ),
            Self::ClearTopic { topic } => {
                write!(f, "CLEAR TOPICSTR({}) CLRTYPE(RETAINED)", quote(topic))
            }
            Self::StopConnection { id } => write!(f, "STOP CONN({id:016X})"),
            Self::PingQueueManager => f.write_str("PING QMGR"),
            Self::End => f.write_str("END"),
            Self::NotSupported { what } => f.write_str(what),
        }
    }
}

impl fmt::Display for AuthorityQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DISPLAY AUTHREC")?;
        if let Some(profile) = &self.profile {
            write!(f, " PROFILE({})", quote(profile))?;
        }
        if let Some(object) = self.object {
            write!(f, " OBJTYPE({})", object.type_word())?;
        }
        if let Some(entity) = &self.entity {
            write!(f, " {}({})", entity.type_word(), quote(entity.name()))?;
        }
        write_if(f, self.exact, "MATCH(EXACT)")?;
        self.requested.iter().try_for_each(|k| write!(f, " {k}"))
    }
}

impl fmt::Display for RightsQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DISPLAY ENTAUTH OBJTYPE({})", self.object.type_word())?;
        if !self.name.is_empty() {
            write!(f, " OBJNAME({})", quote(&self.name))?;
        }
        let mut entities = self.entities.iter();
        entities.try_for_each(|e| write!(f, " {}({})", e.type_word(), quote(e.name())))
    }
}

impl fmt::Display for ChannelCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            ("ADDRESS", &self.address),
            ("CLNTUSER", &self.client_user),
            ("QMNAME", &self.queue_manager),
            ("SSLPEER", &self.peer_name),
            ("SSLCERTI", &self.issuer_name),
        ];
        let mut given = parts.into_iter().filter(|(_, text)| !text.is_empty());
        given.try_for_each(|(keyword, text)| write!(f, " {keyword}({})", quote(text)))
    }
}

impl fmt::Display for Display {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = quote(&self.name.to_string());
        match self.noun {
            DisplayNoun::Queue { kind: None } => write!(f, "DISPLAY QUEUE({name})")?,
            DisplayNoun::Queue { kind: Some(kind) } => {
                write!(f, "DISPLAY {}({name})", kind.noun())?
            }
            DisplayNoun::ClusterQueue { own: false } => write!(f, "DISPLAY QCLUSTER({name})")?,
            DisplayNoun::ClusterQueue { own: true } => {
                write!(f, "DISPLAY QUEUE({name}) CLUSINFO")?;
            }
            DisplayNoun::ClusterQueueManager => write!(f, "DISPLAY CLUSQMGR({name})")?,
            DisplayNoun::Channel { kind: None } => write!(f, "DISPLAY CHANNEL({name})")?,
            DisplayNoun::Channel { kind: Some(kind) } => {
                write!(f, "DISPLAY CHANNEL({name}) CHLTYPE({})", kind.type_word())?;
            }
            DisplayNoun::Process => write!(f, "DISPLAY PROCESS({name})")?,
            DisplayNoun::Redelivery { effective: false } => {
                write!(f, "DISPLAY REDELIVERY({name})")?;
            }
            DisplayNoun::Redelivery { effective: true } => {
                return write!(f, "DISPLAY REDELIVERY('*') EFFECTIVE({name})");
            }
            DisplayNoun::DeadLetterRule => write!(f, "DISPLAY DLQRULE({name})")?,
            DisplayNoun::QueueManager => f.write_str("DISPLAY QMGR")?,
            DisplayNoun::ChannelRule { rule_type } => {
                write!(f, "DISPLAY CHLAUTH({name})")?;
                if let Some(rule_type) = rule_type {
                    write!(f, " TYPE({})", rule_type.type_word())?;
                }
                // A pattern would be read as the beginning of profiles.
                if let Pattern::Exact(_) = self.name {
                    f.write_str(" MATCH(EXACT)")?;
                }
            }
            DisplayNoun::Kept { kind, of_type } => {
                write!(f, "DISPLAY {}({name})", kind.word())?;
                if let (Some(spec), Some(of_type)) = (kind.type_attribute(), of_type) {
                    write!(f, " {}({of_type})", spec.keyword)?;
                }
            }
            DisplayNoun::QueueStatus => write!(f, "DISPLAY QSTATUS({name})")?,
            DisplayNoun::QueueHandles => write!(f, "DISPLAY QSTATUS({name}) TYPE(HANDLE)")?,
            DisplayNoun::ChannelStatus { view } => {
                write!(f, "DISPLAY CHSTATUS({name}) {}", view.word())?;
            }
            DisplayNoun::TopicStatus { view } => {
                write!(f, "DISPLAY TPSTATUS({name}) TYPE({})", view.word())?;
            }
            DisplayNoun::SubscriptionStatus => write!(f, "DISPLAY SBSTATUS({name})")?,
            DisplayNoun::QueueManagerStatus => f.write_str("DISPLAY QMSTATUS")?,
            DisplayNoun::ApplicationStatus { view } => {
                write!(f, "DISPLAY APSTATUS({name}) TYPE({})", view.word())?
            }
            DisplayNoun::Connection => write!(f, "DISPLAY CONN({name})")?,
            DisplayNoun::ConnectionHandles => write!(f, "DISPLAY CONN({name}) TYPE(HANDLE)")?,
            DisplayNoun::ListenerStatus => write!(f, "DISPLAY LSSTATUS({name})")?,
        }
        if let Some(connection) = &self.connection_name {
            write!(f, " CONNAME({})", quote(connection))?;
        }
        if let Some(queue) = &self.transmission_queue {
            write!(f, " XMITQ({})", quote(queue))?;
        }
        if let Some(filter) = &self.filter {
            write!(f, " WHERE({} {} ", filter.keyword, filter.operator.word())?;
            match &filter.value {
                FilterValue::Number(n) => write!(f, "{n})")?,
                FilterValue::Text(t) => write!(f, "{})", quote(t))?,
            }
        }
        match &self.requested {
            Requested::Unsaid => {}
            Requested::All => f.write_str(" ALL")?,
            Requested::These(keywords) => keywords.iter().try_for_each(|k| write!(f, " {k}"))?,
        }
        self.missing.iter().try_for_each(|k| write!(f, " {k}"))
    }
}
