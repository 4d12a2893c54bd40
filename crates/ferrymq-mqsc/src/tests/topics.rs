//! DISPLAY of topics and subscriptions that run, and CLEAR TOPICSTR.

use ferrymq_objects::status::{ConnectionId, PublisherStatus, SubscriptionStatus, TopicStatus};
use ferrymq_objects::{Attributes, KeptObject};
use ferrymq_types::{CorrelationId, Timestamp};

use super::Bench;
use crate::{Statement, parse};

fn subscription(name: &str, topic: &str, connection: Option<u64>) -> SubscriptionStatus {
    SubscriptionStatus {
        definition: KeptObject::subscription(name, &Attributes::new()).unwrap(),
        is_administrative: false,
        is_durable: true,
        id: CorrelationId::new([0xab; 24]),
        topic: topic.into(),
        destination: "Q".into(),
        connection: connection.map(ConnectionId),
        messages: 3,
        last_message: Some(Timestamp::from_millis(951_782_399_999)),
        resumed: None,
        created: Timestamp::from_millis(951_782_399_999),
    }
}

fn bench() -> Bench {
    let mut b = Bench::new();
    b.must("DEFINE TOPIC(FERRY) TOPICSTR('ferry') DEFPSIST(YES)");
    b.status.topics = TopicStatus {
        subscriptions: vec![
            subscription("s2", "ferry/dover", Some(17)),
            subscription("s1", "bus/#", None),
        ],
        publishers: vec![PublisherStatus {
            topic: "ferry/dover".into(),
            connection: ConnectionId(18),
            publications: 5,
            last: None,
        }],
        retained: vec!["ferry/dover/1".into()],
    };
    b
}

#[test]
fn the_status_of_topics_says_what_holds_there_and_who_uses_them() {
    let mut b = bench();
    let of = |b: &mut Bench, command: &str| b.run(command).lines;
    assert_eq!(
        of(&mut b, "DISPLAY TPSTATUS('ferry/dover')"),
        [
            "AMQ8754I: Display topic status details.",
            "   TOPICSTR(ferry/dover)                   ADMIN( )",
            "   DEFPRTY(0)                              DEFPSIST(YES)",
            "   DURSUB(YES)                             MDURMDL(SYSTEM.DURABLE.MODEL.QUEUE)",
            "   MNDURMDL(SYSTEM.NDURABLE.MODEL.QUEUE)   NPMSGDLV(ALLAVAIL)",
            "   PMSGDLV(ALLDUR)                         PUB(ENABLED)",
            "   PUBCOUNT(1)                             PUBSCOPE(ALL)",
            "   RETAINED(NO)                            SUB(ENABLED)",
            "   SUBCOUNT(1)                             SUBSCOPE(ALL)",
            "   USEDLQ(YES)",
        ]
    );
    let strings = |b: &mut Bench, command: &str| -> Vec<String> {
        let objects = b.run(command).objects;
        let first = objects.into_iter().map(|o| o.pairs[0].1.clone().unwrap());
        first.map(|v| v.as_str().unwrap().to_owned()).collect()
    };
    assert_eq!(
        strings(&mut b, "DIS TPSTATUS('#')"),
        ["", "bus", "bus/#", "ferry", "ferry/dover", "ferry/dover/1"]
    );
    assert_eq!(
        strings(&mut b, "DIS TPSTATUS('#') WHERE(RETAINED EQ YES)"),
        ["ferry/dover/1"]
    );
    assert_eq!(
        of(&mut b, "DIS TPSTATUS('ferry/+') TYPE(PUB) NUMPUBS"),
        [
            "AMQ8754I: Display topic status details.",
            "   TOPICSTR(ferry/dover)",
            "   ACTCONN(000000000000000000000000000000000000000000000012)",
            "   NUMPUBS(5)",
        ]
    );
    assert_eq!(
        of(&mut b, "DIS TPSTATUS('ferry/#') TYPE(SUB) NUMMSGS DURABLE"),
        [
            "AMQ8754I: Display topic status details.",
            "   TOPICSTR(ferry/dover)",
            "   SUBID(ABABABABABABABABABABABABABABABABABABABABABABABAB)",
            "   DURABLE(YES)                            NUMMSGS(3)",
        ]
    );
}

#[test]
fn subscriptions_of_applications_are_shown_with_those_of_commands() {
    let mut b = bench();
    assert_eq!(
        b.run("DISPLAY SUB('s*') DEST DURABLE").lines,
        [
            "AMQ8096I: FerryMQ subscription inquired.",
            "   SUBID(ABABABABABABABABABABABABABABABABABABABABABABABAB)",
            "   SUB(s1)                                 DEST(Q)",
            "   DURABLE(YES)",
            "AMQ8096I: FerryMQ subscription inquired.",
            "   SUBID(ABABABABABABABABABABABABABABABABABABABABABABABAB)",
            "   SUB(s2)                                 DEST(Q)",
            "   DURABLE(YES)",
        ]
    );
    assert_eq!(
        b.run("DISPLAY SBSTATUS('s1') TOPICSTR LMSGDATE").lines,
        [
            "AMQ8099I: FerryMQ subscription status inquired.",
            "   SUB(s1)",
            "   SUBID(ABABABABABABABABABABABABABABABABABABABABABABABAB)",
            "   LMSGDATE(2000-02-28)                    TOPICSTR(bus/#)",
        ]
    );
    let missing = b.run("DISPLAY SBSTATUS('x')").lines;
    assert_eq!(missing, ["FMQ8035E: FerryMQ subscription x not found."]);
}

#[test]
fn a_topic_string_is_cleared_of_its_retained_publication() {
    let clear = |command| parse(command).map_err(|e| e.to_string());
    let topic = "a/b c".to_owned();
    assert_eq!(
        clear("CLEAR TOPICSTR('a/b c') CLRTYPE(RETAINED) SCOPE(LOCAL)"),
        Ok(Statement::ClearTopic { topic })
    );
    let error = clear("CLEAR TOPICSTR('a')").unwrap_err();
    assert!(error.contains("CLRTYPE is required"), "{error}");
    let error = clear("CLEAR TOPICSTR('a') CLRTYPE(ALL)").unwrap_err();
    assert!(error.contains("expected RETAINED"), "{error}");
}
