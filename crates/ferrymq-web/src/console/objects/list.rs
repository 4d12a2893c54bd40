//! The lists of topics, subscriptions, channel definitions and CHLAUTH records.

use super::kind::Family;
use crate::console::page::Page;
use crate::console::security;
use crate::console::ui::{self, Field, Html, Table, Tone, cells, format};
use crate::console::visit::Visit;
use crate::error::Result;
use crate::monitor::is_system;
use crate::mqsc::Object;

pub(super) const fn columns(family: Family) -> [&'static str; 4] {
    match family {
        Family::Queue => ["Queue", "Type", "Resolves to", "Description"],
        Family::Channel => ["Channel", "Type", "Connection", "Description"],
        Family::Topic => ["Topic", "Topic string", "Cluster", "Description"],
        Family::Subscription => ["Subscription", "Topic", "Destination", "Type"],
        Family::ChannelRule => ["Channel profile", "Type", "Matches", "Result"],
    }
}

/// Every object of a family, with the attributes that [`summary`] needs.
pub(super) async fn all(visit: &Visit, qmgr: &str, family: Family) -> Result<Vec<Object>> {
    let keywords = match family {
        Family::Channel => "CONNAME XMITQ DESCR",
        Family::Topic => "TOPICSTR CLUSTER DESCR",
        Family::Subscription => {
            "TOPICOBJ TOPICSTR DEST DESTQMGR SUBTYPE DURABLE EXPIRY CRDATE CRTIME"
        }
        Family::Queue | Family::ChannelRule => "ALL",
    };
    family.display(visit, qmgr, "*", keywords).await
}

/// The values that are not empty, with a separator between them.
fn joined(object: &Object, keywords: &[&str], separator: &str) -> String {
    let values = keywords.iter().map(|keyword| object.get(keyword));
    let values: Vec<_> = values.filter(|value| !value.is_empty()).collect();
    values.join(separator)
}

/// The [`columns`] after the name.
pub(super) fn summary(family: Family, object: &Object) -> [String; 3] {
    let text = |keyword| object.get(keyword).to_owned();
    let word = family.type_of(object);
    let label = family.kind(Some(word)).map_or("", |kind| kind.label);
    let kind = format!("{label} ({word})");
    match family {
        Family::Queue => {
            let target = joined(object, &["TARGET", "RNAME", "RQMNAME"], " on ");
            [kind, target, text("DESCR")]
        }
        Family::Channel => {
            let route = joined(object, &["XMITQ", "CONNAME"], " to ");
            [kind, route, text("DESCR")]
        }
        Family::Topic => ["TOPICSTR", "CLUSTER", "DESCR"].map(text),
        Family::Subscription => {
            let origin = match (object.get("SUBTYPE"), object.get("DURABLE")) {
                _ if has_expired(object) => "Expired: receives nothing",
                ("ADMIN", _) => "Defined by an administrator",
                ("API", "YES") => "Durable, of an application",
                ("API", _) => "Non-durable, of an application",
                _ => "Receives nothing",
            };
            [
                joined(object, &["TOPICOBJ", "TOPICSTR"], " + "),
                joined(object, &["DEST", "DESTQMGR"], " on "),
                origin.to_owned(),
            ]
        }
        Family::ChannelRule => {
            let keywords = family.keys().iter().chain(&["USERLIST", "ADDRLIST"]);
            let matches: Vec<_> = keywords
                .filter(|keyword| !object.get(keyword).is_empty())
                .map(|keyword| format!("{keyword}({})", object.get(keyword)))
                .collect();
            let result = match (object.get("WARN"), object.get("USERSRC")) {
                ("YES", _) => "Only logged".to_owned(),
                (_, "MAP") => format!("Runs as {}", object.get("MCAUSER")),
                (_, "CHANNEL") => "Admitted".to_owned(),
                _ => "Blocked".to_owned(),
            };
            [kind, matches.join(" "), result]
        }
    }
}

/// Whether it is a default or other built-in object. Those CHLAUTH records and subscriptions that act are always listed.
pub(super) fn is_built_in(family: Family, object: &Object) -> bool {
    is_system(object.get(family.noun()))
        && family != Family::ChannelRule
        && object.get("SUBID").is_empty()
}

/// Whether one of the texts contains `search`, which is in lower case.
pub(super) fn contains<'a>(texts: impl IntoIterator<Item = &'a str>, search: &str) -> bool {
    let mut texts = texts.into_iter();
    texts.any(|text| text.to_lowercase().contains(search))
}

/// The parameter `search`, for [`contains`].
pub(super) fn search_text(visit: &Visit) -> String {
    visit.params.text("search").trim_matches('*').to_lowercase()
}

/// Whether a subscription's `EXPIRY`, which counts from its creation, has passed.
fn has_expired(subscription: &Object) -> bool {
    let (date, clock) = (subscription.get("CRDATE"), subscription.get("CRTIME"));
    let created = format!("{date}T{}Z", clock.replace('.', ":"));
    let created =
        time::OffsetDateTime::parse(&created, &time::format_description::well_known::Rfc3339);
    let created = created
        .ok()
        .and_then(|it| u64::try_from(it.unix_timestamp()).ok());
    let lifetime = subscription.get("EXPIRY").parse::<u64>().ok();
    created
        .zip(lifetime)
        .is_some_and(|(seconds, tenths)| seconds * 1000 + tenths * 100 <= crate::runtime::now_ms())
}

/// A subscription's destination, if it is on this queue manager.
pub(super) fn local_destination<'a>(qmgr: &str, subscription: &'a Object) -> Option<&'a str> {
    let is_local = ["", qmgr].contains(&subscription.get("DESTQMGR"));
    Some(subscription.get("DEST")).filter(|queue| is_local && !queue.is_empty())
}

pub(in crate::console) async fn list(visit: Visit) -> Result<Page> {
    let (family, qmgr, search) = (Family::of(&visit), visit.qmgr(), search_text(&visit));
    let with_system = visit.params.has("system") || search.starts_with("system.");
    let mut objects = all(&visit, qmgr, family).await?;
    objects.retain(|object| {
        let summary = summary(family, object);
        let texts = summary.iter().map(String::as_str);
        (with_system || !is_built_in(family, object))
            && contains(texts.chain([object.get(family.noun())]), &search)
    });
    let (shown, pager) = visit.paginate(&objects)?;
    let snapshot = if family == Family::Subscription {
        Some(visit.snapshot().await)
    } else {
        None
    };
    let sample = snapshot.as_ref().and_then(|snapshot| snapshot.get(qmgr));
    let rows = shown.iter().map(|object| {
        let name = format::shorten(object.get(family.noun()), 120);
        let [first, second, third] = summary(family, object).map(|it| format::shorten(&it, 160));
        let queue = local_destination(qmgr, object).and_then(|queue| sample?.queue(queue));
        let waiting = queue.filter(|queue| queue.depth > 0).map(|queue| {
            let text = format!("{} waiting", format::count(queue.depth));
            Html::from(" ") + ui::badge(Tone::Info, &text)
        });
        cells![
            ui::link(&family.address(qmgr, object), name),
            first,
            Html::from(second) + waiting,
            third
        ]
    });
    let labels = columns(family);
    let table = Table::new(family.title(), labels, rows).prose(&labels);
    let table = if search.is_empty() {
        let advice = format!("{qmgr} has none besides its system objects.");
        table.or_empty(&format!("No {}s", family.label()), advice)
    } else {
        let clear = ui::link(&visit.url(&visit.page), "Clear the filter");
        table.or_empty(&format!("No {} matches", family.label()), clear)
    };
    let system = Field::checkbox("system", "Include system objects", with_system);
    let filter = visit
        .filter(&["qmgr"])
        .field(visit.field("search", "Contains"))
        .field(Html::from(system).only_if(family != Family::ChannelRule))
        .button("Filter", "");
    let create = format!("Create {}", family.label());
    let create = ui::button(&visit.url(family.page()), &create).only_if(visit.is_administrator());
    let count = format::plural(objects.len() as u64, family.label());
    let card = ui::card_with(&format!("{count} on {qmgr}"), pager + create, table);
    Ok(section(&visit, family, Html::from(filter) + card).action(visit.qmgr_switch()))
}

fn section(visit: &Visit, family: Family, body: Html) -> Page {
    match family {
        Family::ChannelRule => security::section(visit, body),
        Family::Topic | Family::Subscription => {
            let tabs = [Family::Topic, Family::Subscription].map(|it| (it.list(), it.title()));
            Page::new("Topics", visit.tabs(&tabs, &["qmgr"]) + body)
        }
        Family::Channel | Family::Queue => {
            Page::new(family.title(), body).under(&visit.url("channels"), "Channels")
        }
    }
}
