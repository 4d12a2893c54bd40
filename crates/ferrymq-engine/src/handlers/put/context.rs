//! Sets the context fields of a put or a publication.

use ferrymq_types::{MessageDescriptor, ReasonCode};

use crate::api::{ConnectionId, Context, Failure, HandleId, Object, Put, Step};
use crate::connections::{Connections, MessageContext};
use crate::topics::Topics;

/// Gives the descriptor of a put its context. A put by name is its own open: it may ask for any.
pub(crate) fn set_context(
    connections: &Connections,
    topics: &Topics,
    step: &Step<'_>,
    connection: ConnectionId,
    put: &mut Put,
) -> Result<(), Failure> {
    if let Object::Handle(handle) = put.object {
        check_handle_context(connections, topics, connection, handle, put.context)?;
    }
    let d = &mut put.descriptor;
    match put.context {
        Context::Default | Context::SetIdentity => d.put_time = step.now,
        Context::None => {
            let none = MessageContext::of(&MessageDescriptor::default());
            none.give_identity(d);
            none.give_origin(d);
            d.put_time = step.now;
        }
        Context::PassIdentity(from) => {
            connections
                .saved_context(connection, from)?
                .give_identity(d);
            d.put_time = step.now;
        }
        Context::PassAll(from) => {
            let saved = connections.saved_context(connection, from)?;
            saved.give_identity(d);
            saved.give_origin(d);
        }
        Context::SetAll => {}
    }
    Ok(())
}

/// What a put through a handle wants with a context, its open must have said: 2093 to 2096.
fn check_handle_context(
    connections: &Connections,
    topics: &Topics,
    connection: ConnectionId,
    handle: HandleId,
    context: Context,
) -> Result<(), Failure> {
    let topic = topics.publisher(connection, handle);
    let opened = match topic {
        Some((_, options)) => options.context,
        None => connections.handle(connection, handle)?.options.context,
    };
    let (allowed, reason) = match context {
        Context::Default | Context::None => return Ok(()),
        Context::PassIdentity(_) => (
            opened.pass_identity || opened.pass_all || opened.set_identity || opened.set_all,
            ReasonCode::NOT_OPEN_FOR_PASS_IDENT,
        ),
        Context::PassAll(_) => (
            opened.pass_all || opened.set_all,
            ReasonCode::NOT_OPEN_FOR_PASS_ALL,
        ),
        Context::SetIdentity => (
            opened.set_identity || opened.set_all,
            ReasonCode::NOT_OPEN_FOR_SET_IDENT,
        ),
        Context::SetAll => (opened.set_all, ReasonCode::NOT_OPEN_FOR_SET_ALL),
    };
    match topic {
        _ if allowed => Ok(()),
        Some((topic, _)) => Err(Failure::of(reason, topic)),
        None => Err(Failure::of(
            reason,
            &connections.handle(connection, handle)?.name.queue,
        )),
    }
}
