//! Messages that failed: where they are, and back to where they came from.

use std::collections::BTreeMap;

use bytes::Bytes;
use ferrymq_proto::admin_v1::{
    Alert, BrowseMessagesRequest, BrowseMessagesResponse, ControlJobRequest, CountMessagesRequest,
    CountMessagesResponse, DeadGroup, DescribeLogRequest, DescribeLogResponse, EditMessageRequest,
    ImportMessagesRequest, ImportMessagesResponse, Job, JobControl, ListAlertsRequest,
    ListGroupsRequest, ListJobsRequest, MoveMessagesRequest, MoveMessagesResponse, PlanJobRequest,
    PreviewEditRequest, PreviewEditResponse, ReadMessageRequest, ReadMessageResponse,
};
use ferrymq_proto::admin_v1::{MoveClusterMessagesRequest, MoveClusterMessagesResponse};
use ferrymq_types::MessageId;

use crate::connect::call;
use crate::{Client, ClientError, Responses};

/// A move on every member of a uniform cluster. Dropping it ends the move.
#[derive(Debug)]
pub struct ClusterMove {
    responses: Responses<MoveClusterMessagesResponse>,
    members: BTreeMap<String, MoveMessagesResponse>,
}

impl ClusterMove {
    /// The next totals; `None` after those with `done`.
    ///
    /// # Errors
    /// As [`Responses::next`]. What has moved stays moved, and the operation id of the last totals undoes it.
    pub async fn next(&mut self) -> Result<Option<MoveMessagesResponse>, ClientError> {
        let Some(response) = self.responses.next().await? else {
            return Ok(None);
        };
        self.members = response.members.into_iter().collect();
        response
            .total
            .map(Some)
            .ok_or(ClientError::UnexpectedAnswer)
    }

    /// The counts of each member that has had its turn.
    #[must_use]
    pub const fn members(&self) -> &BTreeMap<String, MoveMessagesResponse> {
        &self.members
    }
}

/// What is for dead messages, over a client's connection.
#[derive(Debug)]
pub struct Dlq<'a> {
    pub(crate) client: &'a Client,
}

impl Dlq<'_> {
    /// The dead messages of `queue_manager` (empty is the only one of the node) by origin, reason and cause, the groups of a queue
    /// together.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035 or 2058.
    pub async fn groups(&self, queue_manager: &str) -> Result<Vec<DeadGroup>, ClientError> {
        let request = ListGroupsRequest {
            queue_manager: queue_manager.to_owned(),
        };
        let stream = call!(self.client, dead_letters.list_groups(request))?;
        let mut pages = Responses::new(stream, self.client.deadline());
        let mut groups = Vec::new();
        while let Some(page) = pages.next().await? {
            groups.extend(page.groups);
        }
        groups.sort_by(|a, b| a.queue.cmp(&b.queue));
        Ok(groups)
    }

    /// A message that is dead, or that its queue holds back: all of it, and where it is.
    ///
    /// # Errors
    /// [`ClientError::Refused`]: 2033 if there is none, or such as 2035.
    pub async fn message(
        &self,
        queue_manager: &str,
        id: MessageId,
    ) -> Result<ReadMessageResponse, ClientError> {
        let request = ReadMessageRequest {
            queue_manager: queue_manager.to_owned(),
            message_id: Bytes::copy_from_slice(id.as_bytes()),
        };
        call!(self.client, dead_letters.read_message(request))
    }

    /// Shows messages of a queue as a filter chooses them, whole and with their records. The last answer has no message and says how
    /// many were looked at.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035, 2085, or 2459 for a selector.
    pub async fn browse_messages(
        &self,
        request: BrowseMessagesRequest,
    ) -> Result<Responses<BrowseMessagesResponse>, ClientError> {
        let stream = call!(self.client, dead_letters.browse_messages(request))?;
        Ok(Responses::new(stream, self.client.deadline()))
    }

    /// Moves messages; each answer says how far it is, and the last one has `done`. Dropping the stream ends the move: what was not
    /// moved stays where it is.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035, 2085, or 2459 for a selector.
    pub async fn move_messages(
        &self,
        request: MoveMessagesRequest,
    ) -> Result<Responses<MoveMessagesResponse>, ClientError> {
        let stream = call!(self.client, dead_letters.move_messages(request))?;
        Ok(Responses::new(stream, self.client.deadline()))
    }

    /// As [`Dlq::move_messages`], on every member of the queue manager's uniform cluster and under one operation id.
    ///
    /// `previewed` is empty, or [`ClusterMove::members`] of a dry run. Then messages that have arrived since stay where they are.
    ///
    /// # Errors
    /// [`ClientError::Refused`] as for one member; 2046 outside a uniform cluster, and 2059 while a member is down.
    pub async fn move_cluster_messages(
        &self,
        request: MoveMessagesRequest,
        previewed: &BTreeMap<String, MoveMessagesResponse>,
    ) -> Result<ClusterMove, ClientError> {
        let request = MoveClusterMessagesRequest {
            request: Some(request),
            last_positions: previewed
                .iter()
                .map(|(member, it)| (member.clone(), it.last_position))
                .collect(),
        };
        let stream = call!(self.client, dead_letters.move_cluster_messages(request))?;
        Ok(ClusterMove {
            responses: Responses::new(stream, self.client.deadline()),
            members: BTreeMap::new(),
        })
    }

    /// The messages of a queue by state.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035 or 2085.
    pub async fn count_messages(
        &self,
        queue_manager: &str,
        queue: &str,
    ) -> Result<CountMessagesResponse, ClientError> {
        let request = CountMessagesRequest {
            queue_manager: queue_manager.to_owned(),
            queue: queue.to_owned(),
        };
        call!(self.client, dead_letters.count_messages(request))
    }

    /// Makes a redrive job, which waits to be started.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035, 2085, or 2046 for what cannot be meant.
    pub async fn plan_job(&self, request: PlanJobRequest) -> Result<Job, ClientError> {
        let planned = call!(self.client, dead_letters.plan_job(request))?;
        planned.job.ok_or(ClientError::UnexpectedAnswer)
    }

    /// Starts, halts or ends a redrive job of `queue_manager`.
    ///
    /// # Errors
    /// [`ClientError::Refused`]: 2085 if there is none, 2046 if that cannot be done as it is, 2042 if another job is at work on its
    /// queue.
    pub async fn control_job(
        &self,
        queue_manager: &str,
        id: u32,
        control: JobControl,
    ) -> Result<Job, ClientError> {
        let request = ControlJobRequest {
            queue_manager: queue_manager.to_owned(),
            id,
            control: control.into(),
        };
        let controlled = call!(self.client, dead_letters.control_job(request))?;
        controlled.job.ok_or(ClientError::UnexpectedAnswer)
    }

    /// The redrive jobs of `queue_manager`, the oldest first.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035 or 2058.
    pub async fn jobs(&self, queue_manager: &str) -> Result<Vec<Job>, ClientError> {
        let request = ListJobsRequest {
            queue_manager: queue_manager.to_owned(),
        };
        Ok(call!(self.client, dead_letters.list_jobs(request))?.jobs)
    }

    /// Sends a dead message on its way as `request` has it, and removes the old one.
    ///
    /// # Errors
    /// [`ClientError::Refused`]: 2033 if it is not there any more, or such as 2053.
    pub async fn edit_message(&self, request: EditMessageRequest) -> Result<(), ClientError> {
        call!(self.client, dead_letters.edit_message(request))?;
        Ok(())
    }

    /// Checks an edit and returns what it would change, without making it.
    ///
    /// # Errors
    /// As [`Dlq::edit_message`].
    pub async fn preview_edit(
        &self,
        edit: EditMessageRequest,
    ) -> Result<PreviewEditResponse, ClientError> {
        let request = PreviewEditRequest {
            queue_manager: edit.queue_manager.clone(),
            edit: Some(edit),
        };
        call!(self.client, dead_letters.preview_edit(request))
    }

    /// Puts exported messages on a queue, up to the first that the queue refuses.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035, or 2026 for a damaged record.
    pub async fn import_messages(
        &self,
        request: ImportMessagesRequest,
    ) -> Result<ImportMessagesResponse, ClientError> {
        call!(self.client, dead_letters.import_messages(request))
    }

    /// How far back the message log of `queue_manager` reaches.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035 or 2058.
    pub async fn describe_log(
        &self,
        queue_manager: &str,
    ) -> Result<DescribeLogResponse, ClientError> {
        let request = DescribeLogRequest {
            queue_manager: queue_manager.to_owned(),
        };
        call!(self.client, dead_letters.describe_log(request))
    }

    /// The queues of `queue_manager` that operators are to look at.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035 or 2058.
    pub async fn alerts(&self, queue_manager: &str) -> Result<Vec<Alert>, ClientError> {
        let request = ListAlertsRequest {
            queue_manager: queue_manager.to_owned(),
        };
        Ok(call!(self.client, dead_letters.list_alerts(request))?.alerts)
    }
}
