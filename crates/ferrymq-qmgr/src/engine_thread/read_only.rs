//! Requests that change nothing. If the queue manager ends before it answers one, nothing is in doubt.

use ferrymq_engine::{ClientRequest, DeadLetterRequest, Failure, Move, MoveTo, Request};
use ferrymq_types::ReasonCode;

pub(super) fn is_read_only(request: &Request) -> bool {
    let only_looks = |page: &Move| page.dry_run || page.to == MoveTo::Here;
    match request {
        Request::TopicStatus
        | Request::Inquire { .. }
        | Request::DynamicQueues
        | Request::OpenQueues
        | Request::QueueStatistics { .. }
        | Request::Client(
            ClientRequest::StatisticsOf(_)
            | ClientRequest::Uncommitted
            | ClientRequest::DurableQueues
            | ClientRequest::Branches(_)
            | ClientRequest::BranchCounts
            | ClientRequest::FindDynamic(_),
        )
        | Request::Dump { .. }
        | Request::Account { .. }
        | Request::DeadGroups { .. }
        | Request::FindDead { .. }
        | Request::Jobs
        | Request::Alerts
        | Request::ChannelRows => true,
        Request::Move(page) => only_looks(page),
        Request::DeadLetters(request) => match &**request {
            DeadLetterRequest::Page(page, _) => only_looks(page),
            DeadLetterRequest::RetrySources
            | DeadLetterRequest::UndoSources(_)
            | DeadLetterRequest::FirstOfGroups(_)
            | DeadLetterRequest::SubscribersOfGroups(_)
            | DeadLetterRequest::State(..)
            | DeadLetterRequest::Statistics
            | DeadLetterRequest::AffectedBy(_)
            | DeadLetterRequest::RuleHits
            | DeadLetterRequest::List(_)
            | DeadLetterRequest::Locate(..)
            | DeadLetterRequest::CountStates(_) => true,
            _ => false,
        },
        _ => false,
    }
}

/// The failure of a request as its caller sees it.
pub(super) fn reported(failure: Failure, is_read_only: bool) -> Failure {
    if is_read_only && failure.reason == ReasonCode::IN_DOUBT {
        return ReasonCode::Q_MGR_NOT_AVAILABLE.into();
    }
    failure
}

#[cfg(test)]
mod tests {
    use ferrymq_types::UnitOfWorkId;

    use super::*;

    #[test]
    fn regression_only_a_change_is_in_doubt() {
        let id = UnitOfWorkId::new([1; 16]);
        let statistics = Request::DeadLetters(Box::new(DeadLetterRequest::Statistics));
        for (request, reason) in [
            (Request::ChannelRows, ReasonCode::Q_MGR_NOT_AVAILABLE),
            (statistics, ReasonCode::Q_MGR_NOT_AVAILABLE),
            (Request::Commit { id }, ReasonCode::IN_DOUBT),
        ] {
            let failure = reported(ReasonCode::IN_DOUBT.into(), is_read_only(&request));
            assert_eq!(failure.reason, reason);
        }
    }
}
