//! `ferrymq team`. A team is a group with a prefix: nothing is stored but ordinary definitions.

use std::collections::BTreeSet;

use ferrymq_client::admin_wire::ListPlacementRequest;
use ferrymq_objects::{
    AttributeValue, AuthorityObject, AuthorityProfile, KeptKind, KeptName, ObjectClass,
    QueueManager, quote,
};
use ferrymq_operations::{Operations as _, Plan, Transport as _};
use ferrymq_scripts::obstacles_to_teams;
use ferrymq_types::ReasonCode;

use super::config::parse_export;
use crate::cli::team::{TeamArgs, TeamCommand};
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry};
use crate::layout::document;

/// Megabytes of a new team's messages on each queue manager.
const LIMIT_DEFAULT: u32 = 1024;

const NOT_CLOSED: &str = "nothing was changed, because other applications could use the team's queues or topics. Close the queue managers first, as in docs/reference/authority.md#remove-the-broad-grants-of-init; `ferrymq init --closed` writes a closed cluster";

pub(crate) async fn run(invocation: &mut Invocation, command: TeamCommand) -> Result<(), Failure> {
    let TeamCommand::Add(args) = command;
    let connected = invocation.connect(Retry::Yes).await?;
    let admin = connected.admin();
    let placed = admin.call(ListPlacementRequest {}).await?.queue_managers;
    let names = Vec::from_iter(placed.into_iter().map(|it| it.name));
    let plans = plans(invocation, &connected, &args, &names).await?;
    if !args.dry_run {
        for (index, plan) in plans.iter().enumerate() {
            let plan = Plan {
                dry_run: false,
                ..plan.clone()
            };
            let done = || {
                format!(
                    "the team is on {index} of {} queue managers or uniform clusters; repeating the command is safe",
                    plans.len()
                )
            };
            invocation.done = Some(done());
            let applied = run_plan(invocation, &connected, plan).await;
            applied.map_err(|failure| failure.after(done()))?;
        }
        invocation.done = None;
    }
    let (team, prefix) = (&args.name, args.name.to_ascii_uppercase());
    let output = &mut invocation.output;
    if !output.is_text() {
        let plans = plans.iter();
        let plans = plans.map(|it| document! { qmgr: &it.queue_manager, commands: &it.commands });
        return output.document(&document! {
            team,
            qmgrs: &names,
            plans: Vec::from_iter(plans),
            dry_run: args.dry_run,
        });
    }
    if !args.dry_run {
        return output.line(&format!(
            "The group {team} has the queues {prefix}.**, the topic {team} and the dead letters DLQ.{prefix}.** on {}.",
            names.join(", ")
        ));
    }
    plans.iter().try_for_each(|plan| {
        output.line(&format!("* {}", plan.queue_manager))?;
        output.lines(&plan.commands)
    })
}

/// The checked plan of each queue manager. The members of a uniform cluster share the first one's.
async fn plans(
    invocation: &Invocation,
    connected: &Connected,
    args: &TeamArgs,
    names: &[String],
) -> Result<Vec<Plan>, Failure> {
    let (mut plans, mut clusters) = (Vec::new(), BTreeSet::new());
    for name in names {
        let (lines, _) = connected.admin().export_definitions(name).await?;
        let definitions = parse_export(&lines)?;
        let objects = definitions.queue_manager();
        let obstacles = obstacles_to_teams(objects, &args.name.to_ascii_uppercase());
        if !obstacles.is_empty() {
            let causes = Vec::from_iter(obstacles.iter().map(|it| format!("{name}: {it}")));
            return Err(invocation.output.refusal(&causes, NOT_CLOSED));
        }
        let cluster = objects.attributes.uniform_cluster();
        if cluster.is_some_and(|it| !clusters.insert(it.to_string())) {
            continue;
        }
        let others = names.iter().filter(|it| *it != name);
        let plan = Plan {
            queue_manager: name.clone(),
            commands: commands(args, objects, others)?,
            seen: None,
            dry_run: true,
        };
        if !plan.commands.is_empty() {
            run_plan(invocation, connected, plan.clone()).await?;
            plans.push(plan);
        }
    }
    Ok(plans)
}

async fn run_plan(
    invocation: &Invocation,
    connected: &Connected,
    plan: Plan,
) -> Result<(), Failure> {
    let report = connected.admin().run_plan(plan.clone()).await?;
    let refusals = report.refusals.iter();
    let refusals = refusals.map(|(index, answer)| (index, answer.lines.join(" ")));
    let unauthorized = report.unauthorized.iter();
    let unauthorized = unauthorized.map(|index| (index, ReasonCode::NOT_AUTHORIZED.to_string()));
    let cause = |(index, why): (&usize, _)| Some(format!("{}: {why}", plan.commands.get(*index)?));
    let causes = Vec::from_iter(refusals.chain(unauthorized).filter_map(cause));
    if causes.is_empty() {
        return Ok(());
    }
    let conclusion = format!("{} refuses the team, and is unchanged", plan.queue_manager);
    Err(invocation.output.refusal(&causes, &conclusion))
}

/// The team's definitions. An object that exists keeps the attributes that these commands do not name.
fn commands<'a>(
    args: &TeamArgs,
    objects: &QueueManager,
    others: impl Iterator<Item = &'a String>,
) -> Result<Vec<String>, Failure> {
    let (team, prefix) = (&args.name, args.name.to_ascii_uppercase());
    let has = |kind| objects.has_object(ObjectClass::Kept(kind), &prefix);
    let verb = |exists| if exists { "ALTER" } else { "DEFINE" };
    let topic = KeptName::new(KeptKind::Topic, &prefix).ok();
    let topic = topic.and_then(|name| objects.kept.get(&name));
    if topic.is_some_and(|it| it.kept.get("TOPICSTR") != Some(&AttributeValue::text(team))) {
        return Err(Failure::Usage(format!(
            "TOPIC({prefix}) exists with another topic string than '{team}', so nothing was changed; choose another name for the team"
        )));
    }
    let grant = |(profile, kind, authorities): (&str, &str, &str)| {
        let (profile, group) = (quote(profile), quote(team));
        format!(
            "SET AUTHREC PROFILE({profile}) OBJTYPE({kind}) GROUP({group}) AUTHADD({authorities})"
        )
    };
    let has_route = |name: &str| {
        let profile = AuthorityProfile::new(AuthorityObject::RemoteQueueManager, name);
        let records = profile.and_then(|it| objects.authorities.get(&it));
        records.is_some_and(|it| it.keys().any(|entity| entity.name() == team))
    };
    let routes = others.filter(|name| !has_route(name));
    let routes = routes.map(|name| grant((name, "RQMNAME", "PUT")));
    // A repetition must not give back what an administrator has revoked.
    if topic.is_some() && has(KeptKind::Quota) {
        let limit = |it| format!("ALTER QUOTA({}) MAXFSIZE({it})", quote(&prefix));
        return Ok(args.limit.map(limit).into_iter().chain(routes).collect());
    }
    // Like the profile `PAY.**`, the first does not cover a queue that is called `PAY`.
    let (queues, topics) = (format!("{prefix}.*.>"), format!("SYSTEM.TOPIC.{team}.>"));
    let policy = |pattern: &str, part: &str| {
        format!(
            "{} REDELIVERY({}) DLQMODE(INDIVIDUAL) DLQPREFIX({}) EXPPREFIX({})",
            verb(objects.has_object(ObjectClass::Redelivery, pattern)),
            quote(pattern),
            quote(&format!("DLQ.{part}")),
            quote(&format!("EXP.{part}"))
        )
    };
    let counted = [
        &queues,
        &format!("DLQ.{queues}"),
        &format!("EXP.{queues}"),
        &topics,
    ];
    let limit = args
        .limit
        .or((!has(KeptKind::Quota)).then_some(LIMIT_DEFAULT));
    let mut commands = vec![
        format!(
            "{} QUOTA({}) MATCH({}){}",
            verb(has(KeptKind::Quota)),
            quote(&prefix),
            counted.map(|it| quote(it)).join(","),
            limit.map_or_else(String::new, |it| format!(" MAXFSIZE({it})"))
        ),
        // Otherwise the copies that the quota refuses would fill the dead-letter queue of all teams, or be lost.
        format!(
            "{} TOPIC({}) TOPICSTR({}) USEDLQ(NO) PMSGDLV(ALL)",
            verb(topic.is_some()),
            quote(&prefix),
            quote(team)
        ),
        policy(&queues, ""),
        policy(&topics, &format!("{prefix}.")),
    ];
    let own = "PUT,GET,BROWSE,INQ,DSP,CLR";
    let grants = [
        ("self", "QMGR", "CONNECT,INQ"),
        (&format!("{prefix}.**"), "QUEUE", own),
        (&format!("DLQ.{prefix}.**"), "QUEUE", own),
        (&format!("EXP.{prefix}.**"), "QUEUE", own),
        (&prefix, "TOPIC", "PUB,SUB,RESUME"),
        ("SYSTEM.DEFAULT.MODEL.QUEUE", "QUEUE", "GET,INQ,DSP"),
        ("AMQ.**", "QUEUE", "PUT,INQ"),
        ("AMQP.**", "QUEUE", "PUT,INQ"),
    ];
    commands.extend(grants.map(grant));
    commands.extend(routes);
    Ok(commands)
}
