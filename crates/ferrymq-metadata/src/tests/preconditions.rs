use ferrymq_objects::{
    Action, AttributeValue, ChannelRuleType, Command, KeptKind, ObjectKind, RuleChange,
};
use ferrymq_types::QueueName;

use super::node::Node;
use super::plan::{plan, start, uniform_cluster};
use super::{command, define};
use crate::{Dependency, Metadata, Preconditions};

fn kept(kind: KeptKind, name: &str, keyword: &str, value: &str) -> Action {
    Action::Define {
        kind: ObjectKind::Kept(kind),
        name: name.to_owned(),
        attributes: [(keyword, AttributeValue::text(value))]
            .into_iter()
            .collect(),
        like: None,
        replace: true,
    }
}

/// Each dependency, and an action that changes only it. Rounds count from 0.
fn changes(round: u8) -> [(Dependency, Action); 4] {
    let text = format!("X{round}");
    let rule = Action::SetChannelRule {
        profile: text.clone(),
        rule_type: ChannelRuleType::Address,
        attributes: [
            ("ADDRESS", AttributeValue::text("*")),
            ("USERSRC", AttributeValue::Word("NOACCESS".into())),
        ]
        .into_iter()
        .collect(),
        change: RuleChange::Add,
    };
    [
        (
            Dependency::Members("V".into()),
            uniform_cluster(if round.is_multiple_of(2) { "V" } else { "" }),
        ),
        (
            Dependency::Topic("T".into()),
            kept(KeptKind::Topic, "T", "TOPICSTR", &text),
        ),
        (
            Dependency::TopicUsers("T".into()),
            kept(KeptKind::Subscription, &text, "TOPICOBJ", "T"),
        ),
        (Dependency::ChannelRules, rule),
    ]
}

fn now(metadata: &Metadata, dependency: &Dependency) -> Preconditions {
    let name = define(0, "A").queue_manager;
    Preconditions::new(&metadata.definitions(), &name, [dependency.clone()])
}

async fn propose(
    metadata: &Metadata,
    command: &Command,
    preconditions: &Preconditions,
    as_plan: bool,
) -> Result<u64, Dependency> {
    if as_plan {
        let plan = plan(std::slice::from_ref(command), 0);
        Ok(metadata
            .propose_plan(&plan, preconditions)
            .await
            .unwrap()?
            .index())
    } else {
        Ok(metadata
            .propose_if(command, preconditions)
            .await
            .unwrap()?
            .index)
    }
}

#[tokio::test]
async fn regression_a_proposal_never_follows_a_change_of_its_dependencies() {
    let node = Node::new();
    let metadata = start(&node).await;
    let (mut numbers, mut refused) = (10.., 0);
    for round in 0..24 {
        for (dependency, action) in changes(round) {
            let [first, second] = [(); 2].map(|()| numbers.next().unwrap());
            let name = format!("Q{first}");
            let (own, other) = (define(first, &name), command(second, action));
            let preconditions = now(&metadata, &dependency);
            let interfere = async {
                for _ in 0..round / 2 {
                    tokio::task::yield_now().await;
                }
                metadata.propose(&other).await.unwrap().index
            };
            let proposed = propose(&metadata, &own, &preconditions, round % 2 == 1);
            let (changed_at, result) = tokio::join!(Box::pin(interfere), Box::pin(proposed));
            let queues = &metadata.definitions().queue_managers[&own.queue_manager].queues;
            assert_eq!(
                queues.contains_key(&QueueName::new(&name).unwrap()),
                result.is_ok()
            );
            match result {
                Ok(index) => assert!(index < changed_at, "{dependency}, round {round}"),
                Err(changed) => {
                    assert_eq!(changed, dependency);
                    refused += 1;
                }
            }
        }
    }
    assert!(refused >= 8, "{refused}");
    metadata.shutdown().await;
}

#[tokio::test]
async fn a_precondition_holds_through_other_changes_and_for_a_repetition() {
    let node = Node::new();
    let metadata = start(&node).await;
    let mut numbers = 10..;
    for round in 0..2 {
        let all = changes(round).map(|(dependency, action)| (now(&metadata, &dependency), action));
        for action in [
            kept(KeptKind::Topic, "OTHER", "TOPICSTR", "other"),
            kept(KeptKind::Subscription, "OTHER", "TOPICOBJ", "OTHER"),
        ] {
            metadata
                .propose(&command(numbers.next().unwrap(), action))
                .await
                .unwrap();
        }
        for (preconditions, action) in all {
            let command = command(numbers.next().unwrap(), action);
            let run = || Box::pin(propose(&metadata, &command, &preconditions, round == 1));
            assert_eq!(run().await.unwrap(), run().await.unwrap());
        }
    }
    metadata.shutdown().await;
}

#[tokio::test]
async fn regression_of_concurrent_records_only_those_that_contradict_are_refused() {
    let node = Node::new();
    let metadata = start(&node).await;
    let preconditions = now(&metadata, &Dependency::NoConflictingRule);
    // Both patterns match CN=ab, and neither is more specific.
    let pairs = (0..20).flat_map(|n| [(n, "CN=a*", "NOACCESS"), (n, "CN=*b", "CHANNEL")]);
    let commands = Vec::from_iter((10..).zip(pairs).map(|(number, (n, peer, source))| {
        let attributes = [
            ("SSLPEER", AttributeValue::text(peer)),
            ("USERSRC", AttributeValue::Word(source.into())),
        ];
        let action = Action::SetChannelRule {
            profile: format!("C{n}"),
            rule_type: ChannelRuleType::PeerName,
            attributes: attributes.into_iter().collect(),
            change: RuleChange::Add,
        };
        command(number, action)
    }));
    let proposals = commands
        .iter()
        .map(|it| propose(&metadata, it, &preconditions, false));
    for pair in futures::future::join_all(proposals).await.chunks(2) {
        assert_ne!(pair[0].is_ok(), pair[1].is_ok());
    }
    metadata.shutdown().await;
}

/// Nodes of different releases compare them.
#[tokio::test]
async fn the_digests_never_change() {
    let node = Node::new();
    let metadata = start(&node).await;
    let (name, mut index) = (define(0, "A").queue_manager, 0);
    for (number, (_, action)) in (10..).zip(changes(0)) {
        let mut command = command(number, action);
        command.author = Some(ferrymq_objects::Author {
            name: "test".into(),
            seen: u64::MAX,
        });
        command.version = Command::VERSION;
        index = metadata.propose(&command).await.unwrap().index;
    }
    let mut definitions = (*metadata.definitions()).clone();
    let objects = std::sync::Arc::make_mut(definitions.queue_managers.get_mut(&name).unwrap());
    objects.channel_rules = [("X0".to_owned(), objects.channel_rules["X0"].clone())]
        .into_iter()
        .collect();
    let id = hex::encode(definitions.queue_managers[&name].attributes.id.as_bytes());
    for (kind, of, words) in [
        ("members", "V", format!("{name}\0{id}\0V\0")),
        ("topic", "T", "T\0X0\0".to_owned()),
        ("topic users", "T", format!("{name}\0X0\0T\0\0")),
        ("channel rules", "", format!("X0\0{index}\0")),
        ("no conflicting rule", "", String::new()),
    ] {
        let digest = Dependency::read(kind, of.to_owned())
            .unwrap()
            .digest(&definitions, &name);
        assert_eq!(
            digest,
            xxhash_rust::xxh3::xxh3_64(words.as_bytes()),
            "{kind}"
        );
    }
    metadata.shutdown().await;
}
