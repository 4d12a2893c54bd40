//! Operations that span components.
//!
//! A handler has no state. It borrows the components that it declares for the length of one call, and uses them through their methods.
//! A component that only a few of its methods need is an argument of those. A handler may call the handlers below it, never one above.

pub(crate) mod availability;
pub(crate) mod backout;
pub(crate) mod browse;
pub(crate) mod commit;
pub(crate) mod definitions;
pub(crate) mod delivery;
pub(crate) mod events;
pub(crate) mod forward;
pub(crate) mod get;
pub(crate) mod intake;
pub(crate) mod members;
pub(crate) mod messages;
pub(crate) mod moves;
pub(crate) mod open;
pub(crate) mod parking;
pub(crate) mod provisioning;
pub(crate) mod publish;
pub(crate) mod put;
pub(crate) mod queries;
pub(crate) mod queue_admin;
pub(crate) mod readers;
pub(crate) mod receiver;
pub(crate) mod redistribute;
pub(crate) mod redrive;
pub(crate) mod relocation;
pub(crate) mod routing;
pub(crate) mod sender;
pub(crate) mod status;
pub(crate) mod subscriptions;
pub(crate) mod traffic;
pub(crate) mod transmit;
pub(crate) mod triggers;

/// The type of each component, under the name of its field.
pub(crate) mod components {
    pub(crate) use crate::adoption::Adoption as adoption;
    pub(crate) use crate::bodies::Bodies as bodies;
    pub(crate) use crate::catalog::Catalog as catalog;
    pub(crate) use crate::channels::Channels as channels;
    pub(crate) use crate::connections::Connections as connections;
    pub(crate) use crate::dead_letters::DeadLetters as dead_letters;
    pub(crate) use crate::events::Events as events;
    pub(crate) use crate::forwarding::Forwarding as forwarding;
    pub(crate) use crate::jobs::Jobs as jobs;
    pub(crate) use crate::journal::Journal as journal;
    pub(crate) use crate::queries::Queries as queries;
    pub(crate) use crate::queues::Queues as queues;
    pub(crate) use crate::redistribution::Redistribution as redistribution;
    pub(crate) use crate::requests::Requests as requests;
    pub(crate) use crate::routes::Routes as routes;
    pub(crate) use crate::topics::Topics as topics;
    pub(crate) use crate::transactions::Transactions as transactions;
}

/// Declares a handler: a struct of references to components, and a macro that borrows them.
///
/// `put_handler!(self)` builds a `PutHandler` from the fields of the engine or of another handler.
/// It compiles only if `self` has each of those components, with write access where the handler needs it.
macro_rules! handler {
    (
        $handler:ident, $borrow:ident! in $module:ident;
        reads { $($read:ident),* }
        writes { $($write:ident),* }
    ) => {
        pub(crate) struct $handler<'a> {
            $(pub(crate) $read: &'a $crate::handlers::components::$read,)*
            $(pub(crate) $write: &'a mut $crate::handlers::components::$write,)*
        }

        macro_rules! $borrow {
            ($owner:expr) => {
                $crate::handlers::$module::$handler {
                    $($read: &$owner.$read,)*
                    $($write: &mut $owner.$write,)*
                }
            };
        }
        pub(crate) use $borrow;
    };
}
use handler;
