//! Sends every request of the engine. A round can be repeated.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_engine::{
    Browse, BrowseStep, ChannelHealth, ClientReply, ClientRequest as Client, CloseOption, Closing,
    DeadLetterRequest as Dead, Get, Got, HandOverRequest, Input, JobControl, Listing, MatchIds,
    Move, MoveExpiry, MoveFilter, MoveTo, Object, OpenOptions, Reply, Request, Resolution,
    SenderClaim, Settlement, Source, Subscribe, TopicReply, TopicRequest,
};
use ferrymq_objects::{Action, KeptKind, ObjectKind, Usage};
use ferrymq_types::{
    AccountReason, AttributeValue, HomeKey, JobFilter, JobOrder, MessageId, PcfMessage,
    QueueManagerId, ReasonCode, Sequence, Timestamp, UnitOfWorkId,
};

use crate::rig::{
    CHANNEL, MODEL, Rig, attributes, define, durable, message, name, selector, topic,
};

const PARTNER: QueueManagerId = QueueManagerId::new([2; 16]);
const ABSENT: MessageId = MessageId::new([9; 24]);

/// Both sizes get the same state of the caches. With `warm_up`, a part whose work is constant first runs untimed. The passes over
/// the whole engine start cold.
pub(crate) fn round(rig: &mut Rig, warm_up: bool) {
    let parts: [fn(&mut Rig); 12] = [
        messaging,
        units,
        queues,
        status,
        subscriptions,
        moving_subscriptions,
        dead_letters,
        redrive,
        sender,
        receiver,
        members,
        events,
    ];
    for part in parts {
        if warm_up {
            run(rig, part, false);
        }
        run(rig, part, true);
    }
    let passes: [fn(&mut Rig); 6] = [
        listings,
        crate::presence::exchange,
        definitions,
        inherited_definitions,
        refiling,
        timers,
    ];
    for pass in passes {
        run(
            rig,
            |rig| {
                rig.is_timed = true;
                pass(rig);
                rig.is_timed = false;
            },
            false,
        );
    }
}

fn run(rig: &mut Rig, part: impl Fn(&mut Rig), is_timed: bool) {
    rig.is_timed = is_timed;
    rig.connect();
    part(rig);
    rig.client(Client::Closing);
    let connection = rig.connection;
    rig.input(Input::Disconnected { connection });
}

fn who() -> String {
    "operator".to_owned()
}

/// Puts a message and gets one, which keeps the depth.
fn cycle(rig: &mut Rig, syncpoint: Option<UnitOfWorkId>) -> Got {
    rig.put(message("DEEP", None));
    let get = Get {
        syncpoint,
        ..Get::of(Source::Queue(name("DEEP")))
    };
    let Reply::Got(got) = rig.ask(Request::Get(get)) else {
        panic!("no message");
    };
    got
}

fn messaging(rig: &mut Rig) {
    rig.client(Client::RunAs {
        user: who(),
        administrator: true,
    });
    rig.client(Client::SetClientId(who()));
    rig.client(Client::AllowInspection);
    rig.client(Client::AllowOverflow);
    let deep = ferrymq_engine::ObjectName::local(name("DEEP"));
    rig.client(Client::DefaultPersistence(Box::new(Object::Named(deep))));
    let (got, queue) = (cycle(rig, None), name("DEEP"));
    rig.client(Client::MessageLength(name("DEEP"), got.sequence));
    rig.client(Client::Restore { queue, got });
    let (handle, _) = rig.open("DEEP");
    rig.ask(Request::Browse(Browse {
        lock: true,
        ..Browse::of(BrowseStep::FirstOf(handle))
    }));
    rig.ask(Request::Unlock { handle });
    let mut get = Get::of(Source::Handle(handle));
    get.matching.message_id = Some(ABSENT);
    rig.send(Request::Get(get));
    let id = rig.wait(selector("tenant = 'other'"));
    rig.input(Input::Cancelled { id });
    rig.wait(None);
    rig.put(message("AWAITED", None));
}

fn units(rig: &mut Rig) {
    branches(rig);
    let ends: [fn(UnitOfWorkId, Vec<Sequence>) -> Request; 8] = [
        |id, _| Request::Commit { id },
        |id, _| Request::BackOut { id, cause: None },
        |of, messages| Request::Settle {
            of,
            messages,
            settlement: Settlement::Commit(None),
            cause: None,
        },
        |id, _| Request::Client(Client::BackOut { id, cause: None }),
        |id, _| {
            Request::Client(Client::Resolve {
                id,
                age: Duration::ZERO,
            })
        },
        |id, _| {
            Request::Client(Client::Commit {
                id,
                failures_seen: 0,
                failures_outside: 0,
            })
        },
        |of, messages| {
            Request::Client(Client::BackOutDeliveries {
                of,
                messages,
                id: None,
                cause: None,
            })
        },
        |of, _| {
            Request::Client(Client::ReturnDeliveries {
                of,
                messages: None,
                perhaps_shown: false,
            })
        },
    ];
    for end in ends {
        let id = rig.begin();
        let got = cycle(rig, Some(id));
        rig.input(Input::Shown {
            connection: rig.connection,
            unit: id,
            messages: 1,
        });
        rig.ask(end(id, vec![got.sequence]));
        rig.ask(Request::GetUnitOfWork { id });
        rig.client(Client::Inquire { id });
    }
    let id = rig.unit();
    rig.client(Client::BeginJmsPrefetch {
        id,
        is_transacted: true,
        shares_keys_with: None,
    });
}

fn branches(rig: &mut Rig) {
    let branch = || {
        Box::new(ferrymq_engine::BranchId::new(
            "app",
            "1:01:".parse().expect("an Xid"),
        ))
    };
    let id = rig.begin();
    cycle(rig, Some(id));
    rig.client(Client::Prepare {
        id,
        failures_seen: 0,
        failures_outside: 0,
        branch: branch(),
    });
    rig.client(Client::Branches(branch()));
    rig.client(Client::BranchCounts);
    rig.client(Client::EndBranch(
        branch(),
        ferrymq_engine::BranchEnd::Commit,
    ));
}

fn queues(rig: &mut Rig) {
    let (handle, queue) = rig.open(MODEL);
    let change = |value| attributes(ObjectKind::LocalQueue, &[("GET", value)]);
    rig.ask(Request::Inquire {
        handle: Some(handle),
    });
    rig.ask(Request::Set {
        handle,
        attributes: change("DISABLED"),
    });
    rig.client(Client::FindDynamic(vec![queue.clone()]));
    rig.ask(Request::AlterQueue {
        queue,
        attributes: change("ENABLED"),
    });
    rig.ask(Request::Close {
        handle,
        option: CloseOption::None,
    });
    rig.put(message("SMALL", None));
    rig.ask(Request::Clear {
        queue: name("SMALL"),
        who: who(),
    });
    rig.ask(Request::CloseQueue {
        queue: name("SMALL"),
        closing: Closing::Deletion { purge: true },
        who: who(),
    });
    rig.ask(Request::ReopenQueue {
        queue: name("SMALL"),
    });
}

fn status(rig: &mut Rig) {
    for request in [
        Request::Account {
            after: 0,
            since: Timestamp::ZERO,
            limit: 10,
        },
        Request::Jobs,
        Request::ChannelRows,
        Request::Client(Client::StatisticsOf(name("AWAITED"))),
        Request::Client(Client::UnscopedIds),
        Request::Client(Client::OutcomeWindow),
    ] {
        rig.ask(request);
    }
}

fn listings(rig: &mut Rig) {
    let dead = |request| Request::DeadLetters(Box::new(request));
    let ids = MatchIds {
        message_id: Some(ABSENT),
        ..MatchIds::default()
    };
    for request in [
        Request::QueueStatistics {
            beginning: String::new(),
        },
        Request::Dump {
            after: None,
            limit: 10,
        },
        Request::DeadGroups {
            after: None,
            limit: 10,
        },
        Request::FindDead { message_id: ABSENT },
        Request::Alerts,
        Request::DynamicQueues,
        Request::OpenQueues,
        Request::TopicStatus,
        Request::Client(Client::Uncommitted),
        Request::Client(Client::MoveCounts),
        Request::Client(Client::DurableQueues),
        Request::Client(Client::Topics(Box::new(TopicRequest::Strays))),
        dead(Dead::RetrySources),
        dead(Dead::Statistics),
        dead(Dead::Locate(ids, None)),
        dead(Dead::AffectedBy(rig.definitions())),
    ] {
        // So each follows itself, and not a listing that is long only in the large engine.
        rig.is_timed = false;
        rig.ask(request.clone());
        rig.is_timed = true;
        rig.cool();
        rig.ask(request);
    }
}

fn topics(rig: &mut Rig, request: TopicRequest) -> Option<TopicReply> {
    match rig.client(Client::Topics(Box::new(request))) {
        Reply::Client(ClientReply::Topics(reply)) => Some(reply),
        _ => None,
    }
}

/// Leaves a durable subscription to `news` without a user.
fn subscribe(rig: &mut Rig, name: &str) {
    let kind = ObjectKind::Kept(KeptKind::Subscription);
    let wanted = Subscribe {
        name: name.to_owned(),
        attributes: attributes(kind, &[("TOPICSTR", "news")]),
        durable: true,
        create: true,
        ..Subscribe::default()
    };
    let Reply::Subscribed(made) = rig.ask(Request::Subscribe(Box::new(wanted))) else {
        panic!("no subscription");
    };
    let handle = made.handle;
    rig.send(Request::RequestPublications { handle });
    if let Some(TopicReply::Terms(terms)) = topics(rig, TopicRequest::Terms(handle)) {
        rig.send(Request::Client(Client::Topics(Box::new(
            TopicRequest::FindRetained(terms),
        ))));
    }
    reconnect(rig);
}

fn reconnect(rig: &mut Rig) {
    let connection = rig.connection;
    rig.input(Input::Disconnected { connection });
    rig.connect();
}

fn subscriptions(rig: &mut Rig) {
    let options = OpenOptions {
        output: true,
        ..OpenOptions::default()
    };
    rig.ask(Request::OpenTopic {
        name: topic("news"),
        options,
    });
    rig.client(durable("news"));
    let mut publication = message("SMALL", None);
    (publication.object, publication.options.retain) = (Object::Topic(topic("news")), true);
    rig.put(publication);
    subscribe(rig, "own");
    rig.ask(Request::GiveRetained {
        subscription: "own".to_owned(),
    });
    rig.ask(Request::ClearRetained {
        topic: "news".to_owned(),
        who: who(),
    });
    rig.ask(Request::DeleteSubscription {
        name: "own".to_owned(),
    });
    rig.client(Client::FindSubscription("news".to_owned()));
    rig.client(Client::Unsubscribe("news".to_owned()));
}

fn moving_subscriptions(rig: &mut Rig) {
    let moved = || "moved".to_owned();
    subscribe(rig, "old");
    topics(rig, TopicRequest::Rename("old".to_owned(), moved()));
    let Some(TopicReply::Subscription(found)) = topics(rig, TopicRequest::Find(moved())) else {
        panic!("no subscription");
    };
    for request in [
        TopicRequest::CheckRoom("news".to_owned()),
        TopicRequest::CheckRoomFor(2),
        TopicRequest::Match(Box::new(found.row.clone())),
        TopicRequest::Adopt(Box::new(found.row), found.queue_settings),
        TopicRequest::DropRepeats(moved(), vec![Sequence::ZERO]),
        TopicRequest::Detach(moved()),
        TopicRequest::EndEmpty(moved()),
        TopicRequest::ListEnded,
        TopicRequest::ForgetEnded(Vec::new()),
    ] {
        topics(rig, request);
    }
}

fn dead_letters(rig: &mut Rig) {
    let (got, dlq) = (cycle(rig, None), rig.id_of("DLQ"));
    let copy = || Arc::unwrap_or_clone(Arc::clone(&got.message));
    let mut listing = Listing::new(name("DEEP"));
    listing.max = 10;
    for request in [
        Dead::Import {
            queue: name("DLQ"),
            messages: vec![copy()],
            who: who(),
        },
        Dead::ImportScheduled {
            queue: name("SMALL"),
            messages: vec![(copy(), None)],
            who: who(),
        },
        Dead::UndoSources(None),
        Dead::FirstOfGroups(vec![(dlq, 0)]),
        Dead::SubscribersOfGroups(vec![(dlq, 0)]),
        Dead::State(dlq, got.sequence),
        Dead::ReleaseFault(name("DEEP")),
        Dead::TakeOverdue,
        Dead::RuleHits,
        Dead::Resume {
            operation: 1,
            after: None,
        },
        Dead::List(Box::new(listing)),
        Dead::CountStates(name("DEEP")),
    ] {
        rig.ask(Request::DeadLetters(Box::new(request)));
    }
}

fn redrive(rig: &mut Rig) {
    let page = Box::new(Move {
        from: name("DEEP"),
        to: MoveTo::Queue(name("SMALL")),
        filter: MoveFilter::default(),
        after: Sequence::ZERO,
        last: None,
        examined_max: 1,
        moved_max: 1,
        dry_run: false,
        expiry: MoveExpiry::Remaining,
        who: who(),
        keeps_cycles: false,
        job: None,
    });
    rig.ask(Request::Move(page.clone()));
    rig.ask(Request::DeadLetters(Box::new(Dead::Page(
        page,
        Box::default(),
    ))));
    let order = Box::new(JobOrder {
        from: name("DEEP"),
        to: Some(name("SMALL")),
        filter: JobFilter::default(),
        limit: None,
        rate: None,
        canary: Vec::new(),
        gate: 20,
        expiry: MoveExpiry::Remaining,
        keeps_cycles: false,
        who: who(),
        why: "repaired".to_owned(),
    });
    let bounded = Dead::PlanJob(order.clone(), Sequence::new(1));
    for plan in [
        Request::PlanJob(order),
        Request::DeadLetters(Box::new(bounded)),
    ] {
        if let Reply::Job(job) = rig.ask(plan) {
            rig.ask(Request::ControlJob {
                id: job.id,
                control: JobControl::Cancel,
            });
        }
    }
}

fn sender(rig: &mut Rig) {
    let (channel, reason) = (|| name(CHANNEL), ReasonCode::MSG_TOO_BIG_FOR_Q_MGR);
    (0..3).for_each(|_| rig.put(message("REMOTE", None)));
    rig.client(Client::CheckChannelTrigger(channel()));
    let open = Request::OpenSender {
        channel: channel(),
        transmission_queue: name("OTHER"),
    };
    let Reply::Sender(state) = rig.ask(open) else {
        panic!("no sender");
    };
    let get = Request::SenderGet {
        channel: channel(),
        messages_max: 3,
        bytes_max: 1 << 20,
        fast: false,
        wait_until: None,
    };
    let Reply::Transmissions { messages, .. } = rig.ask(get) else {
        panic!("no messages");
    };
    let (batch, number) = (rig.unit(), state.last_sent + 1);
    rig.ask(Request::SenderDeadLetter {
        channel: channel(),
        sequence: messages[0].sequence,
        reason,
        report: false,
    });
    rig.send(Request::SenderDiscard {
        channel: channel(),
        sequence: messages[1].sequence,
        reason,
    });
    for request in [
        Request::PrepareBatch {
            channel: channel(),
            batch,
            messages: vec![messages[2].sequence],
            first_number: number,
            last_number: number,
        },
        Request::SettleSender {
            channel: channel(),
            generation: state.row.generation,
            last_committed: number,
            last_batch: batch,
            partner: (name("OTHER"), PARTNER),
            release: false,
        },
        Request::CloseSender { channel: channel() },
        Request::ResetSender {
            channel: channel(),
            number: 1,
        },
        Request::SetChannelStopped {
            channel: channel(),
            stopped: false,
        },
        Request::SetChannelStarted {
            channel: channel(),
            started: true,
        },
    ] {
        rig.ask(request);
    }
    rig.send(Request::ResolveSender {
        channel: channel(),
        resolution: Resolution::BackOut,
    });
}

fn receiver(rig: &mut Rig) {
    let (channel, batch, generation) = (|| name("FROM.OTHER"), rig.unit(), rig.number());
    let open = Request::OpenReceiver {
        channel: channel(),
        sender: PARTNER,
        sender_name: name("OTHER"),
        generation,
        claim: SenderClaim::default(),
    };
    let Reply::Receiver(state) = rig.ask(open) else {
        panic!("no receiver");
    };
    let number = state.row.last_committed + 1;
    for request in [
        Request::PutReceived {
            begin: Some(batch),
            puts: vec![message("DEEP", Some(batch))],
        },
        Request::ReceiverDiscard {
            channel: channel(),
            message_id: ABSENT,
            queue: name("DEEP"),
            reason: AccountReason::Cleared,
            syncpoint: Some(batch),
        },
        Request::CommitReceived {
            channel: channel(),
            sender: PARTNER,
            batch,
            first_number: number,
            last_number: number,
        },
    ] {
        rig.ask(request);
    }
    reconnect(rig);
    rig.ask(Request::ResetReceiver {
        channel: channel(),
        number: 1,
    });
}

/// The requests between members of a uniform cluster. Some wait for the other member.
fn members(rig: &mut Rig) {
    let (member, target) = (|| name("QM2"), name(&format!("DLQ.{}", rig.number())));
    let keys = vec![
        HomeKey::Queue(name("DEEP")),
        HomeKey::Input(name("AWAITED")),
        HomeKey::Subscription("news".to_owned()),
        HomeKey::ClientId(who()),
    ];
    rig.add_home(HomeKey::Input(name("AWAITED")));
    let general = [
        Client::WatchPresence(None),
        Client::SetDeleted([name("GONE")].into()),
        Client::SetMembers(Vec::new()),
        Client::HomeUse(keys),
        Client::RenameHiddenQueues,
        Client::PauseMoves(1, vec![name("DEEP")]),
        Client::ArrivedAfter(Sequence::ZERO, vec![name("DEEP")]),
        Client::Flush(member()),
        Client::FlushPaused,
        Client::SendQueue {
            queue: name("SMALL"),
            to: member(),
            target: name("SMALL"),
        },
    ];
    let hand_over = [
        HandOverRequest::Commits(None),
        HandOverRequest::AdoptCommits(Vec::new(), Timestamp::ZERO),
        HandOverRequest::ProvideQueue(target, Usage::DeadLetter),
    ];
    let topics = [
        TopicRequest::Watch,
        TopicRequest::Promise(member()),
        TopicRequest::Trust(member(), Vec::new()),
        TopicRequest::Withdraw(member()),
        TopicRequest::ExpectSubscription,
        TopicRequest::Unexchanged,
        TopicRequest::ListRetained,
        TopicRequest::SendRetained(member(), Vec::new()),
        TopicRequest::Exchanged(member()),
    ];
    let hand_over = hand_over.map(|it| Client::HandOver(Box::new(it)));
    let topics = topics.map(|it| Client::Topics(Box::new(it)));
    for request in general.into_iter().chain(hand_over).chain(topics) {
        rig.send(Request::Client(request));
    }
}

fn definitions(rig: &mut Rig) {
    let (new, local) = (format!("NEW.{}", rig.number()), ObjectKind::LocalQueue);
    for action in [
        define(local, &new, &[("BOQNAME", "BACKOUT"), ("BOTHRESH", "3")]),
        define(ObjectKind::AliasQueue, "BACKOUT", &[("TARGET", "DLQ")]),
        define(
            local,
            &new,
            &[("GET", "DISABLED"), ("TRIGGER", ""), ("INITQ", "SMALL")],
        ),
        define(local, "AWAITED", &[("DESCR", &new)]),
        define(
            ObjectKind::Kept(KeptKind::Subscription),
            &new,
            &[("TOPICSTR", &new), ("DEST", &new)],
        ),
    ] {
        rig.apply("Input::DefinitionsChanged", action);
    }
}

fn inherited_definitions(rig: &mut Rig) {
    let new = format!("{}", 1_000_000 + rig.number());
    let attributes = [("DESCR", AttributeValue::text(&new))]
        .into_iter()
        .collect();
    let topic = ObjectKind::Kept(KeptKind::Topic);
    for (object, action) in [
        ("QMGR", Action::AlterQueueManager { attributes }),
        (
            "REDELIVERY",
            define(ObjectKind::Redelivery, ">", &[("DLQEXPIRY", &new)]),
        ),
        (
            "DLQRULE",
            define(ObjectKind::DeadLetterRule, "RULE", &[("ORIGQ", &new)]),
        ),
        (
            "TOPIC",
            define(topic, &new, &[("TOPICSTR", &new), ("CLUSTER", "C")]),
        ),
    ] {
        rig.apply(&format!("Input::DefinitionsChanged ({object})"), action);
        rig.tick();
    }
}

/// Changes that reach every message or consumer. The last value of each restores the first state.
fn refiling(rig: &mut Rig) {
    let (text, word) = (
        |it: &str| AttributeValue::text(it),
        |it: &str| AttributeValue::Word(it.to_owned()),
    );
    let row = |keyword: &str| format!("Input::DefinitionsChanged ({keyword})");
    for (keyword, value) in [
        ("MSGDLVSQ", word("FIFO")),
        ("ORDERKEY", text("*")),
        ("MSGDLVSQ", word("PRIORITY")),
        ("ORDERKEY", text("")),
    ] {
        for queue in ["DEEP", "AWAITED"] {
            let action = Action::Alter {
                kind: ObjectKind::LocalQueue,
                name: queue.into(),
                attributes: [(keyword, value.clone())].into_iter().collect(),
            };
            rig.apply(&row(keyword), action);
        }
    }
    for (keyword, value) in [
        ("DEADQ", "DEEP"),
        ("DEADQ", "DLQ"),
        ("UNICLUS", ""),
        ("UNICLUS", "C"),
    ] {
        let attributes = [(keyword, text(value))].into_iter().collect();
        rig.apply(&row(keyword), Action::AlterQueueManager { attributes });
        rig.tick();
    }
}

fn events(rig: &mut Rig) {
    rig.input(Input::Happened(
        PcfMessage::event(0, 0, ReasonCode::NONE).into(),
    ));
    rig.input(Input::SpaceChanged { puts_allowed: true });
    rig.input(Input::ChannelChanged {
        channel: name(CHANNEL),
        health: ChannelHealth::Ready,
    });
}

fn timers(rig: &mut Rig) {
    let (channel, health) = (name(CHANNEL), ChannelHealth::Ready);
    rig.step("Input::Ticked", Input::ChannelChanged { channel, health });
    // A member reviews its consumers several times after a change.
    (0..3).for_each(|_| rig.tick());
}
