//! A sender cannot choose the putter that a message has here.

use ferrymq_authority::{Putter, User};
use ferrymq_engine::Request;
use ferrymq_types::{ChannelName, InternalProperty};

use super::rig::{Rig, put};
use crate::authorities::{ReceiverAuthority, user_named};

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
        let authority = ReceiverAuthority::new(&channel, user.clone()).of_partner(true);

        let mut sent = put("Q", "x").put;
        sent.descriptor.add_hop();
        let administrator = User {
            administrator: true,
            ..User::default()
        };
        let properties = &mut sent.descriptor.properties;
        Putter::new(&objects, &administrator).record_in(properties);
        properties.set_internal(InternalProperty::NamedDestination, "x".into());
        let Ok(Request::Put(admitted)) = authority.admit(&handle, Request::Put(sent)) else {
            panic!("the channel may put to Q");
        };
        let properties = &admitted.descriptor.properties;
        let expected = (checks == "ENABLED").then(|| Putter::new(&objects, &user));
        assert_eq!(Putter::of(properties), expected);
        assert_eq!(
            properties.internal(InternalProperty::NamedDestination),
            None
        );
        rig.stop().await;
    }
}
