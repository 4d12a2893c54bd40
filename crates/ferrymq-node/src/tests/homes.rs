//! Three members of a uniform cluster on one node, without channels.

use ferrymq_cluster::homes::upkeep;
use ferrymq_engine::{CloseOption, HandleId, InputUse, OpenOptions};
use ferrymq_messaging::application::{Answer, Call, OpenCall, PutState};
use ferrymq_types::{HomeChange, HomeKey, HomeState, QueueManagerName};
use futures::future::join_all;
use proptest::prelude::Rng as _;
use proptest::test_runner::{RngAlgorithm, TestRng};

use super::rig::{MEMBERS, Rig, Session, consume, get, name, put, unit};

async fn sessions(rig: &Rig) -> Vec<Session> {
    join_all(MEMBERS.map(|member| rig.session_on(member, "ALICE"))).await
}

async fn open(session: &mut Session, queue: &str, input: InputUse) -> Result<HandleId, u32> {
    let call = Call::Open(OpenCall {
        name: name(queue),
        options: OpenOptions {
            input: Some(input),
            ..OpenOptions::default()
        },
        dynamic_name: String::new(),
        selector: String::new(),
    });
    let id = session.send(vec![call]).await;
    match session.next(id).await.unwrap() {
        Answer::Opened(opened) => Ok(opened.handle),
        Answer::Failed(error) => Err(error.reason.get()),
        other => panic!("{other:?}"),
    }
}

async fn close(session: &mut Session, handle: HandleId) {
    assert_eq!(
        session.call(Call::Close(handle, CloseOption::None)).await,
        0
    );
}

#[tokio::test]
async fn opens_on_any_members_get_the_answers_of_one_queue_manager() {
    let rig = Rig::uniform("DEFINE QALIAS(ALIAS) TARGET(Q)").await;
    let mut all = sessions(&rig).await;
    let mut random = TestRng::from_seed(RngAlgorithm::ChaCha, &[1; 32]);
    let mut below = |count: usize| random.next_u32() as usize % count;
    let mut readers: Vec<(usize, HandleId, InputUse)> = Vec::new();
    for step in 0..300 {
        let (at, queue) = (below(3), ["Q", "ALIAS"][below(2)]);
        let is_taken = readers.iter().any(|it| it.2 == InputUse::Exclusive);
        match below(8) {
            0 => {
                let reason = all[at].call(Call::Get(get(queue))).await;
                assert_eq!(reason, if is_taken { 2042 } else { 0 }, "step {step}");
            }
            1 => upkeep::sweep(&all[at].caller().homes(), u64::MAX)
                .await
                .unwrap(),
            2..=4 if !readers.is_empty() => {
                let (at, handle, _) = readers.swap_remove(below(readers.len()));
                close(&mut all[at], handle).await;
            }
            _ => {
                let input = [InputUse::Shared, InputUse::Exclusive][below(2)];
                let is_refused = is_taken || (input == InputUse::Exclusive && !readers.is_empty());
                let opened = open(&mut all[at], queue, input).await;
                assert_eq!(opened.err(), is_refused.then_some(2042), "step {step}");
                readers.extend(opened.map(|handle| (at, handle, input)));
            }
        }
    }
    rig.stop().await;
}

#[tokio::test]
async fn a_search_fences_a_late_put_and_finds_its_repeat_on_that_member() {
    let rig = Rig::uniform("").await;
    let mut all = sessions(&rig).await;
    let (member, token) = (QueueManagerName::new("QM1").unwrap(), unit(1));
    let send = |token| {
        let mut call = put("Q", "x");
        call.put.token = Some(token);
        Call::Put(call)
    };
    let found = all[1].caller().find_put(&member, token, true, None).await;
    assert_eq!(found, Ok(PutState::Absent(token)));
    assert_eq!(all[0].call(send(token)).await, 2255);

    let Ok(PutState::Absent(next)) = all[0].caller().find_put(&member, token, false, None).await
    else {
        panic!("the put was fenced");
    };
    assert_eq!(all[0].call(send(next)).await, 0);
    let found = all[2].caller().find_put(&member, token, true, None).await;
    assert_eq!(found, Ok(PutState::Stored));
    let bob = rig.session_on("QM3", "BOB").await;
    let found = bob.caller().find_put(&member, token, false, None).await;
    assert_eq!(found, Ok(PutState::Absent(token)));

    // Of simultaneous searches, one alone finds a put untried.
    for token in (2..20).map(unit) {
        let found = join_all(
            all.iter()
                .map(|it| it.caller().find_put(&member, token, true, None)),
        )
        .await;
        let untried = found
            .iter()
            .filter(|it| **it == Ok(PutState::Absent(token)));
        assert_eq!(untried.count(), 1, "{found:?}");
    }
    rig.stop().await;
}

#[tokio::test]
async fn of_simultaneous_opens_an_exclusive_one_succeeds_only_alone() {
    let rig = Rig::uniform("").await;
    let mut all = sessions(&rig).await;
    for round in 0..64_usize {
        let input = |at: usize| [InputUse::Exclusive, InputUse::Shared][((round * 3) >> at) & 1];
        let opens = all
            .iter_mut()
            .enumerate()
            .map(|(at, it)| open(it, "Q", input(at)));
        let opened = join_all(opens).await;
        let count = opened.iter().flatten().count();
        assert!(count > 0, "round {round}: {opened:?}");
        for (at, result) in opened.into_iter().enumerate() {
            match result {
                Ok(handle) => {
                    assert!(count == 1 || input(at) == InputUse::Shared, "round {round}");
                    close(&mut all[at], handle).await;
                }
                Err(reason) => assert_eq!(reason, 2042, "round {round}"),
            }
        }
    }
    rig.stop().await;
}

#[tokio::test]
async fn an_ordered_queue_is_read_only_at_its_home_and_a_refused_user_claims_nothing() {
    let rig = Rig::uniform("DEFINE QLOCAL(KEYED) ORDERKEY('*')").await;
    let mut all = sessions(&rig).await;
    let mut bob = rig.session_on("QM3", "BOB").await;
    let before = bob.caller().homes().table().unwrap();
    for queue in ["KEYED", "PRIVATE"] {
        assert_eq!(open(&mut bob, queue, InputUse::Exclusive).await, Err(2035));
        assert_eq!(bob.call(Call::Put(put(queue, "x"))).await, 2035);
    }
    assert_eq!(bob.caller().homes().table().unwrap(), before);

    assert_eq!(all[1].call(Call::Put(put("KEYED", "first"))).await, 0);
    assert_eq!(all[0].call(consume("KEYED", 1)).await, 9022);
    let refusal = all[0]
        .caller()
        .get(get("KEYED"), || false)
        .await
        .unwrap_err();
    assert!(refusal.object.unwrap().starts_with("QM2@G@"));
    open(&mut all[1], "KEYED", InputUse::Exclusive)
        .await
        .unwrap();
    assert_eq!(
        open(&mut all[2], "KEYED", InputUse::Exclusive).await,
        Err(2042)
    );
    rig.stop().await;
}

#[tokio::test]
async fn a_name_leaves_its_home_only_when_unused_also_after_an_interrupted_release() {
    let rig = Rig::uniform("").await;
    let all = sessions(&rig).await;
    let [first, second] = [0, 1].map(|at| all[at].caller().homes());
    let key = HomeKey::ClientId("billing".to_owned());
    let hold = first.acquire(&key, false).await.unwrap();
    let (seen, member) = (first.home_of(&key), QueueManagerName::new("QM1").unwrap());
    let release = HomeChange::set(
        key.clone(),
        seen.as_ref(),
        member.clone(),
        HomeState::Releasing,
    );
    assert!(second.change(vec![release]).await.unwrap());
    assert_eq!(
        second.acquire(&key, false).await.unwrap_err().reason.get(),
        9022
    );
    upkeep::sweep(&first, u64::MAX).await.unwrap();
    assert!(first.home_of(&key).unwrap().is_active_on(&member));

    drop(hold);
    // A client of the group is sent to the home, and gets the name here if it stays.
    let caller = all[1].caller();
    caller.follow_homes();
    assert_eq!(caller.acquire(&key).await.unwrap_err().reason.get(), 9022);
    drop(caller.acquire(&key).await.unwrap());
    upkeep::sweep(&second, u64::MAX).await.unwrap();
    assert_eq!(second.home_of(&key), None);
    rig.stop().await;
}
