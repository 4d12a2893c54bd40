//! `ferrymq cluster balance` and `ferrymq cluster drain`: a node plans, and the steps are made one at a time.

use ferrymq_client::admin_wire::{
    DrainNodeRequest, MoveQueueManagerRequest, PlanBalanceRequest, PlannedMove,
};
use ferrymq_client::{Client, ClientError};
use ferrymq_operations::{Operations as _, Transport as _};
use serde_json::{Value, json};

use crate::commands::qmgr::{REPEAT, relocate};
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};
use crate::output::plural;

fn describe(planned: &PlannedMove) -> String {
    let (from, to) = (planned.from_nodes.join(","), planned.to_nodes.join(","));
    if from == to {
        return format!("complete the move of {} to {to}", planned.queue_manager);
    }
    format!("move {} from {from} to {to}", planned.queue_manager)
}

fn document(planned: &PlannedMove) -> Value {
    json!({"qmgr": planned.queue_manager, "from": planned.from_nodes, "to": planned.to_nodes})
}

/// Prints a step of a plan as text, before it is made.
fn announce(invocation: &mut Invocation, step: &str) -> Result<(), Failure> {
    if invocation.output.is_text() {
        invocation.output.line(step)?;
    }
    invocation.output.flush()
}

/// Why the cluster has refused a step, if it has. The other steps can go on then.
fn refusal<T>(result: Result<T, Failure>) -> Result<Option<String>, Failure> {
    match result {
        Ok(_) => Ok(None),
        Err(Failure::Call(ClientError::Refused(error)))
            if error.reason != ferrymq_types::ReasonCode::NOT_AUTHORIZED =>
        {
            Ok(Some(error.text.clone()))
        }
        Err(failure) => Err(failure),
    }
}

async fn make(
    invocation: &mut Invocation,
    client: &Client,
    planned: &PlannedMove,
) -> Result<Option<String>, Failure> {
    let request = MoveQueueManagerRequest {
        queue_manager: planned.queue_manager.clone(),
        to_nodes: planned.to_nodes.clone(),
        ignore_peer_names: invocation.options.yes,
        ..MoveQueueManagerRequest::default()
    };
    refusal(Box::pin(relocate(invocation, client, request)).await)
}

fn partly(invocation: &Invocation, left: &[String], done: String) -> Failure {
    for problem in left {
        invocation.output.remark(problem);
    }
    Failure::Partly { done, cause: None }
}

pub(super) async fn balance(
    invocation: &mut Invocation,
    replicas: bool,
    dry_run: bool,
) -> Result<(), Failure> {
    let client = invocation.connect(Retry::Yes).await?.client;
    let plan = client.admin().call(PlanBalanceRequest { replicas }).await?;
    invocation.done = Some(REPEAT.to_owned());
    let mut left = plan.skipped;
    for planned in &plan.moves {
        announce(invocation, &describe(planned))?;
        if !dry_run {
            left.extend(make(invocation, &client, planned).await?);
        }
    }
    let mut switches = Vec::new();
    for switch in &plan.switches {
        let (name, from, to) = (&switch.queue_manager, &switch.from_node, &switch.to_node);
        announce(invocation, &format!("switch {name} from {from} to {to}"))?;
        if !dry_run {
            let switched = client.admin().switch_active(name, to).await;
            left.extend(refusal(switched.map_err(Failure::from))?);
        }
        switches.push(json!({"qmgr": name, "from": from, "to": to}));
    }
    let moves = Vec::from_iter(plan.moves.iter().map(document));
    let steps = plural(moves.len() + switches.len(), "step");
    let text = match (moves.is_empty() && switches.is_empty(), dry_run) {
        (true, _) => "nothing to change".to_owned(),
        (false, true) => format!("dry run: {steps} planned, nothing changed"),
        (false, false) if left.is_empty() => format!("balanced in {steps}"),
        (false, false) => format!("{steps} tried"),
    };
    let answer = json!({"dry_run": dry_run, "moves": moves, "switches": switches, "left": left});
    invocation.output.answer(&text, &answer)?;
    if left.is_empty() {
        return Ok(());
    }
    let done = "part of the cluster is balanced; remove the causes above, and repeat the command";
    Err(partly(invocation, &left, done.to_owned()))
}

pub(super) async fn drain(
    invocation: &mut Invocation,
    request: DrainNodeRequest,
) -> Result<(), Failure> {
    let client = invocation.connect(Retry::Yes).await?.client;
    let mut plan = client.admin().call(request.clone()).await?;
    let node = plan.node.clone();
    if request.cancel {
        let text = format!(
            "{node} takes queue managers again; `ferrymq cluster balance --replicas` gives it its share"
        );
        return invocation
            .output
            .answer(&text, &json!({"node": node, "draining": false}));
    }
    let (mut tried, mut refusals) = (Vec::<PlannedMove>::new(), Vec::new());
    // Each move is planned afresh, because a node may have failed during the one before.
    while let Some(planned) = (plan.moves.iter())
        .find(|planned| {
            tried
                .iter()
                .all(|t| t.queue_manager != planned.queue_manager)
        })
        .cloned()
    {
        announce(invocation, &describe(&planned))?;
        if !request.dry_run {
            let refused = make(invocation, &client, &planned).await?;
            refusals.extend(refused.map(|why| (planned.queue_manager.clone(), why)));
            plan = client.admin().call(request.clone()).await?;
        }
        tried.push(planned);
    }
    let mut left = plan.obstacles;
    for planned in plan.moves.iter().filter(|_| !request.dry_run) {
        let name = &planned.queue_manager;
        let refused = refusals.iter().find(|(of, _)| of == name);
        left.push(
            refused.map_or_else(|| format!("{name} is still moving"), |(_, why)| why.clone()),
        );
    }
    let text = match (request.dry_run, left.len()) {
        (true, _) => format!(
            "dry run: {} planned, nothing changed",
            plural(tried.len(), "move")
        ),
        (false, 0) => {
            format!("{node} is drained; remove it with `ferrymq cluster leave {node} --yes`")
        }
        (false, count) => format!("{node} still has {}", plural(count, "queue manager")),
    };
    let moves = Vec::from_iter(tried.iter().map(document));
    let answer = json!({"node": node, "dry_run": request.dry_run, "moves": moves, "left": left});
    invocation.output.answer(&text, &answer)?;
    if left.is_empty() {
        return Ok(());
    }
    let done = format!(
        "part of the drain of {node} is possible; remove the causes above, and repeat the command"
    );
    Err(partly(invocation, &left, done))
}
