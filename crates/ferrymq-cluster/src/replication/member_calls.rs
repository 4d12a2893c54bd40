//! Calls from one member of a uniform cluster to another, wherever that is active.

use std::time::Duration;

use bytes::Bytes;
use ferrymq_engine::Failure;
use ferrymq_proto::admin_v1::AskMemberRequest;
use ferrymq_proto::admin_v1::uniform_member_client::UniformMemberClient;
use ferrymq_proto::member_v1::{CheckIdle, ReserveKeyIndex, RunStage, StageResult};
use ferrymq_runtime::engine_thread::handle::unexpected;
use ferrymq_types::{QueueManagerName, ReasonCode};
use futures::StreamExt as _;
use futures::future::BoxFuture;
use prost::Message;
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Extensions, Request, Response, Status};

use super::Replication;

/// The longest call or reply: one message with its properties.
pub const MEMBER_CALL_BYTES_MAX: usize = 128 * 1024 * 1024;

const ASKED_AT_ONCE: usize = 32;

/// A request to a member. Its kind and its fields are a format on the wire, and `services/member.rs` answers it.
/// It must be safe to repeat: it is sent again if its connection turns out to be broken.
pub trait MemberCall: Message + Default {
    const KIND: &'static str;
    /// How long the member has, a failover included.
    const TIMEOUT: Duration = Duration::from_secs(15);
    type Reply: Message + Default;
}

impl MemberCall for CheckIdle {
    const KIND: &'static str = "check-idle";
    type Reply = ();
}

impl MemberCall for ReserveKeyIndex {
    const KIND: &'static str = "reserve-key-index";
    const TIMEOUT: Duration = Duration::from_secs(5);
    type Reply = String;
}

impl MemberCall for RunStage {
    const KIND: &'static str = "run-stage";
    const TIMEOUT: Duration = Duration::from_secs(600);
    type Reply = StageResult;
}

type MemberClient = UniformMemberClient<Channel>;

type Answered = Result<Bytes, Failure>;

/// Answers a call to a member on this node.
pub(crate) type AnswerCall =
    Box<dyn Fn(AskMemberRequest) -> BoxFuture<'static, Answered> + Send + Sync>;

fn decoded<R: Message + Default>(answer: Answered) -> Result<R, Failure> {
    R::decode(answer?).map_err(|_| unexpected())
}

/// Separates the object from the explanation in `AskMemberResponse.detail`.
const SEPARATOR: char = '\0';

pub fn failure_detail(failure: Failure) -> Option<String> {
    let Some(text) = failure.explanation else {
        return failure.object;
    };
    let (object, text) = (
        failure.object.unwrap_or_default(),
        text.replace(SEPARATOR, " "),
    );
    Some(format!("{object}{SEPARATOR}{text}"))
}

fn failure_of(reason: ReasonCode, detail: Option<String>) -> Failure {
    match detail.as_deref().and_then(|it| it.rsplit_once(SEPARATOR)) {
        Some(("", text)) => Failure::from(reason).explained(text),
        Some((object, text)) => Failure::of(reason, &object).explained(text),
        None => Failure::new(reason, detail),
    }
}

impl Replication {
    pub fn answer_members_with(&self, answer: AnswerCall) {
        self.answer_call.get_or_init(|| answer);
    }

    /// Runs a call on a member once that has the definitions and homes up to `index`, and no successor can start without them.
    ///
    /// # Errors
    /// Those of the call, or 2059 without an answer. The call may then have run.
    pub async fn ask_member<C: MemberCall>(
        &self,
        member: &QueueManagerName,
        index: u64,
        call: &C,
    ) -> Result<C::Reply, Failure> {
        let body = Bytes::from(call.encode_to_vec());
        decoded(
            self.send_call(member, index, C::KIND, body, C::TIMEOUT)
                .await,
        )
    }

    /// As [`Self::ask_member`] for several at once. The answers are in their order.
    pub async fn ask_members<C: MemberCall>(
        &self,
        members: &[QueueManagerName],
        index: u64,
        call: &C,
    ) -> Vec<Result<C::Reply, Failure>> {
        let body = Bytes::from(call.encode_to_vec());
        let answers = self
            .send_calls(members, index, C::KIND, &body, C::TIMEOUT)
            .await;
        answers.into_iter().map(decoded).collect()
    }

    fn send_calls<'a>(
        &'a self,
        members: &'a [QueueManagerName],
        index: u64,
        kind: &str,
        body: &Bytes,
        time: Duration,
    ) -> BoxFuture<'a, Vec<Answered>> {
        let calls = members
            .iter()
            .map(|member| self.send_call(member, index, kind, body.clone(), time));
        let calls = futures::stream::iter(Vec::from_iter(calls));
        Box::pin(calls.buffered(ASKED_AT_ONCE).collect::<Vec<Answered>>())
    }

    fn send_call<'a>(
        &'a self,
        member: &'a QueueManagerName,
        index: u64,
        kind: &str,
        body: Bytes,
        time: Duration,
    ) -> BoxFuture<'a, Answered> {
        let request = AskMemberRequest {
            queue_manager: member.to_string(),
            index,
            kind: kind.to_owned(),
            body,
        };
        Box::pin(async move {
            let answer = timeout(time, Box::pin(self.deliver_call(member, request))).await;
            answer
                .ok()
                .flatten()
                .unwrap_or_else(|| Err(Failure::of(ReasonCode::Q_MGR_NOT_AVAILABLE, &member)))
        })
    }

    async fn deliver_call(
        &self,
        member: &QueueManagerName,
        request: AskMemberRequest,
    ) -> Option<Answered> {
        let Some(node) = self.other_node_of(member).await else {
            let answer = self.answer_call.get()?(request);
            return Some(answer.await);
        };
        let ask =
            |mut client: MemberClient, request| async move { client.ask_member(request).await };
        let response = self.call_node(node, request, ask).await?;
        Some(match response.reason {
            0 => Ok(response.body),
            reason => Err(failure_of(ReasonCode::new(reason), response.detail)),
        })
    }

    /// Calls another node on a shared connection. The call must be safe to repeat: it is sent again if that turns out to be broken.
    pub async fn call_node<T: Clone, R, F: Future<Output = Result<Response<R>, Status>>>(
        &self,
        node: u64,
        message: T,
        call: impl Fn(MemberClient, Request<T>) -> F,
    ) -> Option<R> {
        let (metadata, mut is_first) = (self.host().metadata(), true);
        loop {
            let link = self.member_links.link(node);
            let may_be_stale = is_first && link.is_reused();
            let headers = metadata.peer_headers(node).ok()?;
            let channel = link.channel(metadata).await?;
            let request = Request::from_parts(headers, Extensions::new(), message.clone());
            let client =
                UniformMemberClient::new(channel).max_decoding_message_size(MEMBER_CALL_BYTES_MAX);
            match call(client, request).await {
                Ok(response) => {
                    link.answered();
                    return Some(response.into_inner());
                }
                Err(_) if may_be_stale => is_first = false,
                Err(_) => return None,
            }
        }
    }

    /// The node on which a queue manager is active. `None` if that is this node, or none.
    pub async fn other_node_of(&self, name: &QueueManagerName) -> Option<u64> {
        let host = self.host();
        let node = if host.is_replicated(name) {
            self.wait_for_active(name).await
        } else {
            let definitions = host.metadata().definitions();
            definitions.queue_managers.get(name).map(|it| it.node)
        };
        node.filter(|node| *node != host.config().node_id())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_explanation_follows_the_object_in_the_detail() {
        let reason = ReasonCode::Q_FULL;
        for (failure, detail) in [
            (Failure::from(reason), None),
            (Failure::of(reason, &"Q"), Some("Q")),
            (Failure::from(reason).explained("why"), Some("\0why")),
            (Failure::of(reason, &"Q").explained("why"), Some("Q\0why")),
        ] {
            assert_eq!(failure_detail(failure.clone()).as_deref(), detail);
            assert_eq!(failure_of(reason, detail.map(str::to_owned)), failure);
        }
    }
}
