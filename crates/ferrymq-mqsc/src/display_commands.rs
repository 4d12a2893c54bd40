//! DISPLAY, from words.

use ferrymq_objects::{AttributeForm, AttributeProblem, KeptKind, ObjectKind, RedeliveryPattern};
use ferrymq_types::QueueName;

use crate::channel_rule_commands::{profile, rule_type};
use crate::clauses::{
    Clauses, bad_name, channel_type, choice, name_of, no_value, noun_kind, once, queue_kind,
    redelivery_pattern, repeated, text_of, value, word_of, wrong,
};
use crate::display_groups;
use crate::display_table::{shown, shown_words};
use crate::error::SyntaxError;
use crate::lex::{Clause, Item};
use crate::statement::{
    ApplicationView, ChannelCheck, Display, DisplayNoun, Filter, FilterValue, Operator, Pattern,
    Requested, Statement, StatusView, TopicView,
};
use crate::topic_commands::topic_string;
use crate::words;

/// A pattern for names of queues, or the beginning of such patterns with a `*` behind it.
fn patterns(clause: &Clause) -> Result<Pattern, SyntaxError> {
    match Pattern::new(&value(clause)?.text) {
        Pattern::Prefix(prefix) if prefix.is_empty() => Ok(Pattern::Prefix(prefix)),
        Pattern::Prefix(prefix) if RedeliveryPattern::new(&prefix).is_ok() => {
            Ok(Pattern::Prefix(prefix))
        }
        Pattern::Prefix(_) | Pattern::Exact(_) => redelivery_pattern(clause).map(Pattern::Exact),
    }
}

/// A name or a generic name: the characters of names, then perhaps `*`.
fn pattern(clause: &Clause) -> Result<Pattern, SyntaxError> {
    let item = value(clause)?;
    let pattern = Pattern::new(&item.text);
    let good = match &pattern {
        Pattern::Exact(name) => QueueName::new(name).map(|_| ()),
        Pattern::Prefix(prefix) if prefix.is_empty() => Ok(()),
        Pattern::Prefix(prefix) => QueueName::new(prefix).map(|_| ()),
    };
    good.map_err(|e| bad_name(item, &e)).map(|()| pattern)
}

/// What a DISPLAY has collected so far.
struct DisplayParts {
    noun: DisplayNoun,
    filter: Option<Filter>,
    all: Option<()>,
    requested: Vec<String>,
    connection_name: Option<String>,
    transmission_queue: Option<String>,
    view: Option<()>,
    typed: Option<()>,
    not_supported: Option<String>,
    missing: Vec<String>,
    grouped: Vec<&'static str>,
    /// `MATCH` of `DISPLAY CHLAUTH`.
    matching: Option<&'static str>,
    check: ChannelCheck,
    /// The queue of `EFFECTIVE`.
    effective: Option<String>,
    /// Where `CHLTYPE(AMQP)` of `DISPLAY CHSTATUS` ends, if it is given.
    amqp: Option<usize>,
}

/// What a noun shows.
pub(crate) fn display_noun(noun: &str) -> DisplayNoun {
    match noun {
        "CHANNEL" => DisplayNoun::Channel { kind: None },
        "PROCESS" => DisplayNoun::Process,
        "QCLUSTER" => DisplayNoun::ClusterQueue { own: false },
        "CLUSQMGR" => DisplayNoun::ClusterQueueManager,
        "QMGR" => DisplayNoun::QueueManager,
        "CHLAUTH" => DisplayNoun::ChannelRule { rule_type: None },
        "REDELIVERY" => DisplayNoun::Redelivery { effective: false },
        "DLQRULE" => DisplayNoun::DeadLetterRule,
        "QSTATUS" => DisplayNoun::QueueStatus,
        "CHSTATUS" => DisplayNoun::ChannelStatus {
            view: StatusView::Current,
        },
        "TPSTATUS" => DisplayNoun::TopicStatus {
            view: TopicView::Topic,
        },
        "SBSTATUS" => DisplayNoun::SubscriptionStatus,
        "QMSTATUS" => DisplayNoun::QueueManagerStatus,
        "CONN" => DisplayNoun::Connection,
        "APSTATUS" => DisplayNoun::ApplicationStatus {
            view: ApplicationView::Application,
        },
        "LSSTATUS" => DisplayNoun::ListenerStatus,
        other => match noun_kind(other) {
            Some(ObjectKind::Kept(kind)) => DisplayNoun::Kept {
                kind,
                of_type: None,
            },
            kind => DisplayNoun::Queue { kind },
        },
    }
}

pub(crate) fn display(
    noun: &str,
    second: &Clause,
    rest: Clauses,
) -> Result<Statement, SyntaxError> {
    let display_noun = display_noun(noun);
    let name = if display_noun.is_nameless() {
        no_value(second)?;
        Pattern::Prefix(String::new())
    } else if noun == "CHLAUTH" {
        Pattern::new(&profile(second)?)
    } else if noun == "REDELIVERY" {
        patterns(second)?
    } else if noun == "TPSTATUS" {
        topic_string(second).map(Pattern::Exact)?
    } else if matches!(noun, "SUB" | "SBSTATUS" | "APSTATUS") {
        // A subscription or an application has almost any name.
        Pattern::new(&value(second)?.text)
    } else {
        pattern(second)?
    };
    let clauses: Vec<Clause> = rest.collect();
    let mut parts = DisplayParts {
        noun: with_type(display_noun, &clauses)?,
        filter: None,
        all: None,
        requested: Vec::new(),
        connection_name: None,
        transmission_queue: None,
        view: None,
        typed: None,
        not_supported: None,
        missing: Vec::new(),
        grouped: Vec::new(),
        matching: None,
        check: ChannelCheck::default(),
        effective: None,
        amqp: None,
    };
    for clause in &clauses {
        parts.read(noun, clause)?;
    }
    parts.expand_groups();
    parts.select_amqp(&name)?;

    if let Some(what) = parts.not_supported {
        return Ok(Statement::NotSupported { what });
    }
    if let Some(queue) = parts.effective {
        let noun = DisplayNoun::Redelivery { effective: true };
        return Ok(Statement::Display(Display::all_of(
            noun,
            Pattern::Exact(queue),
        )));
    }
    let name = match parts.matching {
        Some("RUNCHECK") => return check_channel(second, parts.check),
        Some("EXACT") => Pattern::Exact(text_of(second)?),
        Some(_) | None => name,
    };
    Ok(Statement::Display(Display {
        noun: parts.noun,
        name,
        filter: parts.filter,
        requested: match (
            parts.all,
            parts.requested.is_empty() && parts.missing.is_empty(),
        ) {
            (Some(()), _) => Requested::All,
            (None, true) => Requested::Unsaid,
            (None, false) => Requested::These(parts.requested),
        },
        connection_name: parts.connection_name,
        transmission_queue: parts.transmission_queue,
        missing: parts.missing,
    }))
}

/// What `TYPE` makes of a noun whose attributes depend on it. It is read before them.
fn with_type(noun: DisplayNoun, clauses: &[Clause]) -> Result<DisplayNoun, SyntaxError> {
    let Some(clause) = clauses
        .iter()
        .find(|c| c.keyword == "TYPE" && c.items.is_some())
    else {
        return Ok(noun);
    };
    Ok(if let DisplayNoun::ApplicationStatus { .. } = noun {
        let view = choice(clause, &ApplicationView::ALL, ApplicationView::word)?;
        DisplayNoun::ApplicationStatus { view }
    } else if let DisplayNoun::TopicStatus { .. } = noun {
        let view = choice(clause, &TopicView::ALL, TopicView::word)?;
        DisplayNoun::TopicStatus { view }
    } else if noun == DisplayNoun::QueueStatus && word_of(clause, &["QUEUE", "HANDLE"])? == "HANDLE"
    {
        DisplayNoun::QueueHandles
    } else if noun == DisplayNoun::Connection
        && word_of(clause, &["CONN", "HANDLE", "ALL"])? == "HANDLE"
    {
        DisplayNoun::ConnectionHandles
    } else {
        noun
    })
}

/// `DISPLAY CHLAUTH(channel) MATCH(RUNCHECK)`: what would happen to this partner.
fn check_channel(second: &Clause, check: ChannelCheck) -> Result<Statement, SyntaxError> {
    let channel = name_of(second)?;
    let missing = |what: &str| {
        let message = format!("MATCH(RUNCHECK) needs {what}");
        Err(SyntaxError::at(second.end, "", message))
    };
    if check.address.is_empty() {
        return missing("ADDRESS");
    }
    if check.client_user.is_empty() == check.queue_manager.is_empty() {
        return missing("one of CLNTUSER and QMNAME");
    }
    Ok(Statement::CheckChannel { channel, check })
}

impl DisplayParts {
    fn read_rule(&mut self, clause: &Clause) -> Result<(), SyntaxError> {
        match clause.keyword.as_str() {
            "TYPE" => {
                once(&mut self.typed, clause, ())?;
                if !value(clause)?.text.eq_ignore_ascii_case("ALL") {
                    let rule_type = Some(rule_type(clause)?);
                    self.noun = DisplayNoun::ChannelRule { rule_type };
                }
                return Ok(());
            }
            "MATCH" => {
                let matching = word_of(clause, &["GENERIC", "ALL", "EXACT", "RUNCHECK"])?;
                return once(&mut self.matching, clause, matching);
            }
            _ => {}
        }
        let slot = match clause.keyword.as_str() {
            "ADDRESS" => &mut self.check.address,
            "CLNTUSER" => &mut self.check.client_user,
            "QMNAME" => &mut self.check.queue_manager,
            "SSLPEER" => &mut self.check.peer_name,
            "SSLCERTI" => &mut self.check.issuer_name,
            _ => return Err(wrong(clause, "not a keyword of DISPLAY CHLAUTH")),
        };
        slot.clone_from(&value(clause)?.text);
        Ok(())
    }

    fn read(&mut self, noun: &str, clause: &Clause) -> Result<(), SyntaxError> {
        let valued = clause.items.is_some();
        match (self.noun, clause.keyword.as_str()) {
            (_, "ALL") if !valued => once(&mut self.all, clause, ()),
            (of, "WHERE") if of.is_nameless() => {
                Err(wrong(clause, format!("{noun} takes no WHERE")))
            }
            (_, "WHERE") => self.read_filter(noun, clause),
            // `with_type` has read it.
            (
                DisplayNoun::ApplicationStatus { .. }
                | DisplayNoun::TopicStatus { .. }
                | DisplayNoun::Connection
                | DisplayNoun::ConnectionHandles
                | DisplayNoun::QueueStatus
                | DisplayNoun::QueueHandles,
                "TYPE",
            ) if valued => once(&mut self.typed, clause, ()),
            (DisplayNoun::ChannelRule { .. }, _) if valued => self.read_rule(clause),
            (DisplayNoun::Redelivery { .. }, "EFFECTIVE") if valued => {
                let queue = name_of::<QueueName>(clause)?.to_string();
                once(&mut self.effective, clause, queue)
            }
            (DisplayNoun::Queue { .. }, "TYPE" | "QTYPE") if valued => self.read_queue_type(clause),
            (DisplayNoun::Queue { kind: None }, "CLUSINFO") if !valued => {
                self.noun = DisplayNoun::ClusterQueue { own: true };
                Ok(())
            }
            (DisplayNoun::ClusterQueueManager, "CHANNEL" | "CLUSTER")
            | (DisplayNoun::ClusterQueue { .. }, "CLUSQMGR" | "CLUSTER")
                if valued =>
            {
                self.read_selection(clause)
            }
            (DisplayNoun::Channel { .. }, "CHLTYPE" | "TYPE") if valued => {
                once(&mut self.typed, clause, ())?;
                if value(clause)?.text.eq_ignore_ascii_case("ALL") {
                    return Ok(());
                }
                match channel_type(clause)? {
                    Ok(kind) => self.noun = DisplayNoun::Channel { kind: Some(kind) },
                    Err(what) => _ = self.not_supported.get_or_insert(what),
                }
                Ok(())
            }
            (DisplayNoun::ChannelStatus { .. }, "CHLTYPE") if valued => {
                word_of(clause, &["AMQP"])?;
                once(&mut self.amqp, clause, clause.end)
            }
            (DisplayNoun::Kept { kind, .. }, keyword)
                if valued && kind.type_attribute().is_some_and(|s| s.is(keyword)) =>
            {
                self.read_type(kind, clause)
            }
            (DisplayNoun::ChannelStatus { .. }, word @ ("CURRENT" | "SAVED" | "SHORT"))
                if !valued =>
            {
                let view = match word {
                    "SAVED" => StatusView::Saved,
                    "SHORT" => StatusView::Short,
                    _ => StatusView::Current,
                };
                once(&mut self.view, clause, ())?;
                self.noun = DisplayNoun::ChannelStatus { view };
                Ok(())
            }
            (DisplayNoun::ChannelStatus { .. }, "CONNAME") if valued => {
                once(&mut self.connection_name, clause, text_of(clause)?)
            }
            (DisplayNoun::ChannelStatus { .. }, "XMITQ") if valued => {
                once(&mut self.transmission_queue, clause, text_of(clause)?)
            }
            _ => self.read_attribute(clause),
        }
    }

    /// `CHLTYPE(AMQP)` of `DISPLAY CHSTATUS` becomes a filter.
    fn select_amqp(&mut self, name: &Pattern) -> Result<(), SyntaxError> {
        let Some(end) = self.amqp else {
            return Ok(());
        };
        if self.filter.is_some() {
            let message = "CHLTYPE(AMQP) cannot be combined with WHERE; give one of them";
            return Err(SyntaxError::at(end, "CHLTYPE", message));
        }
        self.filter = Some(Filter {
            keyword: "CHLTYPE".to_owned(),
            operator: Operator::Equal,
            value: FilterValue::Text("AMQP".to_owned()),
        });
        if !name.is_generic() && self.requested.is_empty() && self.missing.is_empty() {
            self.all = Some(());
        }
        Ok(())
    }

    /// `AUTHTYPE(IDPWOS)`, `TRPTYPE(TCP)`: those of this type only.
    fn read_type(&mut self, kind: KeptKind, clause: &Clause) -> Result<(), SyntaxError> {
        once(&mut self.typed, clause, ())?;
        let form = kind.type_attribute().map(|spec| spec.form);
        let Some(AttributeForm::Words(words)) = form else {
            return Err(wrong(clause, "takes no value"));
        };
        if !value(clause)?.text.eq_ignore_ascii_case("ALL") {
            let of_type = Some(word_of(clause, words)?);
            self.noun = DisplayNoun::Kept { kind, of_type };
        }
        Ok(())
    }

    /// `CLUSTER(C*)`: only what is of such a cluster.
    fn read_selection(&mut self, clause: &Clause) -> Result<(), SyntaxError> {
        let filter = Filter {
            keyword: clause.keyword.clone(),
            operator: Operator::Like,
            value: FilterValue::Text(value(clause)?.text.clone()),
        };
        once(&mut self.filter, clause, filter)
    }

    fn read_queue_type(&mut self, clause: &Clause) -> Result<(), SyntaxError> {
        once(&mut self.typed, clause, ())?;
        let item = value(clause)?;
        let word = item.text.to_ascii_uppercase();
        match words::noun(&word).unwrap_or(&word) {
            "ALL" => Ok(()),
            "QCLUSTER" if self.noun == (DisplayNoun::Queue { kind: None }) => {
                self.noun = DisplayNoun::ClusterQueue { own: false };
                Ok(())
            }
            full => {
                let Some(kind) = queue_kind(full) else {
                    let message = "expected QLOCAL, QREMOTE, QALIAS, QMODEL, ALL";
                    let error = SyntaxError::at(item.end, &item.text, message);
                    return Err(error.suggest(["QLOCAL", "QREMOTE", "QALIAS", "QMODEL"]));
                };
                if let DisplayNoun::Queue { kind: Some(asked) } = self.noun
                    && asked != kind
                {
                    let message = format!("TYPE cannot be combined with {}", asked.noun());
                    return Err(SyntaxError::at(item.end, &item.text, message));
                }
                self.noun = DisplayNoun::Queue { kind: Some(kind) };
                Ok(())
            }
        }
    }

    /// Adds the members of the named groups, which may overlap each other and attributes that are named singly.
    fn expand_groups(&mut self) {
        for member in core::mem::take(&mut self.grouped) {
            let list = match shown(self.noun, member) {
                Ok(_) => &mut self.requested,
                Err(AttributeProblem::NotSupported) => &mut self.missing,
                Err(_) => continue,
            };
            if !list.iter().any(|keyword| keyword == member) {
                list.push(member.to_owned());
            }
        }
    }

    fn read_attribute(&mut self, clause: &Clause) -> Result<(), SyntaxError> {
        let keyword = clause.keyword.as_str();
        if let Some(members) = display_groups::members(self.noun, keyword) {
            no_value(clause)?;
            self.grouped.extend(members);
            return Ok(());
        }
        match shown(self.noun, keyword) {
            Ok(found) => {
                no_value(clause)?;
                if self.requested.iter().any(|k| k == found.keyword) {
                    return Err(repeated(clause));
                }
                self.requested.push(found.keyword.to_owned());
                Ok(())
            }
            // The others are shown.
            Err(AttributeProblem::NotSupported) => {
                no_value(clause)?;
                if self.missing.iter().any(|k| k == keyword) {
                    return Err(repeated(clause));
                }
                self.missing.push(keyword.to_owned());
                Ok(())
            }
            Err(problem) => {
                let error = wrong(clause, format!("attribute {keyword} {problem}"));
                Err(error.suggest(shown_words(self.noun)))
            }
        }
    }

    fn read_filter(&mut self, noun: &str, clause: &Clause) -> Result<(), SyntaxError> {
        let Some([keyword, operator, compared]) = clause.items.as_deref() else {
            let message = "WHERE takes a keyword, an operator and a value";
            return Err(wrong(clause, message));
        };
        let at = |item: &Item, message: String| SyntaxError::at(item.end, &item.text, message);
        let word = keyword.text.to_ascii_uppercase();
        let found = match shown(self.noun, &word) {
            Ok(found) => found,
            Err(AttributeProblem::NotSupported) => {
                let what = format!("attribute {word} of DISPLAY {noun}");
                self.not_supported.get_or_insert(what);
                return Ok(());
            }
            Err(problem) => {
                let error = at(keyword, format!("attribute {word} {problem}"));
                return Err(error.suggest(shown_words(self.noun)));
            }
        };
        let given = operator.text.to_ascii_uppercase();
        let Some(chosen) = Operator::ALL.into_iter().find(|o| o.word() == given) else {
            let words = Operator::ALL.map(Operator::word).join(", ");
            return Err(at(operator, format!("not an operator: expected {words}")));
        };
        let fits = match chosen {
            Operator::Less
            | Operator::Greater
            | Operator::LessOrEqual
            | Operator::GreaterOrEqual
            | Operator::Equal
            | Operator::NotEqual => !found.list,
            Operator::Like | Operator::NotLike => !found.number && !found.list,
            Operator::Contains
            | Operator::Excludes
            | Operator::ContainsLike
            | Operator::ExcludesLike => found.list,
        };
        if !fits || found.flag {
            let message = format!("{} does not support this operator", found.keyword);
            return Err(at(operator, message));
        }
        let text = compared.text.trim_end_matches(' ');
        let filter_value = if found.number {
            let number = text.parse().ok().filter(|_| !text.starts_with('+'));
            let message = format!("{} must be compared with a number", found.keyword);
            FilterValue::Number(number.ok_or_else(|| at(compared, message))?)
        } else {
            FilterValue::Text(text.to_owned())
        };
        let filter = Filter {
            keyword: found.keyword.to_owned(),
            operator: chosen,
            value: filter_value,
        };
        once(&mut self.filter, clause, filter)
    }
}
