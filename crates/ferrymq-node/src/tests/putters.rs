//! A message keeps its putter only from a queue manager of this cluster, over a receiver with `PUTAUT(PUTTER)`.

use ferrymq_authority::Putter;
use ferrymq_runtime::authorities::{ReceiverAuthority, user_named};
use ferrymq_types::{ChannelName, MessageDescriptor, QueueManagerName};

use super::rig::Rig;

#[tokio::test]
async fn a_receiver_replaces_the_putter_unless_it_trusts_its_sender() {
    let rig = Rig::uniform(
        "DEFINE CHANNEL(NEW) CHLTYPE(RCVR)
         DEFINE CHANNEL(DEF) CHLTYPE(RCVR) PUTAUT(DEF)
         DEFINE CHANNEL(CTX) CHLTYPE(RCVR) PUTAUT(CTX)",
    )
    .await;
    let handle = rig.queue_manager();
    let objects = handle.objects();
    for name in ["NEW", "DEF", "CTX"] {
        let channel = objects.channels.get(&ChannelName::new(name).unwrap());
        let channel = channel.unwrap().receiving().unwrap();
        for (is_partner, is_member) in [(true, false), (true, true), (false, false), (false, true)]
        {
            let authority = ReceiverAuthority::new(&channel, user_named("bank"))
                .of_partner(is_partner)
                .reporting_to(QueueManagerName::new("QM0").ok().filter(|_| is_member));
            let mut sent = MessageDescriptor::default();
            Putter::presumed("reports").record_in(&mut sent.properties);
            Putter::presumed("app").record_as_chooser(&mut sent);
            sent.properties.set_arrived(true);
            authority.record_putter(&handle, &mut sent);

            let is_inside = is_member && !is_partner;
            assert_eq!(sent.properties.has_arrived(), is_inside.then_some(true));
            let putter = Putter::of(&sent);
            let users = [putter.name(), putter.for_reports().name()].map(Option::unwrap);
            let expected = if is_inside && name == "NEW" {
                ["app", "reports"]
            } else {
                ["bank", "bank"]
            };
            assert_eq!(users, expected, "{name} {is_partner} {is_member}");
        }
    }
    rig.stop().await;
}
