//! START, STOP, RESET, RESOLVE and PING CHANNEL and STOP CONN, from words.

use ferrymq_objects::status::{StopMode, StopStatus};
use ferrymq_types::UnitOfWorkId;

use crate::clauses::{Clauses, choice, name_of, text_of, value, wrong, yes_no};
use crate::error::SyntaxError;
use crate::lex::Clause;
use crate::statement::{ResolveAction, Statement};

/// Highest `SEQNUM`.
const SEQUENCE_MAX: u32 = 999_999_999;
/// Lowest and highest `DATALEN`.
const PING_LENGTHS: core::ops::RangeInclusive<u32> = 16..=32_768;
/// `DATALEN` where none is given.
const PING_LENGTH: u32 = 64;

pub(crate) fn start_channel(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    let name = name_of(second)?;
    let ignore = rest.only("START CHANNEL", "IGNSTATE", yes_no)?;
    Ok(Statement::StartChannel {
        name,
        ignore_state: ignore.unwrap_or(false),
    })
}

pub(crate) fn stop_channel(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    let name = name_of(second)?;
    let keywords = ["MODE", "STATUS", "CONNAME", "QMNAME", "IGNSTATE"];
    let given = rest.among("STOP CHANNEL", &keywords)?;
    let mode = given.read("MODE", |it| choice(it, &StopMode::ALL, StopMode::word))?;
    let status = given.read("STATUS", |it| {
        choice(it, &StopStatus::ALL, StopStatus::word)
    })?;
    let (connection, partner) = (
        given.read("CONNAME", text_of)?,
        given.read("QMNAME", name_of)?,
    );
    let ignore = given.read("IGNSTATE", yes_no)?;
    // One partner alone cannot be disabled: the channel is.
    let one_partner = connection.is_some() || partner.is_some();
    if one_partner && status == Some(StopStatus::Stopped) {
        let message = "STATUS(STOPPED) cannot be combined with CONNAME or QMNAME";
        return Err(SyntaxError::at(second.end, "", message));
    }
    let default = if one_partner {
        StopStatus::Inactive
    } else {
        StopStatus::Stopped
    };
    Ok(Statement::StopChannel {
        name,
        mode: mode.unwrap_or_default(),
        status: status.unwrap_or(default),
        connection_name: connection,
        queue_manager: partner,
        ignore_state: ignore.unwrap_or(false),
    })
}

/// A number within limits.
fn number(clause: &Clause, limits: core::ops::RangeInclusive<u32>) -> Result<u32, SyntaxError> {
    let item = value(clause)?;
    item.text
        .parse()
        .ok()
        .filter(|n| limits.contains(n))
        .ok_or_else(|| {
            let message = format!("expected {} to {}", limits.start(), limits.end());
            SyntaxError::at(item.end, &item.text, message)
        })
}

/// Source: IBM MQ, "RESET CHANNEL".
pub(crate) fn reset_channel(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    let name = name_of(second)?;
    let sequence = rest.only("RESET CHANNEL", "SEQNUM", |c| number(c, 1..=SEQUENCE_MAX))?;
    Ok(Statement::ResetChannel {
        name,
        number: sequence.unwrap_or(1),
    })
}

/// The id of a batch, as `DISPLAY CHSTATUS` shows it.
fn unit_of_work(clause: &Clause) -> Result<UnitOfWorkId, SyntaxError> {
    let item = value(clause)?;
    let digits = UnitOfWorkId::LENGTH.saturating_mul(2);
    Some(item.text.as_str())
        .filter(|text| text.len() == digits)
        .and_then(UnitOfWorkId::from_hex)
        .ok_or_else(|| {
            let message = format!("expected {digits} hexadecimal digits, as shown in LSTLUWID");
            SyntaxError::at(item.end, &item.text, message)
        })
}

/// Source: IBM MQ, "RESOLVE CHANNEL"; `LUWID` is ours, for the several batches that can be in doubt here.
pub(crate) fn resolve_channel(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    let name = name_of(second)?;
    let given = rest.among("RESOLVE CHANNEL", &["ACTION", "LUWID"])?;
    let action = given.read("ACTION", |it| {
        choice(it, &ResolveAction::ALL, ResolveAction::word)
    })?;
    let last_batch = given.read("LUWID", unit_of_work)?;
    let action =
        action.ok_or_else(|| SyntaxError::at(second.end, "", "RESOLVE CHANNEL needs an ACTION"))?;
    if action == ResolveAction::Backout && last_batch.is_some() {
        let message = "LUWID cannot be combined with ACTION(BACKOUT)";
        return Err(SyntaxError::at(second.end, "", message));
    }
    Ok(Statement::ResolveChannel {
        name,
        action,
        last_batch,
    })
}

/// Source: IBM MQ, "PING CHANNEL".
pub(crate) fn ping_channel(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    let name = name_of(second)?;
    let length = rest.only("PING CHANNEL", "DATALEN", |c| number(c, PING_LENGTHS))?;
    Ok(Statement::PingChannel {
        name,
        data_length: length.unwrap_or(PING_LENGTH),
    })
}

/// `STOP CONN`. `EXTCONN` is accepted because `DISPLAY CONN` shows it; it is always zero.
pub(crate) fn stop_connection(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    let item = value(second)?;
    let id = u64::from_str_radix(&item.text, 16).map_err(|_| {
        SyntaxError::at(
            item.end,
            &item.text,
            "expected one hexadecimal connection id, as DISPLAY CONN(*) shows it",
        )
    })?;
    if let Some(clause) = rest.among("STOP CONN", &["EXTCONN"])?.get("EXTCONN")
        && value(clause)?.text.bytes().any(|digit| digit != b'0')
    {
        return Err(wrong(
            clause,
            "EXTCONN is zero for every connection; leave it out",
        ));
    }
    Ok(Statement::StopConnection { id })
}
