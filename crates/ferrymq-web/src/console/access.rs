//! What a user's roles allow on the messages of one queue, so that pages offer nothing that the services would refuse.

use ferrymq_authority::Permission;

use super::params::queue_url;
use super::ui::{self, Html};
use super::visit::Visit;

impl Visit {
    /// Whether the user may list, read and export the queue's messages.
    pub(super) fn may_browse(&self, qmgr: &str, queue: &str) -> bool {
        self.may(Permission::ReadMessages)
            || self.may_on_dead_letters(Permission::ReadDeadLetters, qmgr, queue)
    }

    /// Whether the user may retry, move, edit and discard the queue's messages.
    pub(super) fn may_manage(&self, qmgr: &str, queue: &str) -> bool {
        self.is_administrator()
            || self.may_on_dead_letters(Permission::ManageDeadLetters, qmgr, queue)
    }

    /// A link to the queue's messages, or to its status if the user may not browse them.
    pub(super) fn queue_link(&self, qmgr: &str, queue: &str) -> Html {
        let page = if self.may_browse(qmgr, queue) {
            "queues/messages"
        } else {
            "queues/status"
        };
        ui::link(&queue_url(page, qmgr, queue), queue)
    }

    fn may_on_dead_letters(&self, permission: Permission, qmgr: &str, queue: &str) -> bool {
        self.may(permission) && self.app.node.is_dead_letter_queue(qmgr, queue)
    }
}
