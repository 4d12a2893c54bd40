//! Configurations of ActiveMQ, and the policies that they become.

mod behaviour;

use ferrymq_mqsc::parse;

use crate::{Judgement, Product, Rehearsal, Translated, Verdict, translate};

const DEAD_LETTERS: &str = include_str!("../../../../tests/fixtures/activemq/dead-letters.xml");
const REDELIVERY: &str = include_str!("../../../../tests/fixtures/activemq/redelivery.xml");
const ADDRESS_SETTINGS: &str =
    include_str!("../../../../tests/fixtures/activemq/address-settings.xml");

/// A queue manager that configurations are imported into.
struct Imported {
    definitions: Rehearsal,
    judged: Vec<(String, Judgement)>,
}

impl Imported {
    fn new() -> Self {
        Self {
            definitions: Rehearsal::new(),
            judged: Vec::new(),
        }
    }

    fn of(product: Product, text: &str) -> Self {
        let mut imported = Self::new();
        imported.import(product, text);
        imported
    }

    fn import(&mut self, product: Product, text: &str) {
        let translated = translate(product, text, self.definitions.queue_manager()).unwrap();
        for step in translated {
            self.judged.push(match step {
                Translated::Command { command, remarks } => {
                    let mut judgement = self.definitions.judge(&command);
                    judgement.remarks.extend(remarks);
                    (command.text, judgement)
                }
                Translated::Left { part, judgement } => (part, judgement),
            });
        }
    }

    /// Line and text of what was judged so.
    fn judged(&self, verdict: Verdict) -> Vec<(u64, &str)> {
        let judged = self.judged.iter().filter(|(_, j)| j.verdict == verdict);
        judged.map(|(text, j)| (j.line, text.as_str())).collect()
    }

    fn is_clean(&self) -> bool {
        let wrong = [Verdict::Wrong, Verdict::Unsupported];
        !self.judged.iter().any(|(_, j)| wrong.contains(&j.verdict))
    }

    /// What `DISPLAY REDELIVERY EFFECTIVE` shows of a queue: some of its fields, one after the other.
    fn effective(&mut self, queue: &str, fields: &[&str]) -> Vec<String> {
        if let Some(action) = parse(&format!("DEFINE QLOCAL('{queue}') REPLACE"))
            .unwrap()
            .action()
        {
            self.definitions.apply(action).unwrap();
        }
        let shown = parse(&format!("DISPLAY REDELIVERY(*) EFFECTIVE('{queue}')")).unwrap();
        let ferrymq_mqsc::Statement::Display(shown) = shown else {
            panic!("no DISPLAY");
        };
        let status = ferrymq_mqsc::RuntimeStatus::default();
        let shown = ferrymq_mqsc::display(&shown, self.definitions.queue_manager(), &status);
        let lines: Vec<String> = shown
            .iter()
            .flat_map(ferrymq_mqsc::DisplayedObject::lines)
            .collect();
        let words: Vec<&str> = lines.iter().flat_map(|l| l.split_whitespace()).collect();
        let field = |keyword: &&str| {
            let start = format!("{keyword}(");
            let at = words.iter().position(|w| w.starts_with(&start)).unwrap();
            words[at].to_owned()
        };
        fields.iter().map(field).collect()
    }
}

const REDELIVERED: [&str; 4] = ["MAXFAIL", "JITTER", "MAXDELAY", "DELAYS"];
const DEAD: [&str; 4] = ["DLQMODE", "DLQPREFIX", "NPDLQ", "EXPACT"];

/// The delays are those that ActiveMQ Classic keeps with these settings.
#[test]
fn two_configurations_of_classic_say_together_what_they_say_in_one() {
    let inner = |text: &str| {
        let (_, after) = text.split_once("<broker").unwrap();
        let (_, after) = after.split_once('>').unwrap();
        after.replace("</broker>", "")
    };
    let one = format!(
        "<beans><broker>{}{}</broker></beans>",
        inner(REDELIVERY),
        inner(DEAD_LETTERS)
    );
    let mut together = Imported::of(Product::ActiveMq, &one);
    let mut in_turn = Imported::of(Product::ActiveMq, DEAD_LETTERS);
    in_turn.import(Product::ActiveMq, REDELIVERY);
    let mut other_way = Imported::of(Product::ActiveMq, REDELIVERY);
    other_way.import(Product::ActiveMq, DEAD_LETTERS);
    for imported in [&mut together, &mut in_turn, &mut other_way] {
        assert!(imported.is_clean(), "{:#?}", imported.judged);
        let payments = imported.effective("payments.eu.cards", &REDELIVERED);
        let expected = [
            "MAXFAIL(11)",
            "JITTER(15)",
            "MAXDELAY(300000)",
            "DELAYS(2000,4000,8000,16000,32000,64000,128000,256000,300000,300000)",
        ];
        assert_eq!(payments, expected);
        for queue in ["orders.processing", "mail"] {
            let expected = [
                "MAXFAIL(6)",
                "JITTER(0)",
                "MAXDELAY(60000)",
                "DELAYS(1000,2000,4000,8000,16000)",
            ];
            assert_eq!(imported.effective(queue, &REDELIVERED), expected);
        }
        for queue in ["payments.eu.cards", "orders.processing", "mail"] {
            let dead = imported.effective(queue, &DEAD);
            let expected = [
                "DLQMODE(INDIVIDUAL)",
                "DLQPREFIX(DLQ.)",
                "NPDLQ(YES)",
                "EXPACT(DISCARD)",
            ];
            assert_eq!(dead, expected);
        }
    }
}

#[test]
fn what_classic_does_by_itself_is_said_where_its_configuration_is_silent() {
    let mut dead = Imported::of(Product::ActiveMq, DEAD_LETTERS);
    let expected = [
        "MAXFAIL(7)",
        "JITTER(0)",
        "MAXDELAY(86400000)",
        "DELAYS(1000,1000,1000,1000,1000,1000)",
    ];
    assert_eq!(dead.effective("mail", &REDELIVERED), expected);
    let mut again = Imported::of(Product::ActiveMq, REDELIVERY);
    let expected = [
        "DLQMODE(SHARED)",
        "DLQNAME(ActiveMQ.DLQ)",
        "NPDLQ(NO)",
        "EXPACT(DLQ)",
    ];
    let fields = ["DLQMODE", "DLQNAME", "NPDLQ", "EXPACT"];
    assert_eq!(again.effective("mail", &fields), expected);
}

/// An entry of Classic replaces all others of its table: also what it does not give.
#[test]
fn an_entry_of_classic_takes_nothing_from_others_of_its_table() {
    let text = r#"<destinationPolicy><policyMap><policyEntries>
        <policyEntry queue=">"><deadLetterStrategy>
          <individualDeadLetterStrategy processNonPersistent="true" expiration="60500"/>
        </deadLetterStrategy></policyEntry>
        <policyEntry queue="payments.>,refunds" memoryLimit="1mb"/>
        </policyEntries></policyMap></destinationPolicy>"#;
    let mut imported = Imported::of(Product::ActiveMq, text);
    assert!(imported.is_clean(), "{:#?}", imported.judged);
    let fields = ["DLQMODE", "NPDLQ", "MAXFAIL"];
    for queue in ["payments.eu", "refunds"] {
        let expected = ["DLQMODE(SHARED)", "NPDLQ(NO)", "MAXFAIL(7)"];
        assert_eq!(imported.effective(queue, &fields), expected);
    }
    let expected = ["DLQPREFIX(ActiveMQ.DLQ.Queue.)", "DLQEXPIRY(61)"];
    assert_eq!(
        imported.effective("mail", &["DLQPREFIX", "DLQEXPIRY"]),
        expected
    );
}

#[test]
fn address_settings_of_artemis_are_merged_as_there() {
    let mut imported = Imported::of(Product::Artemis, ADDRESS_SETTINGS);
    assert!(imported.is_clean(), "{:#?}", imported.judged);
    let expected = [
        "MAXFAIL(5)",
        "JITTER(10)",
        "MAXDELAY(300000)",
        "DELAYS(2000,4000,8000,16000)",
    ];
    assert_eq!(imported.effective("mail", &REDELIVERED), expected);
    let expected = [
        "MAXFAIL(10)",
        "JITTER(10)",
        "MAXDELAY(600000)",
        "DELAYS(5000,10000,20000,40000,80000,160000,320000,600000,600000)",
    ];
    assert_eq!(imported.effective("payments.eu", &REDELIVERED), expected);
    let fields = ["DLQMODE", "DLQPREFIX", "EXPACT", "EXPPREFIX"];
    let expected = [
        "DLQMODE(INDIVIDUAL)",
        "DLQPREFIX(DLQ.)",
        "EXPACT(EXPIRYQ)",
        "EXPPREFIX(EXP.)",
    ];
    assert_eq!(imported.effective("payments.eu", &fields), expected);
}

#[test]
fn what_artemis_computes_is_computed() {
    let text = "<configuration><core><address-settings>
        <address-setting match='#'><dead-letter-address>DEAD</dead-letter-address>
          <expiry-address>OLD</expiry-address><redelivery-delay>100</redelivery-delay></address-setting>
        <address-setting match='a.#'><redelivery-delay>700</redelivery-delay>
          <auto-create-dead-letter-resources>true</auto-create-dead-letter-resources>
          <expiry-address/></address-setting>
        <address-setting match='a.b'><max-delivery-attempts>-1</max-delivery-attempts></address-setting>
        </address-settings></core></configuration>";
    let mut imported = Imported::of(Product::Artemis, text);
    assert!(imported.is_clean(), "{:#?}", imported.judged);
    let fields = ["MAXFAIL", "MAXDELAY", "DLQMODE", "EXPACT"];
    let expected = [
        "MAXFAIL(10)",
        "MAXDELAY(1000)",
        "DLQMODE(SHARED)",
        "EXPACT(EXPIRYQ)",
    ];
    assert_eq!(imported.effective("mail", &fields), expected);
    assert_eq!(
        imported.effective("mail", &["DLQNAME", "EXPNAME"]),
        ["DLQNAME(DEAD)", "EXPNAME(OLD)"]
    );
    let expected = [
        "MAXFAIL(INFINITE)",
        "MAXDELAY(7000)",
        "DLQMODE(INDIVIDUAL)",
        "EXPACT(DISCARD)",
    ];
    assert_eq!(imported.effective("a.b", &fields), expected);
}

#[test]
fn each_part_has_its_line_and_its_word() {
    let text = r#"<broker>
  <persistenceAdapter/>
  <destinationPolicy><policyMap><policyEntries>
    <policyEntry queue="A.>"><deadLetterStrategy>
      <individualDeadLetterStrategy
        destinationPolicyy="5"
        enableAudit="false"/>
    </deadLetterStrategy></policyEntry>
    <policyEntry queue="a b"/>
    <policyEntry tempTopic="true"/>
  </policyEntries></policyMap></destinationPolicy>
  <plugins>
    <redeliveryPlugin sendToDlqIfMaxRetriesExceeded="false"><redeliveryPolicyMap>
      <redeliveryPolicy queue="B" maximumRedeliveries="-1" initialRedeliveryDelay="0" redeliveryDelay="0"/>
      <redeliveryPolicy queue="C" maximumRedeliveries="many"/>
    </redeliveryPolicyMap></redeliveryPlugin>
  </plugins>
</broker>"#;
    let imported = Imported::of(Product::ActiveMq, text);
    let of = |verdict| {
        let mut judged = imported.judged(verdict);
        judged.sort_unstable();
        judged
    };
    assert_eq!(
        of(Verdict::Ignored),
        [
            (1, "general behaviour"),
            (2, "persistenceAdapter"),
            (7, "enableAudit=\"false\""),
            (10, "policyEntry")
        ]
    );
    assert_eq!(
        of(Verdict::Unsupported),
        [
            (6, "destinationPolicyy=\"5\""),
            (13, "sendToDlqIfMaxRetriesExceeded=\"false\"")
        ]
    );
    let wrong = of(Verdict::Wrong);
    assert_eq!(
        wrong.iter().map(|(l, _)| *l).collect::<Vec<_>>(),
        [9, 14, 15]
    );
    assert!(
        wrong[1]
            .1
            .starts_with("DEFINE REDELIVERY('B') MAXFAIL(INFINITE)")
    );
    let accepted: Vec<u64> = of(Verdict::Accepted).iter().map(|(l, _)| *l).collect();
    // No defaults of the product: the entries that are wrong may have overridden them.
    assert_eq!(accepted, [4]);
}

fn refused(product: Product, text: &str) -> String {
    let definitions = Rehearsal::new();
    translate(product, text, definitions.queue_manager())
        .unwrap_err()
        .to_string()
}

/// As articles and word processors print it: nothing that a parser would take, and nothing that a reader sees.
#[test]
fn typographic_marks_are_named_with_their_place() {
    for text in [DEAD_LETTERS, REDELIVERY, ADDRESS_SETTINGS] {
        let printed = text.replace('"', "”").replace("--", "–");
        let why = refused(Product::ActiveMq, &printed);
        assert!(
            why.starts_with("invalid XML with typographic quotes or dashes: ”"),
            "{why}"
        );
        assert!(why.contains("– in place of --"), "{why}");
    }
    let printed = DEAD_LETTERS.replace('"', "”");
    let expected = "invalid XML with typographic quotes or dashes: ” in place of \", first on line 2 at character 15. Replace them with ASCII characters";
    assert_eq!(refused(Product::ActiveMq, &printed), expected);
}

#[test]
fn what_is_no_configuration_is_refused() {
    let many = format!("<a>{}</a>", "<b/>".repeat(200_000));
    let long = " ".repeat(5_000_000);
    let table = [
        (Product::ActiveMq, ADDRESS_SETTINGS, "use --from artemis"),
        (Product::Artemis, DEAD_LETTERS, "use --from activemq"),
        (Product::Artemis, "DEFINE QLOCAL(A)", "1:1"),
        (
            Product::ActiveMq,
            "<!DOCTYPE a [<!ENTITY b SYSTEM 'file:///etc/passwd'>]><a>&b;</a>",
            "DTD",
        ),
        (Product::ActiveMq, &many, "the limit is 100000"),
        (Product::ActiveMq, &long, "longer than"),
    ];
    for (product, text, expected) in table {
        let why = refused(product, text);
        assert!(why.contains(expected), "{why}");
    }
    // However deep, nothing overflows.
    let deep = format!("{}{}", "<core>".repeat(50_000), "</core>".repeat(50_000));
    assert!(Imported::of(Product::Artemis, &deep).is_clean());
}

fn classic_entry(destination: &str, strategy: &str) -> Imported {
    let text = format!(
        "<policyEntry {destination}><deadLetterStrategy>{strategy}</deadLetterStrategy></policyEntry>"
    );
    Imported::of(Product::ActiveMq, &text)
}

fn artemis_setting(pattern: &str, content: &str) -> Imported {
    Imported::of(
        Product::Artemis,
        &format!("<address-setting match='{pattern}'>{content}</address-setting>"),
    )
}

#[test]
fn a_strategy_written_as_a_spring_bean_is_read() {
    let bean = "<bean class='org.apache.activemq.broker.region.policy.SharedDeadLetterStrategy'>
        <property name='processNonPersistent' value='true'/>
        <property name='deadLetterQueue'><value>LOST</value></property></bean>";
    let mut imported = classic_entry("queue='>'", bean);
    assert!(imported.is_clean(), "{:#?}", imported.judged);
    assert_eq!(
        imported.effective("mail", &["NPDLQ", "DLQNAME"]),
        ["NPDLQ(YES)", "DLQNAME(LOST)"]
    );
}

#[test]
fn defaults_do_not_replace_a_part_that_was_not_read() {
    let include =
        "<core xmlns:xi='http://www.w3.org/2001/XInclude'><xi:include href='more.xml'/></core>";
    let table = [
        (
            classic_entry("queue='>'", "<bean class='com.example.Own'/>"),
            Verdict::Wrong,
            "own",
        ),
        (
            Imported::of(Product::Artemis, include),
            Verdict::Unsupported,
            "import more.xml",
        ),
        (
            Imported::of(
                Product::ActiveMq,
                "<beans><broker/><import resource='more.xml'/></beans>",
            ),
            Verdict::Unsupported,
            "import more.xml",
        ),
        (
            Imported::of(
                Product::ActiveMq,
                "<policyEntries><bean class='a.PolicyEntry'/></policyEntries>",
            ),
            Verdict::Unsupported,
            "policyEntry element",
        ),
        (
            artemis_setting("#", "<expiry-address>LA<!-- -->TE</expiry-address>"),
            Verdict::Wrong,
            "comment",
        ),
    ];
    for (imported, verdict, remark) in table {
        let [(_, only)] = imported.judged.as_slice() else {
            panic!("{:#?}", imported.judged)
        };
        assert_eq!(only.verdict, verdict);
        assert!(only.remarks[0].contains(remark), "{only:?}");
    }
}

#[test]
fn artemis_values_mean_what_they_mean_there() {
    let mut imported = artemis_setting(
        "mail",
        "<max-delivery-attempts>0</max-delivery-attempts><redelivery-delay>4000</redelivery-delay>
        <expiry-address><!-- renamed -->LATE</expiry-address>",
    );
    assert_eq!(
        imported.effective("mail", &["MAXFAIL", "EXPNAME"]),
        ["MAXFAIL(INFINITE)", "EXPNAME(LATE)"]
    );
    let own = artemis_setting(
        "activemq.management#",
        "<dead-letter-address>LOST</dead-letter-address>",
    );
    assert!(own.is_clean());
    assert_eq!(
        own.judged(Verdict::Ignored),
        [(1, "activemq.management#"), (1, "general behaviour")]
    );
}

#[test]
fn a_topic_entry_becomes_a_policy_for_subscriptions() {
    let imported = classic_entry(
        "topic='>'",
        "<individualDeadLetterStrategy topicPrefix='DLQ.'/>",
    );
    let expected = "DEFINE REDELIVERY('SYSTEM.TOPIC.>') DLQMODE(INDIVIDUAL) DLQPREFIX('DLQ.')";
    let accepted = imported.judged(Verdict::Accepted);
    assert!(
        accepted.iter().any(|(_, text)| text.starts_with(expected)),
        "{accepted:#?}"
    );
}

#[test]
fn xml_of_another_program_is_refused() {
    for (product, text) in [
        (Product::ActiveMq, "<timetable/>"),
        (Product::Artemis, "<timetable/>"),
        (Product::ActiveMq, "<beans><bean class='a.Server'/></beans>"),
        (
            Product::Artemis,
            "<configuration><appender/></configuration>",
        ),
    ] {
        assert!(refused(product, text).starts_with("it is not a broker configuration"));
    }
}
