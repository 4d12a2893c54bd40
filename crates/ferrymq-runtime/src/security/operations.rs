//! The permission that each administrative RPC needs, the authorities that can replace it, and its audit entry. A service cannot
//! admit a request that is not listed here.

use ferrymq_authority::Permission::{
    self, Administer, Display, ManageDeadLetters, ReadAudit, ReadDeadLetters, ReadMessages,
    ReadSecurity,
};
use ferrymq_engine::REMOVED_QUEUE;
use ferrymq_mqsc::{DisplayNoun, Statement};
use ferrymq_objects::Authority::{self, Browse, Clear, Get};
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

/// What authority records must grant a caller whose roles do not allow an operation.
#[derive(Debug, Clone, Copy)]
pub(super) enum Records {
    /// These authorities for the operation's queue, and `PUT` for its target.
    Queue(&'static [Authority]),
    /// The service leaves out the queues without this authority.
    Filter(Authority),
}

/// An administrative call, as authorisation and the audit log see it.
#[derive(Debug)]
pub struct Operation {
    action: &'static str,
    /// `None`: any authenticated caller.
    pub(super) permission: Option<Permission>,
    /// `None`: only a role allows it.
    pub(super) records: Option<Records>,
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
            records: None,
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

    /// A list, from which the service leaves out the queues that the caller may not display.
    #[must_use]
    pub fn listing_queues(self) -> Self {
        self.or_filtered(Authority::Display)
    }

    fn or_filtered(self, authority: Authority) -> Self {
        Self {
            records: Some(Records::Filter(authority)),
            ..self
        }
    }

    fn or_granted(self, authorities: &'static [Authority]) -> Self {
        Self {
            records: Some(Records::Queue(authorities)),
            ..self
        }
    }

    /// For a service that cannot keep a call within a view.
    #[must_use]
    pub fn by_role_only(self) -> Self {
        Self {
            records: None,
            ..self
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

/// Whether a command shows only queues or their status, so that `DSP` for each queue is all that it needs.
pub const fn displays_queues(statement: &Statement) -> bool {
    matches!(statement, Statement::Display(display) if matches!(
        display.noun,
        DisplayNoun::Queue { .. } | DisplayNoun::QueueStatus | DisplayNoun::QueueHandles
    ))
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
                .or_granted(&[Browse])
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
    ListAccountRequest(r) => Operation::new("list-account", Display, &r.queue_manager).listing_queues();
    ExportDefinitionsRequest(r) => Operation::new("export-definitions", Display, &r.queue_manager);
    GetAutoconfigRequest(r) => Operation::new("get-autoconfig", Display, &r.queue_manager);
    DumpRequest(r) => Operation::new("dump", ReadMessages, &r.queue_manager);
    CreateBackupRequest(r) => Operation::new("create-backup", Administer, "").on(&r.directory);
    ListBackupsRequest(r) => Operation::new("list-backups", Administer, "").on(&r.directory);
    DescribeBackupRequest(r) => Operation::new("describe-backup", Administer, "").on(&r.directory);

    CreateClusterBackupRequest(r) => Operation::new("create-cluster-backup", Administer, "").on(&r.directory);
    GetUpgradeRequest(_) => Operation::new("get-upgrade", Display, "");
    ConfirmUpgradeRequest(_) => Operation::new("confirm-upgrade", Administer, "");
    ListKeysRequest(_) => Operation::new("list-keys", Display, "");
    UseKeyRequest(r) => Operation::new("use-key", Administer, "").on(&r.id);
    RetireKeyRequest(r) => Operation::new("retire-key", Administer, "").on(&r.id);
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
    SwitchSiteRequest(r) => Operation::new("switch-site", Administer, "").on(&r.site);

    GetStatusRequest(r) => Operation::new("get-status", Display, &r.queue_manager).listing_queues();
    ListUniformClustersRequest(r) => Operation::new("list-uniform-clusters", Display, &r.queue_manager).listing_queues();
    ListConnectionsRequest(r) => Operation::new("list-connections", Display, &r.queue_manager);
    ListChannelErrorsRequest(r) => Operation::new("list-channel-errors", Display, &r.queue_manager);
    DescribeNodeRequest(r) => Operation::new("describe-node", Display, "").on(&r.node);
    ListSchedulesRequest(r) => Operation::new("list-schedules", Display, &r.queue_manager);

    ListGroupsRequest(r) => Operation::new("list-groups", Display, &r.queue_manager).listing_queues();
    ListJobsRequest(r) => Operation::new("list-jobs", Display, &r.queue_manager).listing_queues();
    ListAlertsRequest(r) => Operation::new("list-alerts", Display, &r.queue_manager).listing_queues();
    ReadMessageRequest(r) => Operation::new("read-message", ReadDeadLetters, &r.queue_manager)
        .on(&hex::encode(&r.message_id))
        .or_filtered(Browse);
    BrowseMessagesRequest(r) => Operation::new("read-messages", ReadDeadLetters, &r.queue_manager)
        .on_messages(&r.queue, Target::Implied)
        .or_granted(&[Browse])
        .with(selection(r.filter.as_ref(), r.limit));
    ListMessagesRequest(r) => Operation::new("read-messages", ReadDeadLetters, &r.queue_manager)
        .on_messages(&r.queue, Target::Implied)
        .or_granted(&[Browse])
        .with(selection(r.filter.as_ref(), Some(r.limit.into())));
    FindMessagesRequest(r) => Operation::new("find-messages", if r.dead_letters_only { ReadDeadLetters } else { ReadMessages }, &r.queue_manager)
        .or_filtered(Browse)
        .with(fields([("id", r.message_id.as_ref().map(hex::encode)), ("correlation-id", r.correlation_id.as_ref().map(hex::encode)), ("ids", list(&Vec::from_iter(r.ids.iter().take(8).map(hex::encode))))]));
    CountMessagesRequest(r) => Operation::new("count-messages", Display, &r.queue_manager).on(&r.queue).or_granted(&[Authority::Display]);
    MoveMessagesRequest(r) => move_messages(r);
    PlanJobRequest(r) => plan_job(r);
    ControlJobRequest(r) => control_job(r);
    EditMessageRequest(r) => Operation::new("edit-message", ManageDeadLetters, &r.queue_manager)
        .on_messages(&r.queue, Target::new(&r.target, ""))
        .or_granted(&[Get, Browse])
        .with(format!("to={} id={}", or_origin(&r.target), hex::encode(&r.message_id)));
    PreviewEditRequest(r) => preview_edit(r);
    // An imported message can claim any origin, so importing and retrying it would put to any queue.
    ImportMessagesRequest(r) => Operation::new("import-messages", Administer, &r.queue_manager)
        .on(&r.queue)
        .with(format!("count={}", r.messages.len()));
    PreviewDefinitionRequest(r) => Operation { is_audited: r.scan_ms > 0, ..Operation::new("preview-definition", Administer, &r.queue_manager) };
    CountCausesRequest(r) => Operation::new("count-causes", ReadDeadLetters, &r.queue_manager)
        .on_messages(&r.queue, Target::Implied)
        .or_granted(&[Browse])
        .with(selection(r.filter.as_ref(), None));
    SearchLogRequest(r) => Operation::new("list-account", Display, &r.queue_manager).listing_queues();
    ListRuleHitsRequest(r) => Operation::new("list-rule-hits", Display, &r.queue_manager);
    // The call for the first checkpoint moves nothing.
    ContinueMoveRequest(r) => Operation { is_audited: r.checkpoint.is_some(), ..move_messages(&r.request.clone().unwrap_or_default()) };
    DescribeLogRequest(r) => Operation::new("describe-log", Display, &r.queue_manager).listing_queues();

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
    let is_of_all = request.all_queues && request.queue.is_empty();
    match request.to {
        // The number of matches would reveal the content of messages that are not dead letters.
        Some(To::Back(_))
            if reads_content && matches!(request.queue.as_str(), "" | REMOVED_QUEUE) =>
        {
            operation.on_messages(REMOVED_QUEUE, Target::Implied)
        }
        // The queue manager chooses the dead-letter queues itself.
        Some(To::Back(_)) if is_of_all => operation.on("(all)"),
        Some(To::Origin(_)) if is_of_all => operation.on("(all)").or_filtered(Get),
        // An undo needs a role: all users' removed messages share one queue.
        Some(To::Back(_)) => operation.on_messages(&request.queue, target),
        Some(To::Nowhere(_)) => {
            operation
                .on_messages(&request.queue, target)
                .or_granted(if reads_content {
                    &[Clear, Browse]
                } else {
                    &[Clear]
                })
        }
        _ => operation
            .on_messages(&request.queue, target)
            .or_granted(&[Get]),
    }
}

fn plan_job(request: &pb::PlanJobRequest) -> Operation {
    let (target, filter) = (&request.target, request.filter.as_ref());
    let operation = Operation::new("plan-job", ManageDeadLetters, &request.queue_manager)
        .on_messages(&request.queue, Target::new(target, ""))
        .with(format!(
            "to={} {}",
            or_origin(target),
            selection(filter, request.limit)
        ));
    // A job stores no putter, so its messages would reach a named target with the queue manager's authority.
    match target.as_str() {
        "" => operation.or_granted(&[Get]),
        _ => operation,
    }
}

fn control_job(request: &pb::ControlJobRequest) -> Operation {
    let operation = Operation::new("control-job", ManageDeadLetters, &request.queue_manager)
        .on(&request.id.to_string())
        .with(request.control().as_str_name().to_owned());
    match request.control() {
        pb::JobControl::Undo => operation,
        _ => operation.or_filtered(Get),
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
