//! What a user's roles and authority records allow, so that pages offer nothing that the services would refuse.

use ferrymq_authority::Permission;
use ferrymq_objects::Authority;

use super::params::queue_url;
use super::ui::{self, Html};
use super::visit::Visit;
use crate::error::Result;

/// The sections that are about queues. All others need a role.
const QUEUE_SECTIONS: [&str; 2] = ["dead-letters", "queues"];

impl Visit {
    pub(super) fn may_enter(&self, section: &str) -> bool {
        self.may(Permission::Display) || QUEUE_SECTIONS.contains(&section)
    }

    /// Runs before every page and action.
    pub(super) fn check_section(&self) -> Result<()> {
        match self.page.split('/').next().unwrap_or_default() {
            "sign-out" => Ok(()),
            section if section == "events" || self.may_enter(section) => {
                self.session.user.require_queues()
            }
            _ => self.session.user.require(Permission::Display),
        }
    }

    /// Whether the user may list, read and export the queue's messages.
    pub(super) fn may_browse(&self, qmgr: &str, queue: &str) -> bool {
        self.may(Permission::ReadMessages)
            || self.may_on_dead_letters(Permission::ReadDeadLetters, qmgr, queue)
            || self.session.user.has(qmgr, queue, Authority::Browse)
    }

    /// Whether the user may retry and move the queue's messages.
    pub(super) fn may_move(&self, qmgr: &str, queue: &str) -> bool {
        self.may_manage(qmgr, queue) || self.session.user.has(qmgr, queue, Authority::Get)
    }

    /// Whether the user may discard the queue's messages.
    pub(super) fn may_discard(&self, qmgr: &str, queue: &str) -> bool {
        self.may_manage(qmgr, queue) || self.session.user.has(qmgr, queue, Authority::Clear)
    }

    /// Whether the user may read the messages of some queue.
    pub(super) fn may_find(&self) -> bool {
        self.may(Permission::ReadDeadLetters) || self.session.user.has_any(Authority::Browse)
    }

    /// Refuses a form for a retry, move or edit that the user could not send.
    pub(super) fn require_move(&self) -> Result<()> {
        if self.may_move(self.qmgr(), self.params.text("queue")) {
            return Ok(());
        }
        self.session.user.require(Permission::ManageDeadLetters)
    }

    fn may_manage(&self, qmgr: &str, queue: &str) -> bool {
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
