//! The permission that each administrative RPC needs, and its audit entry. A service cannot admit a request that is not listed here.

use ferrymq_authority::Permission::{
    self, Administer, Display, ManageDeadLetters, ReadAudit, ReadDeadLetters, ReadMessages,
    ReadSecurity,
};
use ferrymq_engine::REMOVED_QUEUE;
use ferrymq_mqsc::Statement;
use ferrymq_proto::admin_v1 as pb;

use super::shorten;
use crate::audit::Action;

/// Longer than any valid queue manager name, and short enough for a log line.
const QUEUE_MANAGER_BYTES_MAX: usize = 64;

/// A request to an administrative service.
pub trait AdminRequest {
    fn operation(&self) -> Operation;
}

/// Where an operation sends the messages of a queue.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Target {
    /// They stay, are discarded, or return to the queue where they failed.
    Implied,
    /// Back to the queue that they were discarded from.
    Restored,
    Queue {
        queue: String,
        queue_manager: String,
    },
}

impl Target {
    fn new(queue: &str, queue_manager: &str) -> Self {
        match queue {
            "" => Self::Implied,
            _ => Self::Queue {
                queue: queue.to_owned(),
                queue_manager: queue_manager.to_owned(),
            },
        }
    }
}

/// An administrative call, as authorisation and the audit log see it.
#[derive(Debug)]
pub struct Operation {
    action: &'static str,
    /// `None`: any authenticated caller.
    pub(super) permission: Option<Permission>,
    pub(super) queue_manager: String,
    pub(super) object: String,
    detail: String,
    /// Set if `object` is a queue whose messages are read or moved.
    pub(super) messages_to: Option<Target>,
    /// Whether it is recorded when allowed. Refusals always are.
    pub(super) is_audited: bool,
    /// The changed user may be the caller, who must still receive the response.
    pub(super) changes_user: bool,
}

impl Operation {
    fn new(action: &'static str, permission: Permission, queue_manager: &str) -> Self {
        Self {
            action,
            permission: Some(permission),
            queue_manager: shorten(queue_manager, QUEUE_MANAGER_BYTES_MAX),
            object: String::new(),
            detail: String::new(),
            messages_to: None,
            is_audited: !matches!(permission, Display | ReadSecurity | ReadAudit),
            changes_user: false,
        }
    }

    /// An MQSC call whose first command other than a display is `change`, without secrets. The service records each command itself.
    pub fn mqsc(queue_manager: &str, change: Option<&str>) -> Self {
        let operation = match change {
            Some(command) => Self::new("mqsc", Administer, queue_manager).with(command.to_owned()),
            None => Self::new("mqsc", Display, queue_manager),
        };
        Self {
            is_audited: false,
            ..operation
        }
    }

    fn on_user(action: &'static str, name: &str) -> Self {
        Self {
            changes_user: true,
            ..Self::new(action, Administer, "").on(name)
        }
    }

    fn on(self, object: &str) -> Self {
        Self {
            object: object.to_owned(),
            ..self
        }
    }

    fn on_messages(self, queue: &str, target: Target) -> Self {
        Self {
            messages_to: Some(target),
            ..self.on(queue)
        }
    }

    fn with(self, detail: String) -> Self {
        Self { detail, ..self }
    }

    pub(super) fn to_action(&self) -> Action<'_> {
        Action {
            name: self.action,
            queue_manager: &self.queue_manager,
            object: &self.object,
            detail: &self.detail,
        }
    }
}

/// Whether an MQSC command changes nothing. An invalid one does not count: a newer node might understand it.
pub fn is_display(command: &str) -> bool {
    matches!(
        ferrymq_mqsc::parse(command),
        Ok(Statement::Display(_)
            | Statement::DisplayAuthorities(_)
            | Statement::DisplayRights(_)
            | Statement::CheckChannel { .. }
            | Statement::PingQueueManager
            | Statement::End)
    )
}

/// The queue on which `ReadMessage` has found its message. Reading it needs the same permission as browsing that queue.
pub struct FoundMessage {
    pub queue_manager: String,
    pub queue: String,
}

impl AdminRequest for FoundMessage {
    fn operation(&self) -> Operation {
        Operation {
            is_audited: false,
            ..Operation::new("read-message", ReadDeadLetters, &self.queue_manager)
                .on_messages(&self.queue, Target::Implied)
        }
    }
}

macro_rules! operations {
    ($($request:ident($binding:pat) => $operation:expr;)+) => {
        $(impl AdminRequest for pb::$request {
            fn operation(&self) -> Operation {
                let $binding = self;
                $operation
            }
        })+
    };
}

operations! {
    ListMembersRequest(_) => Operation::new("list-members", Display, "");
    ListAccountRequest(r) => Operation::new("list-account", Display, &r.queue_manager);
    ExportDefinitionsRequest(r) => Operation::new("export-definitions", Display, &r.queue_manager);
    GetAutoconfigRequest(r) => Operation::new("get-autoconfig", Display, &r.queue_manager);
    DumpRequest(r) => Operation::new("dump", ReadMessages, &r.queue_manager);
    CreateBackupRequest(r) => Operation::new("create-backup", Administer, "").on(&r.directory);
    ListBackupsRequest(r) => Operation::new("list-backups", Administer, "").on(&r.directory);
    DescribeBackupRequest(r) => Operation::new("describe-backup", Administer, "").on(&r.directory);

    CreateClusterBackupRequest(r) => Operation::new("create-cluster-backup", Administer, "").on(&r.directory);
    GetUpgradeRequest(_) => Operation::new("get-upgrade", Display, "");
    ConfirmUpgradeRequest(_) => Operation::new("confirm-upgrade", Administer, "");
    ListReleasesRequest(_) => Operation::new("list-releases", Display, "");
    GetLogLevelRequest(r) => Operation::new("get-log-level", Display, "").on(&r.node);
    SetLogLevelRequest(r) => Operation::new("set-log-level", Administer, "").on(&r.node).with(r.level.clone());
    ListBranchesRequest(r) => Operation::new("list-branches", Display, &r.queue_manager);
    ForceBranchRequest(r) => Operation::new("force-branch", Administer, &r.queue_manager)
        .on(&r.xid)
        .with(format!("{} {}", r.action, r.user()).trim_end().to_owned());
    // To apply a plan, the caller also needs what each of its commands does.
    PlanRequest(r) => Operation::new("check-plan", Display, &r.queue_manager);
    CreateJoinTokenRequest(r) => Operation::new("create-join-token", Administer, "").on(&r.replaces);
    RemoveMemberRequest(r) => Operation::new("remove-member", Administer, "").on(&r.member);
    MoveLeadershipRequest(r) => Operation::new("move-leadership", Administer, "").on(&r.member);
    CreateSnapshotRequest(_) => Operation::new("create-snapshot", Administer, "");

    ListReplicasRequest(r) => Operation::new("list-replicas", Display, &r.queue_manager);
    SwitchActiveRequest(r) => Operation::new("switch-active", Administer, &r.queue_manager).on(&r.node);
    ForceRecoveryRequest(r) => Operation::new("force-recovery", Administer, &r.queue_manager).on(&r.node);
    ListCopiesRequest(r) => Operation::new("list-copies", Display, &r.queue_manager);
    RecoverFromCopyRequest(r) => Operation::new("force-recovery", Administer, &r.queue_manager).on(&r.node).with(format!("discard_later_data={}", r.discard_later_data));

    ListPlacementRequest(_) => Operation::new("list-placement", Display, "");
    AddQueueManagerRequest(r) => Operation::new("create-qmgr", Administer, &r.queue_manager).on(&r.node).with(format!("replicas={} uniform={}", r.replicas, r.uniform_cluster.as_deref().unwrap_or("(default)")));
    MoveQueueManagerRequest(r) => Operation::new("move-qmgr", Administer, &r.queue_manager).on(&r.from_node).with(format!("to={} replicas={}", r.to_nodes.join(","), r.replicas));
    DeleteQueueManagerRequest(r) => Operation::new("delete-qmgr", Administer, &r.queue_manager).with(format!("discard={} hand_over={}", r.discard, r.hand_over));
    PlanBalanceRequest(_) => Operation::new("plan-balance", Display, "");
    DrainNodeRequest(r) => Operation::new("drain-node", Administer, "").on(&r.node).with(format!("dry_run={} cancel={}", r.dry_run, r.cancel));

    GetStatusRequest(r) => Operation::new("get-status", Display, &r.queue_manager);
    ListUniformClustersRequest(_) => Operation::new("list-uniform-clusters", Display, "");
    ListConnectionsRequest(r) => Operation::new("list-connections", Display, &r.queue_manager);
    ListChannelErrorsRequest(r) => Operation::new("list-channel-errors", Display, &r.queue_manager);
    DescribeNodeRequest(r) => Operation::new("describe-node", Display, "").on(&r.node);
    ListSchedulesRequest(r) => Operation::new("list-schedules", Display, &r.queue_manager);

    ListGroupsRequest(r) => Operation::new("list-groups", Display, &r.queue_manager);
    ListJobsRequest(r) => Operation::new("list-jobs", Display, &r.queue_manager);
    ListAlertsRequest(r) => Operation::new("list-alerts", Display, &r.queue_manager);
    ReadMessageRequest(r) => Operation::new("read-message", ReadDeadLetters, &r.queue_manager)
        .on(&hex::encode(&r.message_id));
    BrowseMessagesRequest(r) => Operation::new("read-messages", ReadDeadLetters, &r.queue_manager)
        .on_messages(&r.queue, Target::Implied)
        .with(selection(r.filter.as_ref(), r.limit));
    ListMessagesRequest(r) => Operation::new("read-messages", ReadDeadLetters, &r.queue_manager)
        .on_messages(&r.queue, Target::Implied)
        .with(selection(r.filter.as_ref(), Some(r.limit.into())));
    FindMessagesRequest(r) => Operation::new("find-messages", if r.dead_letters_only { ReadDeadLetters } else { ReadMessages }, &r.queue_manager)
        .with(fields([("id", r.message_id.as_ref().map(hex::encode)), ("correlation-id", r.correlation_id.as_ref().map(hex::encode))]));
    CountMessagesRequest(r) => Operation::new("count-messages", Display, &r.queue_manager).on(&r.queue);
    MoveMessagesRequest(r) => move_messages(r);
    PlanJobRequest(r) => Operation::new("plan-job", ManageDeadLetters, &r.queue_manager)
        .on_messages(&r.queue, Target::new(&r.target, ""))
        .with(format!("to={} {}", or_origin(&r.target), selection(r.filter.as_ref(), r.limit)));
    ControlJobRequest(r) => Operation::new("control-job", ManageDeadLetters, &r.queue_manager)
        .on(&r.id.to_string())
        .with(r.control().as_str_name().to_owned());
    EditMessageRequest(r) => Operation::new("edit-message", ManageDeadLetters, &r.queue_manager)
        .on_messages(&r.queue, Target::new(&r.target, ""))
        .with(format!("to={} id={}", or_origin(&r.target), hex::encode(&r.message_id)));
    PreviewEditRequest(r) => preview_edit(r);
    // An imported message can claim any origin, so importing and retrying it would put to any queue.
    ImportMessagesRequest(r) => Operation::new("import-messages", Administer, &r.queue_manager)
        .on(&r.queue)
        .with(format!("count={}", r.messages.len()));
    PreviewDefinitionRequest(r) => Operation { is_audited: r.scan_ms > 0, ..Operation::new("preview-definition", Administer, &r.queue_manager) };
    CountCausesRequest(r) => Operation::new("count-causes", ReadDeadLetters, &r.queue_manager)
        .on_messages(&r.queue, Target::Implied)
        .with(selection(r.filter.as_ref(), None));
    SearchLogRequest(r) => Operation::new("list-account", Display, &r.queue_manager);
    ListRuleHitsRequest(r) => Operation::new("list-rule-hits", Display, &r.queue_manager);
    // The call for the first checkpoint moves nothing.
    ContinueMoveRequest(r) => Operation { is_audited: r.checkpoint.is_some(), ..move_messages(&r.request.clone().unwrap_or_default()) };
    DescribeLogRequest(r) => Operation::new("describe-log", Display, &r.queue_manager);

    WhoAmIRequest(_) => Operation { permission: None, ..Operation::new("who-am-i", Display, "") };
    ListUsersRequest(_) => Operation::new("list-users", ReadSecurity, "");
    AddUserRequest(r) => Operation::on_user("add-user", &r.name)
        .with(fields([("roles", list(&r.roles)), ("groups", list(&r.groups))]));
    UpdateUserRequest(r) => Operation::on_user("update-user", &r.name).with(user_change(r));
    RemoveUserRequest(r) => Operation::on_user("remove-user", &r.name);
    ExplainAccessRequest(r) => Operation::new("explain-access", ReadSecurity, &r.queue_manager);
    ListAuditRequest(r) => Operation::new("list-audit", ReadAudit, &r.queue_manager);
    VerifyAuditRequest(r) => Operation::new("verify-audit", ReadAudit, &r.queue_manager);
}

fn move_messages(request: &pb::MoveMessagesRequest) -> Operation {
    use pb::move_messages_request::To;
    let (target, to) = match &request.to {
        Some(To::Origin(_)) | None => (Target::Implied, "(origin)".to_owned()),
        Some(To::Nowhere(_)) => (Target::Implied, "(discarded)".to_owned()),
        Some(To::Back(_)) => (Target::Restored, "(restored)".to_owned()),
        Some(To::Target(queue)) => (Target::new(queue, ""), queue.clone()),
        Some(To::Forward(to)) => (
            Target::new(&to.queue, &to.queue_manager),
            format!("{}@{}", to.queue, to.queue_manager),
        ),
    };
    let action = if request.dry_run {
        "preview-move"
    } else {
        "move-messages"
    };
    let operation =
        Operation::new(action, ManageDeadLetters, &request.queue_manager).with(format!(
            "to={to} {}",
            selection(request.filter.as_ref(), request.limit)
        ));
    let reads_content = request
        .filter
        .as_ref()
        .is_some_and(|filter| filter.contains.is_some() || filter.selector.is_some());
    match request.to {
        // The number of matches would reveal the content of messages that are not dead letters.
        Some(To::Back(_))
            if reads_content && matches!(request.queue.as_str(), "" | REMOVED_QUEUE) =>
        {
            operation.on_messages(REMOVED_QUEUE, Target::Implied)
        }
        // The queue manager chooses the dead-letter queues itself.
        Some(To::Origin(_) | To::Back(_)) if request.all_queues && request.queue.is_empty() => {
            operation.on("(all)")
        }
        _ => operation.on_messages(&request.queue, target),
    }
}

/// A preview shows how the edit differs from the stored message.
fn preview_edit(request: &pb::PreviewEditRequest) -> Operation {
    let edit = request.edit.clone().unwrap_or_default();
    let edit = pb::EditMessageRequest {
        queue_manager: request.queue_manager.clone(),
        ..edit
    };
    Operation {
        action: "preview-edit",
        ..edit.operation()
    }
}

fn user_change(request: &pb::UpdateUserRequest) -> String {
    fields([
        (
            "password",
            request.password.as_ref().map(|_| "(changed)".to_owned()),
        ),
        (
            "disabled",
            request.disabled.map(|disabled| disabled.to_string()),
        ),
        ("grant", list(&request.grant_roles)),
        ("revoke", list(&request.revoke_roles)),
        ("join", list(&request.add_groups)),
        ("leave", list(&request.remove_groups)),
    ])
}

/// Search text is left out: it is part of a message body.
fn selection(filter: Option<&pb::MoveFilter>, limit: Option<u64>) -> String {
    let filter = filter.cloned().unwrap_or_default();
    let positions: Vec<String> = filter.positions.iter().map(u64::to_string).collect();
    fields([
        ("id", filter.message_id.map(hex::encode)),
        ("correlation-id", filter.correlation_id.map(hex::encode)),
        ("origin", filter.origin_queue),
        ("reason", filter.reason.map(|reason| reason.to_string())),
        (
            "cause",
            filter.cause_hash.map(|hash| format!("{hash:016x}")),
        ),
        ("since-ms", filter.since_ms.map(|ms| ms.to_string())),
        ("until-ms", filter.until_ms.map(|ms| ms.to_string())),
        ("operation", filter.operation),
        ("cause-text", filter.cause_text),
        ("positions", list(&positions)),
        ("selector", filter.selector),
        ("contains", filter.contains.map(|_| "(hidden)".to_owned())),
        ("limit", limit.map(|limit| limit.to_string())),
    ])
}

fn fields(fields: impl IntoIterator<Item = (&'static str, Option<String>)>) -> String {
    let given = fields
        .into_iter()
        .filter_map(|(name, value)| Some(format!("{name}={}", value?)));
    given.collect::<Vec<_>>().join(" ")
}

fn list(items: &[String]) -> Option<String> {
    (!items.is_empty()).then(|| items.join(","))
}

fn or_origin(target: &str) -> &str {
    if target.is_empty() {
        "(origin)"
    } else {
        target
    }
}
