//! Authorises, audits and runs the MQSC commands of one call.

use ferrymq_authority::{Permission, records_decide};
use ferrymq_mqsc::{Answer, without_secrets};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_runtime::audit::{Action, Actor};
use ferrymq_runtime::authorities::Asker;
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::security::{
    self, Arrival, Client, Operation, View, displays_queues, is_display,
};
use ferrymq_types::ReasonCode;
use tonic::{Request, Status};

use super::{AdminService, Callers, Place, passed_on, run_response};
use crate::commands;

/// A caller who may run commands.
pub(in crate::services) struct Runner {
    actor: Actor,
    /// Set if authority records decide each command, because no role allows them all.
    client: Option<Client>,
    /// Limited if no role allows the commands, and they only display queues. Unlike a client, it can go to another node.
    view: View,
    queue_manager: String,
    /// For each command, its text for the audit log; `None` for a display.
    changes: Vec<Option<String>>,
}

impl Runner {
    fn action<'a>(&'a self, detail: &'a str) -> Action<'a> {
        Action {
            name: "mqsc",
            queue_manager: &self.queue_manager,
            object: "",
            detail,
        }
    }

    pub(in crate::services) fn name(&self) -> &str {
        self.actor.name()
    }

    pub(in crate::services) fn asker(&self) -> Option<&Asker> {
        self.connected().or_else(|| self.view.asker())
    }

    fn connected(&self) -> Option<&Asker> {
        self.client.as_ref().map(|client| &client.asker)
    }

    fn audit_results(&self, answers: Result<&[pb::RunMqscResponse], &Status>) {
        self.audit(|index| match answers {
            Ok(answers) => answers
                .get(index)
                .filter(|answer| answer.reason != 0)
                .map(|answer| format!("reason {}", answer.reason)),
            Err(status) => Some(status.message().to_owned()),
        });
    }

    /// Commands that a role allows were recorded beforehand. Whether authority records allow one is known only now.
    pub(in crate::services) fn audit(&self, cause_of_failure: impl Fn(usize) -> Option<String>) {
        for (index, command) in self.changes.iter().enumerate() {
            let Some(command) = command else { continue };
            match (cause_of_failure(index), &self.client) {
                (None, None) => {}
                (None, Some(_)) => self.actor.allowed(self.action(command)),
                (Some(cause), None) => self
                    .actor
                    .failed(self.action(&format!("{cause}: {command}"))),
                (Some(cause), Some(_)) => self
                    .actor
                    .refused(self.action(&format!("{cause}: {command}"))),
            }
        }
    }
}

impl AdminService {
    pub(super) async fn run_one(
        &self,
        request: Request<pb::RunMqscRequest>,
    ) -> Result<pb::RunMqscResponse, Status> {
        let pb::RunMqscRequest {
            queue_manager,
            command,
            ..
        } = request.get_ref();
        // A read-only user who mistypes a DISPLAY needs the syntax error, not 2035.
        if self.has(&request, Permission::Display)?
            && !self.has(&request, Permission::Administer)?
            && let Err(error) = ferrymq_mqsc::parse(command)
        {
            return Ok(run_response(Answer::syntax(command, &error)));
        }
        let runner = self.runner(&request, queue_manager, std::slice::from_ref(command))?;
        let (service, request) = (self.clone(), request.into_inner());
        self.to_the_end(async move {
            let answer = Box::pin(service.dispatch_one(&runner, request)).await;
            runner.audit_results(answer.as_ref().map(std::slice::from_ref));
            answer
        })
        .await?
    }

    pub(super) async fn run_several(
        &self,
        request: Request<pb::RunMqscCommandsRequest>,
    ) -> Result<Vec<pb::RunMqscResponse>, Status> {
        let runner = self.runner(
            &request,
            &request.get_ref().queue_manager,
            &request.get_ref().commands,
        )?;
        let (service, request) = (self.clone(), request.into_inner());
        self.to_the_end(async move {
            let answers = Box::pin(service.dispatch_several(&runner, request)).await;
            runner.audit_results(answers.as_deref());
            answers
        })
        .await?
    }

    async fn dispatch_one(
        &self,
        runner: &Runner,
        request: pb::RunMqscRequest,
    ) -> Result<pb::RunMqscResponse, Status> {
        let (who, asker) = (runner.name(), runner.connected());
        self.dispatch(request, who, asker, &runner.view).await
    }

    /// Another node would run the commands as an administrator's, so those that authority records decide are not forwarded.
    pub(in crate::services) async fn route_as(
        &self,
        asker: Option<&Asker>,
        name: &mut String,
    ) -> Result<Place, Status> {
        match self.route(name).await? {
            Place::There(member) if asker.is_some() => {
                let text = format!("{name} has moved to node {}; connect again", member.name);
                Err(call_error_with(ReasonCode::Q_MGR_NOT_AVAILABLE, text).to_status())
            }
            place => Ok(place),
        }
    }

    /// Runs an authorised command on the node of its queue manager.
    pub(in crate::services) async fn dispatch(
        &self,
        mut request: pb::RunMqscRequest,
        who: &str,
        asker: Option<&Asker>,
        view: &View,
    ) -> Result<pb::RunMqscResponse, Status> {
        match self.route_as(asker, &mut request.queue_manager).await? {
            Place::Here(local) => {
                let answer = commands::run(
                    &self.server,
                    &local,
                    &request.command,
                    who,
                    asker.or_else(|| view.asker()),
                    request.seen,
                );
                Ok(run_response(Box::pin(answer).await))
            }
            Place::There(member) => Ok(self
                .other(&member)
                .await?
                .run_mqsc(view.pass_on(passed_on(request, who)))
                .await?
                .into_inner()),
        }
    }

    async fn dispatch_several(
        &self,
        runner: &Runner,
        mut request: pb::RunMqscCommandsRequest,
    ) -> Result<Vec<pb::RunMqscResponse>, Status> {
        let (who, asker) = (runner.name(), runner.asker());
        match self
            .route_as(runner.connected(), &mut request.queue_manager)
            .await?
        {
            Place::Here(local) => {
                let answers =
                    commands::run_all(&self.server, &local, &request.commands, who, asker, None);
                Ok(Box::pin(answers)
                    .await
                    .into_iter()
                    .map(run_response)
                    .collect())
            }
            Place::There(member) => Ok(self
                .other(&member)
                .await?
                .run_mqsc_commands(runner.view.pass_on(passed_on(request, who)))
                .await?
                .into_inner()
                .answers),
        }
    }

    /// Authorises the commands by role. Failing that, the caller connects as an application does, if the queue manager is on this
    /// node and has authority records enabled. Records decide a display of queues on any node.
    pub(in crate::services) fn runner<T>(
        &self,
        request: &Request<T>,
        queue_manager: &str,
        commands: &[String],
    ) -> Result<Runner, Status> {
        let changes: Vec<Option<String>> = commands
            .iter()
            .map(|command| (!is_display(command)).then(|| without_secrets(command).0))
            .collect();
        let change = changes.iter().find_map(Option::as_deref);
        let by_role = self.has(
            request,
            change.map_or(Permission::Display, |_| Permission::Administer),
        )?;
        let handle = self.server.replication().queue_manager(queue_manager).ok();
        let by_records = match &handle {
            Some(handle) if !by_role => self.connect_for_records(request, handle)?,
            _ => None,
        };
        let ((actor, view), client) = match by_records {
            Some((actor, client)) => ((actor, View::default()), Some(client)),
            None => {
                let mut operation = Operation::mqsc(queue_manager, change);
                let mut statements = commands.iter().map(|it| ferrymq_mqsc::parse(it));
                if !by_role && statements.all(|it| it.is_ok_and(|it| displays_queues(&it))) {
                    operation = operation.listing_queues();
                }
                (self.authorize(request, operation)?, None)
            }
        };
        let queue_manager = handle.map_or_else(
            || queue_manager.to_owned(),
            |handle| handle.name().to_string(),
        );
        let runner = Runner {
            actor,
            client,
            view,
            queue_manager,
            changes,
        };
        if runner.client.is_none() {
            for command in runner.changes.iter().flatten() {
                runner.actor.allowed(runner.action(command));
            }
        }
        Ok(runner)
    }

    /// Connects the caller as an application, if authority records can decide its commands.
    pub(in crate::services) fn connect_for_records<T>(
        &self,
        request: &Request<T>,
        handle: &QueueManagerHandle,
    ) -> Result<Option<(Actor, Client)>, Status> {
        let arrival = Arrival::of(request).ok();
        let can_connect =
            |arrival: &Arrival<'_>| arrival.can_connect() && records_decide(&handle.objects());
        let Some(arrival) = arrival.filter(can_connect) else {
            return Ok(None);
        };
        let client = security::authorize_client(self.server.security(), handle, arrival)
            .map_err(|error| error.to_status())?;
        let (principal, caller) = security::identify(self.server.security(), request)
            .map_err(|error| error.to_status())?;
        // A channel that does not adopt the credentials runs as the certificate or as MCAUSER. That must neither make the caller an
        // administrator nor lift the limits of a role.
        let user = &client.asker.user;
        if user.administrator || (!principal.roles.is_empty() && user.name != principal.name) {
            return Ok(None);
        }
        let actor = self.server.security().actor(&user.name, caller.origin());
        Ok(Some((actor, client)))
    }

    /// Whether the caller's roles grant a permission. A node has checked the user whose call it forwards.
    pub(in crate::services) fn has<T>(
        &self,
        request: &Request<T>,
        permission: Permission,
    ) -> Result<bool, Status> {
        if self.callers == Callers::Nodes {
            return Ok(true);
        }
        let (principal, _) = security::identify(self.server.security(), request)
            .map_err(|error| error.to_status())?;
        Ok(principal.may(permission))
    }
}
