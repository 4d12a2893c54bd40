//! The buttons that start a retry, move, discard or undo.

use ferrymq_authority::Permission;
use ferrymq_operations::REMOVED_QUEUE;

use super::params::Params;
use super::ui::{Form, Html};
use super::visit::Visit;

const PREVIEW: &str = "dead-letters/preview";

/// A form that previews an action on the selected messages. With the parameter `cluster` it covers every member.
pub(super) fn form(visit: &Visit, selection: &Params) -> Form {
    visit
        .form(PREVIEW, selection.text("qmgr"))
        .hidden(selection.without(&["qmgr"]).pairs())
}

/// Which actions suit the selected messages.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Offer {
    /// Some are dead letters.
    pub(super) retry: bool,
    /// Some are delayed, scheduled or held.
    pub(super) deliver: bool,
    /// It is the original of an edited message.
    pub(super) is_replaced: bool,
}

/// The actions that the user may take. `suffix` completes each label.
pub(super) fn buttons(
    visit: &Visit,
    selection: &Params,
    are_dead_letters: bool,
    suffix: &str,
) -> Form {
    let offer = Offer {
        retry: are_dead_letters,
        ..Offer::default()
    };
    offered(visit, selection, offer, suffix)
}

/// As [`buttons`], for messages whose states are known.
pub(super) fn offered(visit: &Visit, selection: &Params, offer: Offer, suffix: &str) -> Form {
    let (qmgr, queue) = (selection.text("qmgr"), selection.text("queue"));
    let label = |verb: &str| format!("{verb}{suffix}");
    let send = |form: Form, verb: &str, action| {
        if offer.is_replaced {
            form.danger(&format!("{verb} anyway"), action)
        } else {
            form.primary(&label(verb), action)
        }
    };
    let mut form = form(visit, selection);
    let may_move = visit.may_move(qmgr, queue);
    if may_move && queue == REMOVED_QUEUE {
        form = send(form, "Restore", "restore");
    } else if may_move {
        if offer.retry {
            form = send(form, "Retry", "retry");
        } else if offer.deliver {
            form = form.primary(&format!("Deliver{suffix} now"), "retry");
        }
        form = form.button(&label("Move"), "move");
    }
    if visit.may_browse(qmgr, queue) {
        form = form.button(&label("Export"), "export");
    }
    if visit.may_discard(qmgr, queue) {
        form.danger(&label("Discard"), "discard")
    } else {
        form
    }
}

pub(super) fn undo_button(visit: &Visit, qmgr: &str, undo_id: &str, covers_cluster: bool) -> Html {
    let form = visit
        .form(PREVIEW, qmgr)
        .hidden([("operation", undo_id)])
        .hidden(covers_cluster.then_some(("cluster", "yes")))
        .button("Undo", "undo");
    Html::from(form).only_if(!undo_id.is_empty() && visit.may(Permission::ManageDeadLetters))
}
