//! The commands that compare CHLAUTH records: `SET CHLAUTH` and `DISPLAY CHLAUTH MATCH(RUNCHECK)`.

use std::net::IpAddr;

use ferrymq_authority::{
    Applicant, Identity, PeerCertificateNames, admit, check_user, describe_rule,
    parse_distinguished_name, warning_rules,
};
use ferrymq_metadata::{Dependency, Preconditions};
use ferrymq_mqsc::{Answer, ChannelCheck, Statement, displayed_rule};
use ferrymq_objects::{Channel, ChannelRule, OperatorMessage, QueueManager};
use ferrymq_types::{ChannelName, DistinguishedName, ReasonCode};

use super::{Executor, made};

impl Executor<'_> {
    /// The leader checks the record against the others again, because another member may be setting one.
    pub(super) async fn set_channel_rule(&self, statement: &Statement) -> Answer {
        let Some(action) = statement.action() else {
            return Answer::failed(ReasonCode::UNEXPECTED_ERROR, self.name().as_str());
        };
        let _turn = self.server.security().rule_changes().await;
        let preconditions = Preconditions::new(
            &self.definitions(),
            self.name(),
            [Dependency::NoConflictingRule],
        );
        match self.propose(action, &preconditions).await {
            Ok(committed) => made(&committed),
            Err(answer) if answer.reason == ReasonCode::CHANGED_MEANWHILE => {
                let definitions = self.definitions();
                let objects = definitions.queue_managers.get(self.name());
                *objects
                    .and_then(|it| statement.check_against(it).err())
                    .unwrap_or(answer)
            }
            Err(answer) => *answer,
        }
    }
}

/// What the records would make of a partner, and which of them decides.
pub(super) fn check_channel(
    objects: &QueueManager,
    channel: &ChannelName,
    check: &ChannelCheck,
) -> Answer {
    let name = |keyword, text: &str| -> Result<Option<DistinguishedName>, Box<Answer>> {
        if text.is_empty() {
            return Ok(None);
        }
        let parsed = parse_distinguished_name(text);
        parsed
            .map(Some)
            .map_err(|error| Answer::invalid_value(keyword, &error.to_string()).into())
    };
    let parsed = name("SSLPEER", &check.peer_name)
        .and_then(|subject| Ok((subject, name("SSLCERTI", &check.issuer_name)?)));
    let (subject, issuer) = match parsed {
        Ok(names) => names,
        Err(answer) => return *answer,
    };
    let Ok(address) = check.address.trim_matches(' ').parse::<IpAddr>() else {
        return Answer::invalid_value("ADDRESS", "an IPv4 or IPv6 address");
    };
    let applicant = Applicant {
        channel: channel.as_str(),
        address,
        certificate: subject.as_ref().map(|subject| PeerCertificateNames {
            subject,
            serial: &[],
        }),
        issuer: issuer.as_ref(),
        identity: if check.client_user.is_empty() {
            Identity::QueueManager(&check.queue_manager)
        } else {
            Identity::Client(&check.client_user)
        },
    };
    let warning = |rule: &ChannelRule| OperatorMessage {
        id: "AMQ9777W",
        text: format!("{} matches, but only warns.", describe_rule(rule)),
    };
    let warnings = warning_rules(objects, &applicant).into_iter().map(warning);
    let mut warnings: Vec<_> = warnings.collect();
    let refusal = |rule| {
        let message = OperatorMessage {
            id: "FMQ8003I",
            text: "Channel will be refused.".to_owned(),
        };
        Answer::channel_checked(&message, Some(displayed_rule(rule))).with_remarks(&warnings)
    };
    let admission = match admit(objects, &applicant) {
        Ok(admission) => admission,
        Err(rule) => return refusal(rule),
    };
    let own = match objects.channels.get(channel) {
        Some(Channel::ServerConnection(c) | Channel::Amqp(c)) if !c.mca_user.is_empty() => {
            c.mca_user.as_str()
        }
        Some(_) | None => check.client_user.as_str(),
    };
    let user = admission.user.unwrap_or(own);
    match check_user(objects, channel.as_str(), user, false) {
        Ok(()) => {}
        Err(rule) if rule.warn => warnings.push(warning(rule)),
        Err(rule) => return refusal(rule),
    }
    let message = OperatorMessage {
        id: "AMQ9783I",
        text: format!("Channel will run using MCAUSER('{user}')."),
    };
    Answer::channel_checked(&message, admission.mapped_by.map(displayed_rule))
        .with_remarks(&warnings)
}
