//! Options of session calls that are missing, unknown or contradictory: the texts of reason 2046.

use ferrymq_proto::v1::{self, session_call::Call};

type Checked = Result<(), String>;

fn refuse_if(is_wrong: bool, text: &str) -> Checked {
    if is_wrong {
        return Err(text.to_owned());
    }
    Ok(())
}

/// An enum field must have a value that this release knows.
pub(super) fn known<E: TryFrom<i32>>(field: &str, value: i32) -> Checked {
    E::try_from(value)
        .map(drop)
        .map_err(|_| format!("{field} has the unknown value {value}"))
}

pub(super) fn properties(value: i32) -> Checked {
    known::<v1::PropertyOption>("properties", value)
}

/// The queue that a call names; empty if none.
pub(super) fn queue_of(call: &Call) -> &str {
    match call {
        Call::Open(open) => &open.queue,
        Call::Get(v1::GetCall { get: Some(get), .. })
        | Call::Consume(v1::ConsumeCall { get: Some(get), .. }) => &get.queue,
        _ => "",
    }
}

pub(super) fn call(call: &Call) -> Checked {
    match call {
        Call::Put(call) => put(call),
        Call::Get(call) => get(call),
        Call::Consume(call) => consume(call),
        Call::Settle(call) => settle(call),
        Call::Open(call) => open(call),
        Call::Back(call) => reject_or_release(call.reject, call.release),
        Call::Close(call) => known::<v1::CloseOption>("option", call.option),
        Call::Subscribe(call) => refuse_if(
            !call.create && !call.resume,
            "a subscribe call needs create, resume or both",
        ),
        Call::Browse(call) => {
            properties(call.properties)?;
            refuse_if(
                call.step() == v1::BrowseStep::Unspecified,
                "step must be BROWSE_STEP_FIRST, BROWSE_STEP_NEXT or BROWSE_STEP_UNDER_CURSOR",
            )
        }
        _ => Ok(()),
    }
}

fn put(call: &v1::PutCall) -> Checked {
    let message = call.put.as_ref().and_then(|put| put.message.as_ref());
    refuse_if(
        call.data_length > 0 && message.is_some_and(|message| !message.data.is_empty()),
        "with data_length the data follows in chunks, so the message's data must be empty",
    )
}

fn get(call: &v1::GetCall) -> Checked {
    refuse_if(call.get.is_none(), "the field get is missing")?;
    refuse_if(
        call.under_cursor && call.handle == 0,
        "under_cursor needs a handle",
    )?;
    refuse_if(
        call.syncpoint_if_persistent && call.syncpoint.is_empty(),
        "syncpoint_if_persistent needs syncpoint",
    )
}

fn consume(call: &v1::ConsumeCall) -> Checked {
    refuse_if(call.get.is_none(), "the field get is missing")?;
    refuse_if(
        call.mode() == v1::ConsumeMode::Unspecified,
        "mode must be CONSUME_MODE_SETTLE or CONSUME_MODE_NO_SYNCPOINT",
    )?;
    refuse_if(call.credit == 0, "credit must be at least 1")?;
    known::<v1::InputUse>("input", call.input)?;
    refuse_if(
        call.handle != 0 && call.input != 0,
        "input cannot be combined with handle; set it when opening the queue",
    )
}

fn settle(call: &v1::SettleCall) -> Checked {
    refuse_if(
        call.settlement() == v1::Settlement::Unspecified,
        "settlement must be SETTLEMENT_COMMIT, SETTLEMENT_BACK_OUT or SETTLEMENT_JOIN",
    )?;
    reject_or_release(call.reject, call.release)?;
    let has_cause = !call.cause.is_empty() || call.reject || call.release;
    refuse_if(
        has_cause && call.settlement() != v1::Settlement::BackOut,
        "cause, reject and release need SETTLEMENT_BACK_OUT",
    )
}

fn reject_or_release(reject: bool, release: bool) -> Checked {
    refuse_if(reject && release, "reject and release cannot be combined")
}

fn open(call: &v1::OpenCall) -> Checked {
    known::<v1::InputUse>("input", call.input)?;
    known::<v1::Binding>("binding", call.binding)?;
    let uses = [
        call.input != 0,
        call.browse,
        call.output,
        call.inquire,
        call.set,
    ];
    refuse_if(
        !call.queue.is_empty() && !uses.contains(&true),
        "an open needs at least one of input, browse, output, inquire and set",
    )?;
    refuse_if(
        call.co_operative && !call.browse,
        "co_operative needs browse",
    )
}
