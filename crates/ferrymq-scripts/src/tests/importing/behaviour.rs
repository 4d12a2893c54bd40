//! An import keeps the broker's behaviour for queues and topics, or names the difference.

use ferrymq_mqsc::parse;
use ferrymq_objects::{DeliveryOrder, ExpiryAction, Redelivery, Usage};

use super::{ADDRESS_SETTINGS, DEAD_LETTERS, Imported, REDELIVERY, artemis_setting, classic_entry};
use crate::{DEFAULT_POLICY, Product, Verdict};

const TOPIC: &str = "SYSTEM.TOPIC.prices.eu";

impl Imported {
    fn policy(&self, name: &str) -> Redelivery {
        assert!(self.is_clean(), "{:#?}", self.judged);
        let definitions = self.definitions.queue_manager();
        definitions.redelivery_for(name, Usage::Normal).unwrap()
    }

    fn attempts(&self, name: &str) -> u32 {
        self.policy(name).max_failures.unwrap()
    }

    fn reports(&self, text: &str) -> bool {
        let mut remarks = self.judged.iter().flat_map(|(_, judged)| &judged.remarks);
        remarks.any(|remark| remark.contains(text))
    }
}

/// The entry on line n allows n attempts.
fn numbered(product: Product, patterns: &[&str]) -> Imported {
    let entry = |(pattern, attempts): (&&str, u32)| match product {
        Product::Artemis => format!(
            "<address-setting match='{pattern}'><max-delivery-attempts>{attempts}</max-delivery-attempts></address-setting>\n"
        ),
        Product::ActiveMq => format!(
            "<redeliveryPolicy queue='{pattern}' maximumRedeliveries='{}'/>\n",
            attempts.saturating_sub(1)
        ),
    };
    let entries: String = patterns.iter().zip(1..).map(entry).collect();
    let root = match product {
        Product::Artemis => "core",
        Product::ActiveMq => "redeliveryPlugin",
    };
    Imported::of(product, &format!("<{root}>{entries}</{root}>"))
}

#[test]
fn regression_each_destination_gets_the_entry_that_the_broker_chooses() {
    let table: [(Product, &[&str], &str, u32); 15] = [
        (Product::Artemis, &["#", "prices.#"], TOPIC, 2),
        (Product::Artemis, &["prices/eu"], TOPIC, 1),
        (Product::Artemis, &["*.*.*.eu"], TOPIC, 10),
        (Product::Artemis, &["prices.#", "*.eu"], TOPIC, 2),
        (Product::Artemis, &["a.#", "*.b"], "a.b", 2),
        (Product::Artemis, &["a.#", "*.b"], "a.c", 1),
        (Product::Artemis, &["a.b.#", "*.*.c.#"], "a.b.c.d", 2),
        (Product::Artemis, &["a.b.#", "*.b.*", "a.*.*"], "a.b.c", 3),
        (Product::Artemis, &["a.#", "a.#"], "a.b", 1),
        (Product::Artemis, &["a#"], "a.b", 1),
        (Product::ActiveMq, &[">"], TOPIC, 7),
        (Product::ActiveMq, &["a.>", "*.b"], "a.b", 2),
        (Product::ActiveMq, &["a.*", "*.b"], "a.b", 2),
        (Product::ActiveMq, &["a.b.>", "a.>", ">"], "a.b", 1),
        (Product::ActiveMq, &["z,a.b", "a.>"], "a.b", 2),
    ];
    for (product, patterns, name, line) in table {
        let imported = numbered(product, patterns);
        assert_eq!(imported.attempts(name), line, "{patterns:?} {name}");
        assert!(!imported.reports("differs in precedence"), "{patterns:?}");
    }
}

#[test]
fn regression_classic_keeps_the_order_unless_the_plugin_redelivers() {
    let imported = numbered(Product::ActiveMq, &["a.>"]);
    assert_eq!(imported.policy("a.b").order, DeliveryOrder::Relaxed);
    assert_eq!(imported.policy("mail").order, DeliveryOrder::Strict);
    assert_eq!(imported.policy(TOPIC).order, DeliveryOrder::Strict);
    assert!(imported.reports("Set ORDER(RELAXED) for batches"));
}

#[test]
fn regression_individual_queues_of_subscribers_are_named_after_the_topic() {
    let by_topic = |imported: &Imported| {
        let attributes = &imported.definitions.queue_manager().attributes;
        attributes.names_dead_letters_by_topic()
    };
    assert!(by_topic(&Imported::of(Product::ActiveMq, DEAD_LETTERS)));
    assert!(by_topic(&Imported::of(Product::Artemis, ADDRESS_SETTINGS)));
    let queues_only = classic_entry("queue='>'", "<individualDeadLetterStrategy/>");
    assert!(!by_topic(&queues_only));
    let target = queues_only.policy(TOPIC).dead_letter_queue;
    assert_eq!(target.as_deref(), Some("ActiveMQ.DLQ"));
}

#[test]
fn regression_settings_that_artemis_accepts_are_not_refused() {
    let policy = |content| artemis_setting("a.#", content).policy("a.b");
    let endless = policy("<max-delivery-attempts>-1</max-delivery-attempts>");
    assert_eq!(endless.max_failures, Some(999_999_999));
    let capped = policy(
        "<redelivery-delay>9</redelivery-delay><max-redelivery-delay>5</max-redelivery-delay>",
    );
    assert_eq!(capped.schedule.base(1), 5);
    let long = policy("<redelivery-delay>36000000</redelivery-delay>");
    assert_eq!(long.schedule.base(2), 36_000_000);
    let one = policy(
        "<dead-letter-address>a.dead</dead-letter-address><expiry-address>a.dead</expiry-address>",
    );
    assert_eq!(one.expiry_action, ExpiryAction::DeadLetter);
}

#[test]
fn regression_the_report_names_the_differences() {
    let bound = "<core><addresses><address name='DLA'><anycast><queue name='DLQ'/></anycast></address></addresses>
        <address-setting match='#'><dead-letter-address>DLA</dead-letter-address></address-setting></core>";
    let client =
        "<beans><broker/><connectionFactory><redeliveryPolicy/></connectionFactory></beans>";
    let each = "<individualDeadLetterStrategy destinationPerDurableSubscriber='true'/>";
    let table = [
        (
            Imported::of(Product::ActiveMq, REDELIVERY),
            "27 times, not 6",
        ),
        (Imported::of(Product::ActiveMq, client), "is not imported"),
        (Imported::of(Product::Artemis, bound), "messages to 'DLQ'"),
        (Imported::of(Product::Artemis, ADDRESS_SETTINGS), "prefetch"),
        (classic_entry("topic='>'", each), "adds .CLIENTID:NAME"),
        (numbered(Product::Artemis, &["#"]), "the broker discards"),
        (numbered(Product::Artemis, &["a.>"]), "not a wildcard"),
        (numbered(Product::Artemis, &["a.*.*"]), "adapted name"),
        (
            numbered(Product::Artemis, &["a.*.#", "*.b.#"]),
            "lines 1 and 2",
        ),
        (
            numbered(Product::ActiveMq, &["a.*", "a.>"]),
            "lines 1 and 2",
        ),
    ];
    for (imported, remark) in table {
        assert!(imported.reports(remark), "{remark}: {:#?}", imported.judged);
    }
}

#[test]
fn existing_definitions_that_override_an_import_are_named() {
    let mut imported = numbered(Product::Artemis, &["#"]);
    let define = parse("DEFINE QLOCAL(PAY) BOTHRESH(2)").unwrap().action();
    imported.definitions.apply(define.unwrap()).unwrap();
    imported.import(Product::ActiveMq, DEAD_LETTERS);
    assert_eq!(imported.attempts("mail"), 1);
    for remark in ["policies on PAY", "policies (>)", "run this command"] {
        assert!(imported.reports(remark), "{remark}: {:#?}", imported.judged);
    }
}

#[test]
fn too_many_overlaps_are_reported() {
    let patterns: Vec<_> = (0..101)
        .flat_map(|number| [format!("a{number}.*"), format!("*.b{number}")])
        .collect();
    let imported = classic_entry(
        &format!("queue='{}'", patterns.join(",")),
        "<sharedDeadLetterStrategy/>",
    );
    assert_eq!(imported.judged(Verdict::Unsupported), [(1, "patterns")]);
}

#[test]
fn the_report_gives_the_commands_that_keep_message_groups_in_order() {
    let artemis = "<core><addresses><address name='pay-in'><anycast><queue name='pay-in'/></anycast></address>
        <address name='news'><multicast><queue name='archive'/></multicast></address></addresses></core>";
    let classic = "<broker><destinations><queue physicalName='pay-in'/><topic physicalName='archive'/></destinations></broker>";
    for (product, text) in [(Product::Artemis, artemis), (Product::ActiveMq, classic)] {
        let mut imported = Imported::of(product, text);
        let command = "DEFINE QLOCAL('pay-in') ORDERKEY('JMSXGroupID')";
        assert!(parse(command).is_ok() && imported.reports(command));
        assert!(!imported.reports("QLOCAL('archive')"));
        // Also if existing policies leave nothing to import.
        imported.judged.clear();
        imported.import(product, text);
        assert!(imported.reports("differs in message groups: the broker"));
    }
}

#[test]
fn an_import_replaces_the_default_policy_unless_it_was_changed() {
    for (change, attempts) in [("MAXFAIL(7)", 10), ("MAXFAIL(8)", 8)] {
        let mut imported = Imported::new();
        for command in [DEFAULT_POLICY, &format!("ALTER REDELIVERY('>') {change}")] {
            let action = parse(command).unwrap().action().unwrap();
            imported.definitions.apply(action).unwrap();
        }
        imported.import(Product::Artemis, "<core/>");
        assert_eq!(imported.attempts("Q"), attempts);
        assert_eq!(imported.policy("Q").schedule.delays(), attempts == 8);
    }
}
