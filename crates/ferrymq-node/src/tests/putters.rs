//! A sender cannot choose the putter that a message has here. One of this cluster names the user of reports to a third party.

use std::sync::Arc;

use ferrymq_authority::{IndirectRoutes, Putter, User};
use ferrymq_runtime::authorities::{ReceiverAuthority, user_named};
use ferrymq_types::{
    ChannelName, InternalProperty, MessageDescriptor, MessageType, QueueManagerName, QueueName,
    ReportOptions, Timestamp,
};

use super::rig::Rig;

#[tokio::test]
async fn a_receiver_replaces_the_putter_that_its_sender_states() {
    for checks in ["ENABLED", "DISABLED"] {
        let rig = Rig::uniform(&format!(
            "DEFINE CHANNEL(IN) CHLTYPE(RCVR)
             SET AUTHREC PROFILE(Q) OBJTYPE(QUEUE) PRINCIPAL('bank') AUTHADD(PUT,SETALL)
             SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('bank') AUTHADD(SETALL)
             ALTER QMGR AUTHREC({checks})"
        ))
        .await;
        let handle = rig.queue_manager();
        let (objects, user) = (handle.objects(), user_named("bank"));
        let channel = objects.channels.get(&ChannelName::new("IN").unwrap());
        let channel = channel.unwrap().receiving().unwrap();
        let administrator = User {
            administrator: true,
            ..User::default()
        };
        for (is_partner, is_member) in [(true, false), (true, true), (false, false), (false, true)]
        {
            let authority = ReceiverAuthority::new(&channel, user.clone())
                .of_partner(is_partner)
                .reporting_to(QueueManagerName::new("QM0").ok().filter(|_| is_member));
            let mut sent = MessageDescriptor {
                report: ReportOptions::from_bits(0x800),
                reply_to_queue: "REPLY".into(),
                reply_to_queue_manager: "THIRD".into(),
                ..MessageDescriptor::default()
            };
            Putter::new(&objects, &administrator).record_in(&mut sent.properties);
            (sent.properties).set_internal(InternalProperty::NamedDestination, "x".into());
            sent.properties.set_arrived(true);
            authority.record_putter(&handle, "QM1", &mut sent, Timestamp::ZERO);
            let is_trusted = is_member && !is_partner;
            assert_eq!(sent.properties.has_arrived(), is_trusted.then_some(true));

            let routes = IndirectRoutes::new(Arc::clone(&objects));
            let may_reach = |putter: &Putter, queue| {
                putter.may_reach(&objects, &routes, (&QueueName::new(queue).unwrap(), None))
            };
            let found = Putter::recorded(&sent.properties).map(|it| {
                [
                    may_reach(&it, "Q"),
                    may_reach(&it, "CLOSED"),
                    may_reach(&it.for_reports(), "CLOSED"),
                ]
            });
            let expected = (checks == "ENABLED").then_some([true, false, is_member && !is_partner]);
            assert_eq!(found, expected, "{is_partner} {is_member}");
            assert_eq!(
                sent.properties.internal(InternalProperty::NamedDestination),
                None
            );

            // A report on its way back keeps its putter, and its return ends here.
            for destination in ["THIRD", objects.attributes.name.as_str()] {
                let mut original = MessageDescriptor {
                    put_queue_manager: QueueManagerName::new("THIRD").ok(),
                    ..sent.clone()
                };
                Putter::new(&objects, &administrator).record_in(&mut original.properties);
                Putter::presumed("mca").record_relay(&objects, &mut original, Timestamp::ZERO);
                let mut report = MessageDescriptor {
                    message_type: MessageType::REPORT,
                    ..MessageDescriptor::default()
                };
                (Putter::of(&original).for_reports()).record_in(&mut report.properties);
                authority.record_putter(&handle, destination, &mut report, Timestamp::ZERO);
                let is_kept = checks == "ENABLED" && is_member && !is_partner;
                assert_eq!(may_reach(&Putter::of(&report), "CLOSED"), is_kept);
                let goes_on = Putter::returns_since(&report).is_some();
                assert_eq!(goes_on, is_kept && destination == "THIRD");
            }
        }
        rig.stop().await;
    }
}
