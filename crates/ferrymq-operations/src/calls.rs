//! The gRPC method and the response of each administration request. A new method needs one line here.

use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::MESSAGE_LENGTH_MAX;
use futures::future::BoxFuture;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::{Request, Response, Status, Streaming};
use tower::util::BoxCloneSyncService;

/// The longest message, with room for its descriptor and history.
pub const RESPONSE_BYTES_MAX: usize = MESSAGE_LENGTH_MAX as usize + (1 << 20);

/// Any gRPC channel. It is boxed so that each method is compiled once, in this crate.
pub type Channel =
    BoxCloneSyncService<http::Request<Body>, http::Response<Body>, tonic::transport::Error>;

/// A request to an administration service.
pub trait Call: Sized + Send + 'static {
    /// What the service answers.
    type Response: Send + 'static;

    /// Calls the method that takes this request.
    fn send(
        channel: Channel,
        request: Request<Self>,
    ) -> BoxFuture<'static, Result<Response<Self::Response>, Status>>;
}

macro_rules! calls {
    ($module:ident::$client:ident: $($method:ident($request:ident) -> $response:ty;)+) => {$(
        impl Call for pb::$request {
            type Response = $response;

            fn send(
                channel: Channel,
                request: Request<Self>,
            ) -> BoxFuture<'static, Result<Response<$response>, Status>> {
                let client = pb::$module::$client::new(channel);
                let mut client = client.max_decoding_message_size(RESPONSE_BYTES_MAX);
                Box::pin(async move { client.$method(request).await })
            }
        }
    )+};
}

calls! {
    admin_client::AdminClient:
    run_mqsc(RunMqscRequest) -> pb::RunMqscResponse;
    run_mqsc_commands(RunMqscCommandsRequest) -> pb::RunMqscCommandsResponse;
    list_members(ListMembersRequest) -> pb::ListMembersResponse;
    dump(DumpRequest) -> Streaming<pb::DumpResponse>;
    list_account(ListAccountRequest) -> Streaming<pb::ListAccountResponse>;
    export_definitions(ExportDefinitionsRequest) -> Streaming<pb::ExportDefinitionsResponse>;
    get_autoconfig(GetAutoconfigRequest) -> pb::GetAutoconfigResponse;
    create_backup(CreateBackupRequest) -> pb::CreateBackupResponse;
    describe_backup(DescribeBackupRequest) -> pb::DescribeBackupResponse;
    list_backups(ListBackupsRequest) -> pb::ListBackupsResponse;
}

calls! {
    auth_client::AuthClient:
    who_am_i(WhoAmIRequest) -> pb::WhoAmIResponse;
    list_users(ListUsersRequest) -> pb::ListUsersResponse;
    add_user(AddUserRequest) -> pb::AddUserResponse;
    update_user(UpdateUserRequest) -> pb::UpdateUserResponse;
    remove_user(RemoveUserRequest) -> pb::RemoveUserResponse;
    explain_access(ExplainAccessRequest) -> pb::ExplainAccessResponse;
    list_audit(ListAuditRequest) -> pb::ListAuditResponse;
    verify_audit(VerifyAuditRequest) -> pb::VerifyAuditResponse;
}

calls! {
    cluster_client::ClusterClient:
    create_join_token(CreateJoinTokenRequest) -> pb::CreateJoinTokenResponse;
    remove_member(RemoveMemberRequest) -> pb::RemoveMemberResponse;
    move_leadership(MoveLeadershipRequest) -> pb::MoveLeadershipResponse;
    create_snapshot(CreateSnapshotRequest) -> pb::CreateSnapshotResponse;
    create_cluster_backup(CreateClusterBackupRequest) -> pb::CreateClusterBackupResponse;
}

calls! {
    diagnostics_client::DiagnosticsClient:
    list_releases(ListReleasesRequest) -> pb::ListReleasesResponse;
    get_log_level(GetLogLevelRequest) -> pb::GetLogLevelResponse;
    set_log_level(SetLogLevelRequest) -> pb::SetLogLevelResponse;
}

calls! {
    dlq_client::DlqClient:
    list_groups(ListGroupsRequest) -> Streaming<pb::ListGroupsResponse>;
    read_message(ReadMessageRequest) -> pb::ReadMessageResponse;
    browse_messages(BrowseMessagesRequest) -> Streaming<pb::BrowseMessagesResponse>;
    list_messages(ListMessagesRequest) -> pb::ListMessagesResponse;
    find_messages(FindMessagesRequest) -> pb::FindMessagesResponse;
    count_messages(CountMessagesRequest) -> pb::CountMessagesResponse;
    move_messages(MoveMessagesRequest) -> Streaming<pb::MoveMessagesResponse>;
    move_cluster_messages(MoveClusterMessagesRequest) -> Streaming<pb::MoveClusterMessagesResponse>;
    plan_job(PlanJobRequest) -> pb::PlanJobResponse;
    control_job(ControlJobRequest) -> pb::ControlJobResponse;
    list_jobs(ListJobsRequest) -> pb::ListJobsResponse;
    edit_message(EditMessageRequest) -> pb::EditMessageResponse;
    list_alerts(ListAlertsRequest) -> pb::ListAlertsResponse;
    preview_edit(PreviewEditRequest) -> pb::PreviewEditResponse;
    import_messages(ImportMessagesRequest) -> pb::ImportMessagesResponse;
    describe_log(DescribeLogRequest) -> pb::DescribeLogResponse;
    preview_definition(PreviewDefinitionRequest) -> pb::PreviewDefinitionResponse;
    count_causes(CountCausesRequest) -> pb::CountCausesResponse;
    search_log(SearchLogRequest) -> pb::SearchLogResponse;
    list_rule_hits(ListRuleHitsRequest) -> pb::ListRuleHitsResponse;
}

calls! {
    monitor_client::MonitorClient:
    get_status(GetStatusRequest) -> pb::GetStatusResponse;
    list_schedules(ListSchedulesRequest) -> pb::ListSchedulesResponse;
    list_uniform_clusters(ListUniformClustersRequest) -> pb::ListUniformClustersResponse;
    list_connections(ListConnectionsRequest) -> pb::ListConnectionsResponse;
    list_channel_errors(ListChannelErrorsRequest) -> pb::ListChannelErrorsResponse;
    describe_node(DescribeNodeRequest) -> pb::DescribeNodeResponse;
}

calls! {
    keys_client::KeysClient:
    list_keys(ListKeysRequest) -> pb::ListKeysResponse;
    use_key(UseKeyRequest) -> pb::UseKeyResponse;
    retire_key(RetireKeyRequest) -> pb::RetireKeyResponse;
}

calls! {
    placement_client::PlacementClient:
    list_placement(ListPlacementRequest) -> pb::ListPlacementResponse;
    add_queue_manager(AddQueueManagerRequest) -> pb::AddQueueManagerResponse;
    move_queue_manager(MoveQueueManagerRequest) -> pb::MoveQueueManagerResponse;
    delete_queue_manager(DeleteQueueManagerRequest) -> pb::DeleteQueueManagerResponse;
    plan_balance(PlanBalanceRequest) -> pb::PlanBalanceResponse;
    drain_node(DrainNodeRequest) -> pb::DrainNodeResponse;
    switch_site(SwitchSiteRequest) -> pb::SwitchSiteResponse;
}

calls! {
    replication_client::ReplicationClient:
    list_replicas(ListReplicasRequest) -> pb::ListReplicasResponse;
    switch_active(SwitchActiveRequest) -> pb::SwitchActiveResponse;
    list_copies(ListCopiesRequest) -> pb::ListCopiesResponse;
    recover_from_copy(RecoverFromCopyRequest) -> pb::RecoverFromCopyResponse;
}

calls! {
    upgrades_client::UpgradesClient:
    get_upgrade(GetUpgradeRequest) -> pb::GetUpgradeResponse;
    confirm_upgrade(ConfirmUpgradeRequest) -> pb::ConfirmUpgradeResponse;
}

calls! {
    xa_client::XaClient:
    list_branches(ListBranchesRequest) -> pb::ListBranchesResponse;
    force_branch(ForceBranchRequest) -> pb::ForceBranchResponse;
}
