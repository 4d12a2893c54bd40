//! Sends every request of the engine. A round can be repeated.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_engine::{
    Browse, BrowseStep, ChannelHealth, CloseOption, Closing, FailedCalls, Get, Got, Input,
    JobControl, Listing, MatchIds, Move, MoveExpiry, MoveFilter, MoveTo, Object, OpenOptions,
    Reply, Request, Resolution, SenderClaim, Settlement, Source, Subscribe, request,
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
    rig.ask(request::OrderlyClose);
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
    let Reply::Got(got) = rig.ask(get) else {
        panic!("no message");
    };
    got
}

fn messaging(rig: &mut Rig) {
    rig.ask(request::RunAs {
        user: who(),
        administrator: true,
    });
    rig.ask(request::SetClientId(who()));
    rig.ask(request::AllowInspection);
    rig.ask(request::AllowOverflow);
    let deep = ferrymq_engine::ObjectName::local(name("DEEP"));
    rig.ask(request::DefaultPersistence(Box::new(Object::Named(deep))));
    let (got, queue) = (cycle(rig, None), name("DEEP"));
    rig.ask(request::MessageLength(name("DEEP"), got.sequence));
    rig.ask(request::Restore { queue, got });
    let (handle, _) = rig.open("DEEP");
    rig.ask(Browse {
        lock: true,
        ..Browse::of(BrowseStep::FirstOf(handle))
    });
    rig.ask(request::Unlock { handle });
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
    let ends: [fn(UnitOfWorkId, Vec<Sequence>) -> Request; 6] = [
        |id, _| request::BackOut { id, cause: None }.into(),
        |of, messages| {
            request::Settle {
                of,
                messages,
                settlement: Settlement::Commit(None),
                cause: None,
            }
            .into()
        },
        |id, _| {
            Request::from(request::ResolveOutcome {
                id,
                age: Duration::ZERO,
            })
        },
        |id, _| {
            Request::from(request::Commit {
                id,
                failures: Some(FailedCalls::default()),
            })
        },
        |of, messages| {
            Request::from(request::Settle {
                of,
                messages,
                settlement: Settlement::BackOut(None),
                cause: None,
            })
        },
        |of, _| {
            Request::from(request::ReturnDeliveries {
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
        rig.ask(request::GetUnitOfWork { id });
        rig.ask(request::InquireOutcome { id });
    }
    let id = rig.unit();
    rig.ask(request::BeginJmsPrefetch {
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
    let part = rig.begin();
    cycle(rig, Some(part));
    rig.ask(request::Merge {
        id: part,
        failures: FailedCalls::default(),
        into: id,
    });
    rig.ask(request::Prepare {
        id,
        failures: FailedCalls::default(),
        branch: branch(),
    });
    rig.ask(request::Branches(branch()));
    rig.ask(request::BranchCounts);
    rig.ask(request::EndBranch(
        branch(),
        ferrymq_engine::BranchEnd::Commit,
    ));
}

fn queues(rig: &mut Rig) {
    let (handle, queue) = rig.open(MODEL);
    let change = |value| attributes(ObjectKind::LocalQueue, &[("GET", value)]);
    rig.ask(request::InquireQueueManager);
    rig.ask(request::Inquire { handle });
    rig.ask(request::Set {
        handle,
        attributes: change("DISABLED"),
    });
    rig.ask(request::FindDynamic(vec![queue.clone()]));
    rig.ask(request::AlterQueue {
        queue,
        attributes: change("ENABLED"),
    });
    rig.ask(request::Close {
        handle,
        option: CloseOption::None,
    });
    rig.put(message("SMALL", None));
    rig.ask(request::Clear {
        queue: name("SMALL"),
        who: who(),
    });
    rig.ask(request::CloseQueue {
        queue: name("SMALL"),
        closing: Closing::Deletion { purge: true },
        who: who(),
    });
    rig.ask(request::ReopenQueue {
        queue: name("SMALL"),
    });
}

fn status(rig: &mut Rig) {
    for request in [
        Request::from(request::Account {
            after: 0,
            since: Timestamp::ZERO,
            limit: 10,
        }),
        request::Jobs.into(),
        request::ChannelRows.into(),
        request::StatisticsOf(name("AWAITED")).into(),
        request::UnscopedIds.into(),
        request::OutcomeWindow.into(),
    ] {
        rig.ask(request);
    }
}

fn listings(rig: &mut Rig) {
    let ids = MatchIds {
        message_id: Some(ABSENT),
        ..MatchIds::default()
    };
    for request in [
        Request::from(request::QueueStatistics {
            beginning: String::new(),
        }),
        request::Dump {
            after: None,
            limit: 10,
        }
        .into(),
        request::DeadGroups {
            after: None,
            limit: 10,
        }
        .into(),
        request::FindDead { message_id: ABSENT }.into(),
        request::Alerts.into(),
        request::DynamicQueues.into(),
        request::OpenQueues.into(),
        request::Handles.into(),
        request::LogExtent.into(),
        request::IdsEnding {
            ending: ABSENT.as_bytes().to_vec(),
            limit: 10,
        }
        .into(),
        request::TopicStatus.into(),
        request::Uncommitted.into(),
        request::MoveCounts.into(),
        request::DurableQueues.into(),
        request::StraySubscriptions.into(),
        request::RetrySources.into(),
        request::DeadLetterStatistics.into(),
        request::LocateMessage(ids, None).into(),
        request::AffectedBy(rig.definitions()).into(),
    ] {
        // So each follows itself, and not a listing that is long only in the large engine.
        rig.is_timed = false;
        rig.ask(request.clone());
        rig.is_timed = true;
        rig.cool();
        rig.ask(request);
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
    let Reply::Subscribed(made) = rig.ask(wanted) else {
        panic!("no subscription");
    };
    let handle = made.handle;
    rig.send(request::RequestPublications { handle });
    if let Reply::Terms(terms) = rig.ask(request::TermsOf(handle)) {
        rig.send(request::FindRetained(terms));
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
    rig.ask(request::OpenTopic {
        name: topic("news"),
        options,
    });
    rig.ask(durable("news"));
    let mut publication = message("SMALL", None);
    (publication.object, publication.options.retain) = (Object::Topic(topic("news")), true);
    rig.put(publication);
    subscribe(rig, "own");
    rig.ask(request::GiveRetained {
        subscription: "own".to_owned(),
    });
    rig.ask(request::ClearRetained {
        topic: "news".to_owned(),
        who: who(),
    });
    rig.ask(request::DeleteSubscription {
        name: "own".to_owned(),
    });
    rig.ask(request::FindSubscription("news".to_owned()));
    rig.ask(request::Unsubscribe("news".to_owned()));
}

fn moving_subscriptions(rig: &mut Rig) {
    let moved = || "moved".to_owned();
    subscribe(rig, "old");
    rig.ask(request::RenameSubscription("old".to_owned(), moved()));
    let Reply::Exported(found) = rig.ask(request::ExportSubscription(moved())) else {
        panic!("no subscription");
    };
    for request in [
        Request::from(request::CheckRoom("news".to_owned())),
        request::CheckRoomFor(2).into(),
        request::MatchSubscription(Box::new(found.row.clone())).into(),
        request::AdoptSubscription(Box::new(found.row), found.queue_settings).into(),
        request::DropRepeats(moved(), vec![Sequence::ZERO]).into(),
        request::DetachSubscription(moved()).into(),
        request::EndEmptySubscription(moved()).into(),
        request::ListEnded.into(),
        request::ForgetEnded(Vec::new()).into(),
    ] {
        rig.ask(request);
    }
}

fn dead_letters(rig: &mut Rig) {
    let (got, dlq) = (cycle(rig, None), rig.id_of("DLQ"));
    let copy = || Arc::unwrap_or_clone(Arc::clone(&got.message));
    let mut listing = Listing::new(name("DEEP"));
    listing.max = 10;
    for request in [
        Request::from(request::Import {
            queue: name("DLQ"),
            messages: vec![(copy(), None)],
            who: who(),
        }),
        request::Import {
            queue: name("SMALL"),
            messages: vec![(copy(), None)],
            who: who(),
        }
        .into(),
        request::UndoSources(None).into(),
        request::MessageStates(vec![(dlq, got.sequence)]).into(),
        request::ReleaseFault(name("DEEP")).into(),
        request::TakeOverdue.into(),
        request::RuleHits.into(),
        request::ResumeOperation {
            operation: 1,
            after: None,
        }
        .into(),
        request::ListMessages(Box::new(listing)).into(),
        request::CountStates(name("DEEP")).into(),
    ] {
        rig.ask(request);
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
    rig.ask(request::MovePage(page, Some(Box::default())));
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
    if let Reply::Job(job) = rig.ask(request::PlanJob(order, None)) {
        rig.ask(request::ControlJob {
            id: job.id,
            control: JobControl::Cancel,
        });
    }
}

fn sender(rig: &mut Rig) {
    let (channel, reason) = (|| name(CHANNEL), ReasonCode::MSG_TOO_BIG_FOR_Q_MGR);
    (0..3).for_each(|_| rig.put(message("REMOTE", None)));
    rig.ask(request::CheckChannelTrigger(channel()));
    let open = request::OpenSender {
        channel: channel(),
        transmission_queue: name("OTHER"),
    };
    let Reply::Sender(state) = rig.ask(open) else {
        panic!("no sender");
    };
    let get = request::SenderGet {
        channel: channel(),
        messages_max: 3,
        bytes_max: 1 << 20,
        fast: false,
        wait_until: None,
    };
    let Reply::Transmissions(messages, _) = rig.ask(get) else {
        panic!("no messages");
    };
    let (batch, number) = (rig.unit(), state.last_sent + 1);
    rig.ask(request::SenderDeadLetter {
        channel: channel(),
        sequence: messages[0].sequence,
        reason,
        report: false,
    });
    rig.send(request::SenderDiscard {
        channel: channel(),
        sequence: messages[1].sequence,
        reason,
    });
    for request in [
        Request::from(request::PrepareBatch {
            channel: channel(),
            batch,
            messages: vec![messages[2].sequence],
            first_number: number,
            last_number: number,
        }),
        request::SettleSender {
            channel: channel(),
            generation: state.row.generation,
            last_committed: number,
            last_batch: batch,
            partner: (name("OTHER"), PARTNER),
            release: false,
        }
        .into(),
        request::CloseSender { channel: channel() }.into(),
        request::ResetSender {
            channel: channel(),
            number: 1,
        }
        .into(),
        request::SetChannelStopped {
            channel: channel(),
            stopped: false,
        }
        .into(),
        request::SetChannelStarted {
            channel: channel(),
            started: true,
        }
        .into(),
    ] {
        rig.ask(request);
    }
    rig.send(request::ResolveSender {
        channel: channel(),
        resolution: Resolution::BackOut,
    });
}

fn receiver(rig: &mut Rig) {
    let (channel, batch, generation) = (|| name("FROM.OTHER"), rig.unit(), rig.number());
    let open = request::OpenReceiver {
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
        Request::from(request::PutReceived {
            begin: Some(batch),
            puts: vec![message("DEEP", Some(batch))],
        }),
        request::ReceiverDiscard {
            channel: channel(),
            message_id: ABSENT,
            queue: name("DEEP"),
            reason: AccountReason::Cleared,
            syncpoint: Some(batch),
        }
        .into(),
        request::CommitReceived {
            channel: channel(),
            sender: PARTNER,
            batch,
            first_number: number,
            last_number: number,
        }
        .into(),
    ] {
        rig.ask(request);
    }
    reconnect(rig);
    rig.ask(request::ResetReceiver {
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
        Request::from(request::WatchPresence(None)),
        request::SetDeleted([name("GONE")].into()).into(),
        request::SetOthers(Vec::new()).into(),
        request::HomeUse(keys).into(),
        request::RenameHiddenQueues.into(),
        request::PauseMoves(1, vec![name("DEEP")]).into(),
        request::ArrivedAfter(Sequence::ZERO, vec![name("DEEP")]).into(),
        request::Flush(member()).into(),
        request::FlushPaused.into(),
        request::SendQueue {
            queue: name("SMALL"),
            to: member(),
            target: name("SMALL"),
        }
        .into(),
    ];
    let hand_over = [
        Request::from(request::ListCommits(None)),
        request::AdoptCommits(Vec::new(), Timestamp::ZERO).into(),
        request::ProvideQueue(target, Usage::DeadLetter).into(),
    ];
    let topics = [
        Request::from(request::WatchTopics),
        request::MakePromise(member()).into(),
        request::TrustPromise(member(), Vec::new()).into(),
        request::WithdrawPromise(member()).into(),
        request::ExpectSubscription.into(),
        request::Unexchanged.into(),
        request::ListRetained.into(),
        request::SendRetained(member(), Vec::new()).into(),
        request::Exchanged(member()).into(),
    ];
    for request in general.into_iter().chain(hand_over).chain(topics) {
        rig.send(request);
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
    rig.input(Input::PublishEvent(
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
