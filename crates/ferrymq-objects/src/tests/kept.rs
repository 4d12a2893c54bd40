//! What is kept and has no effect: attributes of queues, channels and queue managers, and kinds of objects.

use ferrymq_types::QueueName;

use super::{Bench, attributes, define, number, text, word};
use crate::table::Tabled;
use crate::{
    Action, AttributeValue, Channel, DeleteKind, KeptKind, KeptName, KeptObject, ObjectKind, Queue,
    QueueManagerAttributes, queue_manager_no_effect,
};

const AUTHINFO: ObjectKind = ObjectKind::Kept(KeptKind::AuthenticationInformation);
const NAMELIST: ObjectKind = ObjectKind::Kept(KeptKind::NameList);

fn kept<'a>(b: &'a Bench, kind: KeptKind, name: &str) -> &'a KeptObject {
    &b.qm1().kept[&KeptName::new(kind, name).unwrap()]
}

fn shown(pairs: Vec<(&'static str, AttributeValue)>) -> String {
    let pairs = pairs.into_iter().map(|(k, v)| match v {
        AttributeValue::Number(n) => format!("{k}({n})"),
        AttributeValue::Text(t) | AttributeValue::Word(t) => format!("{k}({t})"),
        AttributeValue::Flag(on) => crate::flag_word(k, on),
        AttributeValue::List(items) => format!("{k}({})", items.join(",")),
    });
    pairs.collect::<Vec<_>>().join(" ")
}

#[test]
fn every_default_can_be_read_and_is_not_stored() {
    fn check<T: Tabled>(mut object: T) {
        for row in T::rows(object.object_kind()).filter(|row| row.declaration.default.is_some()) {
            let keyword = row.declaration.spec.keyword;
            let default = row.declaration.default_value().expect(keyword);
            row.store(&mut object, &default).unwrap();
            assert!(object.kept().unwrap().is_empty(), "{keyword}");
        }
    }
    check(Queue::with_defaults(ObjectKind::LocalQueue, "Q".parse().unwrap()).unwrap());
    check(Channel::with_defaults(ObjectKind::ReceiverChannel, "C".parse().unwrap()).unwrap());
    check(Bench::new().qm1().attributes.clone());
    for kind in KeptKind::ALL {
        check(KeptObject::with_defaults(kept_name(kind)));
    }
}

#[test]
fn rows_are_in_the_alphabetical_order_that_display_promises() {
    fn check<T: Tabled>() {
        let keywords: Vec<_> = T::rows(None)
            .map(|row| row.declaration.spec.keyword)
            .collect();
        assert!(keywords.is_sorted(), "{keywords:?}");
    }
    check::<Queue>();
    check::<Channel>();
    check::<QueueManagerAttributes>();
    check::<crate::Process>();
    check::<crate::RedeliveryPolicy>();
    check::<crate::DeadLetterRule>();
}

#[test]
fn an_attribute_has_an_effect_or_is_kept_and_never_both() {
    for kind in ObjectKind::ALL {
        let mut keywords: Vec<_> = kind.attributes().iter().map(|s| s.keyword).collect();
        let count = keywords.len();
        keywords.dedup();
        assert_eq!(keywords.len(), count, "{kind}: {keywords:?}");
    }
}

#[test]
fn what_is_kept_has_ibm_mqs_defaults() {
    let defaults = |kind| shown(KeptObject::with_defaults(kept_name(kind)).displayed());
    let expected = [
        (KeptKind::NameList, "NAMCOUNT(0) NAMES() DESCR()"),
        (
            KeptKind::Listener,
            "CONTROL(MANUAL) TRPTYPE(TCP) PORT(0) IPADDR() BACKLOG(0) DESCR()",
        ),
        (
            KeptKind::Service,
            "CONTROL(MANUAL) SERVTYPE(COMMAND) STARTCMD() STARTARG() STOPCMD() STOPARG() STDOUT() STDERR() DESCR()",
        ),
        (
            KeptKind::AuthenticationInformation,
            "AUTHTYPE(CRLLDAP) CONNAME() DESCR() LDAPPWD() LDAPUSER()",
        ),
        (
            KeptKind::CommunicationInformation,
            "TYPE(MULTICAST) BRIDGE(ENABLED) CCSID(ASPUB) COMMEV(DISABLED) DESCR() ENCODING(ASPUB) GRPADDR(239.0.0.0) \
             MCHBINT(20000) MCPROP(ALL) MONINT(60) MSGHIST(100) NSUBHIST(NONE) PORT(1414)",
        ),
        (
            KeptKind::Policy,
            "SIGNALG(NONE) ENCALG(NONE) SIGNER() RECIP() KEYREUSE(DISABLED) ENFORCE",
        ),
        (
            KeptKind::Topic,
            "TYPE(LOCAL) TOPICSTR() DESCR() CAPEXPRY(ASPARENT) CLROUTE(DIRECT) CLUSTER() COMMINFO() CUSTOM() DEFPRTY(ASPARENT) \
             DEFPRESP(ASPARENT) DEFPSIST(ASPARENT) DURSUB(ASPARENT) MCAST(ASPARENT) MDURMDL() MNDURMDL() NPMSGDLV(ASPARENT) \
             PMSGDLV(ASPARENT) PROXYSUB(FIRSTUSE) PUB(ASPARENT) PUBSCOPE(ASPARENT) SUB(ASPARENT) SUBSCOPE(ASPARENT) \
             USEDLQ(ASPARENT) WILDCARD(PASSTHRU)",
        ),
        (
            KeptKind::Subscription,
            "TOPICSTR() TOPICOBJ() DEST() DESTCLAS(PROVIDED) DESTCORL() DESTQMGR() EXPIRY(UNLIMITED) PSPROP(MSGPROP) PUBACCT() \
             PUBAPPID() PUBPRTY(ASPUB) REQONLY(NO) SELECTOR() SUBLEVEL(1) SUBSCOPE(ALL) SUBUSER() USERDATA() VARUSER(ANY) \
             WSCHEMA(TOPIC)",
        ),
    ];
    for (kind, expected) in expected {
        let dates = " ALTDATE(1970-01-01) ALTTIME(00.00.00)";
        assert_eq!(defaults(kind), format!("{expected}{dates}"));
    }
}

fn kept_name(kind: KeptKind) -> KeptName {
    KeptName::new(kind, "N").unwrap()
}

#[test]
fn a_queue_keeps_what_does_nothing_and_says_why() {
    let mut b = Bench::new();
    let given = [("CLUSTER", text("C")), ("MAXFSIZE", number(20))];
    b.define(ObjectKind::LocalQueue, "Q", &given);
    let queue = |b: &Bench| b.qm1().queues[&QueueName::new("Q").unwrap()].clone();
    let has =
        |b: &Bench, pair: &(&'static str, AttributeValue)| queue(b).displayed().contains(pair);
    assert!(given.iter().all(|pair| has(&b, pair)));
    assert!(has(&b, &("DEFBIND", word("OPEN"))));
    assert_eq!(queue(&b).base().kept.len(), 2);
    // Back to the default, nothing is left of it.
    b.must(Action::Alter {
        kind: ObjectKind::LocalQueue,
        name: "Q".into(),
        attributes: attributes(&[("CLUSTER", text("")), ("MAXFSIZE", word("DEFAULT"))]),
    });
    assert!(queue(&b).base().kept.is_empty());
    let kind = ObjectKind::LocalQueue;
    assert!(kind.no_effect("ACCTQ", Some(&word("ON"))).is_some());
    assert_eq!(kind.no_effect("ACCTQ", Some(&word("QMGR"))), None);
    assert_eq!(kind.no_effect("CLUSTER", Some(&text("C"))), None);
    assert_eq!(kind.no_effect("MAXDEPTH", None), None);
    assert!(queue_manager_no_effect("SSLCRLNL", Some(&text("X"))).is_some_and(|n| n.missed));
}

#[test]
fn an_authentication_object_has_the_attributes_of_its_type() {
    let mut b = Bench::new();
    let os = [("AUTHTYPE", word("IDPWOS")), ("CHCKCLNT", word("REQUIRED"))];
    b.define(AUTHINFO, "OS", &os);
    let kind = KeptKind::AuthenticationInformation;
    assert!(shown(kept(&b, kind, "OS").displayed()).starts_with(
        "AUTHTYPE(IDPWOS) ADOPTCTX(YES) AUTHENMD(OS) CHCKCLNT(REQUIRED) CHCKLOCL(OPTIONAL) DESCR() FAILDLAY(1) ALTDATE("
    ));
    let refused = |b: &mut Bench, pairs: &[(&str, AttributeValue)]| {
        let alter = Action::Alter {
            kind: AUTHINFO,
            name: "OS".into(),
            attributes: attributes(pairs),
        };
        b.apply(alter).unwrap_err().to_string()
    };
    assert_eq!(
        refused(&mut b, &[("OCSPURL", text("http://x"))]),
        "attribute OCSPURL does not apply to this type of object"
    );
    assert_eq!(
        refused(&mut b, &[("AUTHTYPE", word("OCSP"))]),
        "attribute AUTHTYPE does not take the value 'OCSP': expected IDPWOS, because the type cannot be changed"
    );
    // An object of another type is no source: what it gives would belong to that type.
    let like = Action::Define {
        kind: AUTHINFO,
        name: "LIKE".into(),
        attributes: attributes(&[("AUTHTYPE", word("OCSP"))]),
        like: Some("OS".into()),
        replace: false,
    };
    let refused = b.apply(like).unwrap_err().to_string();
    assert!(
        refused.ends_with("expected IDPWOS, because the type cannot be changed"),
        "{refused}"
    );
    // What is not given comes from the default object of the type.
    b.must(Action::Alter {
        kind: AUTHINFO,
        name: "SYSTEM.DEFAULT.AUTHINFO.IDPWOS".into(),
        attributes: attributes(&[("FAILDLAY", number(9))]),
    });
    b.define(AUTHINFO, "LATER", &os);
    assert!(shown(kept(&b, kind, "LATER").displayed()).contains("FAILDLAY(9)"));
    for object in b.qm1().kept.values() {
        let stored = object.to_attributes();
        assert_eq!(KeptObject::from_attributes(&stored).as_ref(), Ok(object));
    }
}

#[test]
fn each_kind_has_its_own_names_and_is_replaced_like_and_deleted() {
    let mut b = Bench::new();
    let names = AttributeValue::List(vec!["PARIS".into(), "OSLO".into()]);
    b.define(NAMELIST, "CITIES", &[("NAMES", names)]);
    b.define(ObjectKind::Kept(KeptKind::Service), "CITIES", &[]);
    b.must(Action::Define {
        kind: NAMELIST,
        name: "MORE".into(),
        attributes: attributes(&[("DESCR", text("d"))]),
        like: Some("CITIES".into()),
        replace: false,
    });
    let more = shown(kept(&b, KeptKind::NameList, "MORE").displayed());
    assert!(
        more.starts_with("NAMCOUNT(2) NAMES(PARIS,OSLO) DESCR(d)"),
        "{more}"
    );
    let exists = b.apply(define(NAMELIST, "CITIES", &[])).unwrap_err();
    assert_eq!(
        exists.message().to_string(),
        "AMQ8150E: FerryMQ object CITIES already exists."
    );
    b.must(Action::Delete {
        kind: DeleteKind::Kind(NAMELIST),
        name: "CITIES".into(),
    });
    let name = KeptName::new(KeptKind::Service, "CITIES").unwrap();
    assert!(b.qm1().kept.contains_key(&name));
    let counted = b.apply(define(NAMELIST, "X", &[("NAMCOUNT", number(1))]));
    assert_eq!(
        counted.unwrap_err().to_string(),
        "attribute NAMCOUNT cannot be set"
    );
}

#[test]
fn a_subscription_has_almost_any_name() {
    let name = |text: &str| KeptName::new(KeptKind::Subscription, text).is_ok();
    assert!(name("ann's own: sales/#") && name(&"x".repeat(10_240)));
    assert!(!name("") && !name("a\u{7}") && !name(&"x".repeat(10_241)));
    assert!(KeptName::new(KeptKind::Topic, "a b").is_err());
}

#[test]
fn statchl_of_the_queue_manager_counts_where_the_channel_says_nothing() {
    let mut b = Bench::new();
    let on = ferrymq_types::ChannelName::new("TO").unwrap();
    b.define(ObjectKind::ReceiverChannel, "TO", &[]);
    let alter = |value: &str| Action::AlterQueueManager {
        attributes: [("STATCHL", word(value))].into_iter().collect(),
    };
    assert!(!b.qm1().writes_statistics_of(&on));
    b.apply(alter("MEDIUM")).unwrap();
    assert!(b.qm1().writes_statistics_of(&on));
    let channel = |b: &mut Bench, value| {
        let action = Action::Alter {
            kind: ObjectKind::ReceiverChannel,
            name: "TO".into(),
            attributes: [("STATCHL", word(value))].into_iter().collect(),
        };
        b.apply(action).unwrap();
    };
    channel(&mut b, "OFF");
    assert!(!b.qm1().writes_statistics_of(&on));
    channel(&mut b, "HIGH");
    b.apply(alter("OFF")).unwrap();
    assert!(b.qm1().writes_statistics_of(&on));
    b.apply(alter("NONE")).unwrap();
    assert!(!b.qm1().writes_statistics_of(&on));
    assert_eq!(b.qm1().statistics_interval().as_secs(), 1800);
}
