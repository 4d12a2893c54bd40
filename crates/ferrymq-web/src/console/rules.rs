//! Rules that set the behaviour of the dead-letter service and the poison service for each message operation.

use axum::response::Redirect;
use ferrymq_deadletter::cause_label;
use ferrymq_mqsc::Command;
use ferrymq_operations::Transport as _;
use ferrymq_proto::admin_v1 as pb;

use super::change_preview::{self, SERVICED};
use super::page::Page;
use super::params::url;
use super::settings;
use super::settings::Setting::{self, Choice, Heading, Text};
use super::ui::{self, Html, Table, Tone, cells, format};
use super::visit::Visit;
use crate::error::Result;
use crate::mqsc::Object;

const REJECT: (&str, &str) = ("REJECT", "Return to the sender's queue manager");
const FAULT: (&str, &str) = ("FAULT", "Stop the origin queue");
// A new rule's form preselects the first value of each list, so that must be the MQSC default.
const DEAD_LETTER_ACTIONS: &[(&str, &str)] = &[
    ("IGNORE", "Do nothing"),
    ("RETRY", "Start a new retry cycle"),
    ("KILL", "Kill the message"),
    ("FORWARD", "Forward"),
    REJECT,
    ("HOLD", "Hold for an operator"),
];
const EXHAUSTED_ACTIONS: &[(&str, &str)] = &[
    ("MOVE", "Move to the poison queue"),
    ("DROP", "Kill the message"),
    REJECT,
    FAULT,
];
const POISON_ACTIONS: &[(&str, &str)] = &[
    ("IGNORE", "Do nothing"),
    ("REPROCESS", "Start another retry cycle"),
    ("KILL", "Kill the message"),
    REJECT,
    FAULT,
];
const NO_YES: &[(&str, &str)] = &[("NO", "No"), ("YES", "Yes")];

const SETTINGS: &[Setting] = &[
    Text("SEQ", "Order, lowest first", "100"),
    Choice("ALERT", "Raise an urgent alert", NO_YES),
    Choice("OBSERVE", "Only log matches", NO_YES),
    Heading("Applies to (* matches any text)"),
    Text("OPERATION", "Message operation", "*"),
    Text("ORIGQ", "Origin queue", "*"),
    Text("CAUSE", "Cause", "*"),
    Text("REASON", "Reason code", "*"),
    Text("SELECTOR", "Selector", ""),
    Heading("Dead-letter service"),
    Choice("DLQACT", "Action", DEAD_LETTER_ACTIONS),
    Text("MAXCYCLES", "Cycles", "2"),
    Text("CYCLEDELAY", "Delay in seconds", "1800"),
    Choice("POISONACT", "After the last cycle", EXHAUSTED_ACTIONS),
    Text("FWDQ", "Queue to forward to", ""),
    Heading("Poison service"),
    Choice("PSNACT", "Action", POISON_ACTIONS),
    Text("MAXPOISONCYCLES", "Cycles", "1"),
    Text("PSNDELAY", "Delay in seconds", "1800"),
];

/// The attributes besides OPERATION that restrict a rule.
const CONDITIONS: [&str; 15] = [
    "ORIGQ", "ORIGQM", "CAUSE", "REASON", "SELECTOR", "APPLIDAT", "APPLNAME", "APPLTYPE",
    "FEEDBACK", "FORMAT", "MSGTYPE", "PERSIST", "REPLYQ", "REPLYQM", "USERID",
];

pub(super) fn section(visit: &Visit, body: Html) -> Page {
    let tabs = visit.tabs(
        &[
            ("rules", "Dead-letter and poison rules"),
            ("rules/policies", "Redelivery policies"),
        ],
        &["qmgr"],
    );
    Page::new("Rules and policies", tabs + body).action(visit.qmgr_switch())
}

pub(super) async fn list(visit: Visit) -> Result<Page> {
    let mut rules = visit.client().all(visit.qmgr(), "DLQRULE", "*").await?;
    rules.sort_by_cached_key(|rule| (number(rule, "SEQ"), rule.get("DLQRULE").to_owned()));
    let request = pb::ListRuleHitsRequest {
        queue_manager: visit.qmgr().to_owned(),
    };
    let hits = visit.client().call(request).await?;
    let (shown, pager) = visit.paginate(&rules)?;
    let table = Table::new(
        "Rules",
        [
            "Order",
            "Rule",
            "Operation",
            "Dead-letter service",
            "Poison service",
            "Hits",
        ],
        shown.iter().map(|rule| row(&visit, rule, &hits)),
    )
    .prose(&["Operation", "Dead-letter service"]);
    let table = table.or_empty(
        "No rules",
        "Dead letters wait for an operator. Add a rule to retry or kill them automatically.",
    );
    let note = ui::note(
        Html::from("The first matching rule applies. A message's operation is its property ")
            + ui::mono("operation")
            + ", or else its queue and format, such as "
            + ui::mono("ORDERS:MQSTR")
            + ". Hits count new dead letters that matched, and the rule's actions, since the queue manager started.",
    );
    let add = ui::button(&visit.url("rules/rule"), "Add rule").only_if(visit.is_administrator());
    Ok(section(
        &visit,
        note + ui::card_with(&format!("Rules of {}", visit.qmgr()), pager + add, table),
    ))
}

fn number(rule: &Object, keyword: &str) -> u64 {
    rule.get(keyword).parse().unwrap_or(0)
}

fn hit_counts(name: &str, hits: &pb::ListRuleHitsResponse) -> Html {
    let found = hits.rules.iter().find(|hits| hits.rule == name);
    let (matches, actions) = found.map_or((0, 0), |hits| (hits.matches, hits.actions));
    Html::from(format!("{} matched", format::count(matches)))
        + ui::detail(format::plural(actions, "action"))
}

fn row(visit: &Visit, rule: &Object, hits: &pb::ListRuleHitsResponse) -> [Html; 6] {
    let name = rule.get("DLQRULE");
    let action = |keyword, choices: &[(&str, &'static str)]| {
        choices
            .iter()
            .find(|(value, _)| *value == rule.get(keyword))
            .map_or(rule.get(keyword), |(_, label)| label)
    };
    let cycles = |count, delay| {
        format!(
            "{}, {} apart",
            format::plural(number(rule, count), "cycle"),
            format::duration(number(rule, delay) * 1000)
        )
    };
    let conditions = CONDITIONS
        .iter()
        .filter(|keyword| !matches!(rule.get(keyword), "" | "*"));
    let conditions: Html = conditions
        .map(|keyword| ui::detail(format!("{keyword}({})", rule.get(keyword))))
        .collect();
    let details = match rule.get("DLQACT") {
        "RETRY" => format!(
            "{}; then {}",
            cycles("MAXCYCLES", "CYCLEDELAY"),
            action("POISONACT", EXHAUSTED_ACTIONS).to_lowercase()
        ),
        "FORWARD" => format!("to {}", rule.get("FWDQ")),
        "KILL" => format!(
            "can be restored for {}",
            format::duration(number(rule, "UNDOWINDOW") * 1000)
        ),
        _ => String::new(),
    };
    cells![
        rule.get("SEQ"),
        ui::row(
            ui::link(
                &url("rules/rule", &[("qmgr", visit.qmgr()), ("name", name)]),
                name
            ) + ui::badge(Tone::Info, "logs only").only_if(rule.get("OBSERVE") == "YES")
        ),
        ui::mono(rule.get("OPERATION")) + conditions,
        Html::from(action("DLQACT", DEAD_LETTER_ACTIONS)) + ui::detail(details),
        Html::from(action("PSNACT", POISON_ACTIONS))
            + ui::detail(cycles("MAXPOISONCYCLES", "PSNDELAY"))
                .only_if(rule.get("PSNACT") == "REPROCESS"),
        hit_counts(name, hits),
    ]
}

/// A button for the form of a new rule that retries the dead letters of a group.
pub(super) fn button_for_group(visit: &Visit, group: &pb::DeadGroup) -> Html {
    let (snapshot, hash) = (
        visit.samples(),
        format!("{:016x}", group.cause_hash.unwrap_or(0)),
    );
    let label = cause_label(&group.cause);
    let is_plain = (1..=100).contains(&label.len())
        && label.trim() == label
        && !label.contains(['\n', '*', '?']);
    let kind = snapshot
        .get(visit.qmgr())
        .and_then(|it| it.queue(&group.queue))
        .map(|it| it.kind.as_str());
    let pairs = [
        ("qmgr", visit.qmgr()),
        ("ORIGQ", &group.origin_queue),
        ("CAUSE", if is_plain { &label } else { &hash }),
        ("DLQACT", "RETRY"),
        (
            SERVICED,
            if matches!(kind, Some("local" | "backout")) {
                &group.queue
            } else {
                ""
            },
        ),
    ];
    ui::button(&url("rules/rule", &pairs), "Make a rule").only_if(visit.is_administrator())
}

pub(super) async fn edit(visit: Visit) -> Result<Page> {
    let rule = settings::existing(&visit, "DLQRULE").await?;
    let name = visit.field("name", "Name");
    let note = "A saved rule applies at once, also to messages that are already on dead-letter and poison queues. The preview counts them. An alert is raised only for messages that arrive later.";
    let page = settings::editor(
        &visit,
        ("Rule", "alter"),
        name,
        note,
        SETTINGS,
        rule.as_ref(),
    );
    Ok(page.under(&visit.url("rules"), &format!("Rules of {}", visit.qmgr())))
}

pub(super) async fn check(visit: Visit) -> Result<Redirect> {
    change_preview::check(&visit, &command(visit.clone()).await?).await
}

pub(super) async fn preview(visit: Visit) -> Result<Page> {
    change_preview::show(&visit, "rule", &command(visit.clone()).await?).await
}

pub(super) async fn save(visit: Visit) -> Result<Redirect> {
    let command = command(visit.clone()).await?;
    let (client, qmgr) = (visit.client(), visit.qmgr());
    let Some(queue) = visit
        .params
        .get(SERVICED)
        .filter(|_| visit.params.text("action") != "delete")
    else {
        return visit.execute(command, &visit.url("rules")).await;
    };
    let saved = client.execute(qmgr, command).await?.lines.swap_remove(0);
    let serviced = client
        .execute(qmgr, change_preview::service(queue))
        .await?
        .lines
        .join("\n");
    visit
        .done(format!("{saved}\n{serviced}"), &visit.url("rules"))
        .await
}

/// The command that the submitted form stands for.
async fn command(mut visit: Visit) -> Result<Command> {
    // A blank field stands for the default that its placeholder shows.
    for setting in SETTINGS {
        if let Text(keyword, _, default) = *setting
            && !visit.params.has(keyword)
        {
            visit.params = visit.params.with(keyword, default);
        }
    }
    let name = visit.params.required("name")?;
    let command = |verb| Command::new(verb, "DLQRULE", name);
    let command = match visit.params.text("action") {
        "define" => settings::apply(&visit, command("DEFINE"), SETTINGS, &Object::default()),
        "alter" => settings::apply(
            &visit,
            command("ALTER"),
            SETTINGS,
            &visit.client().object(visit.qmgr(), "DLQRULE", name).await?,
        ),
        "delete" => command("DELETE"),
        _ => return Err(visit.unknown_action()),
    };
    Ok(command)
}
