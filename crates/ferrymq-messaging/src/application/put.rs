//! The rules of a put: authority, context, length, delay and put token.

use std::time::Duration;

use ferrymq_engine::{Ask as _, Context, Failure, Object, Put, PutDone, Request, request};
use ferrymq_objects::Authority;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::engine_thread::handle::unexpected;
use ferrymq_types::{AccountingToken, ApplicationType, Persistence, QueueName, ReasonCode, rfh2};

use super::unit_ids::with_client_id;
use super::{Caller, PutCall, failed, user_id};

const DELAY_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

impl PutCall {
    pub(super) fn check_delay(&self, caller: &Caller) -> Result<(), Failure> {
        let problem = match self.delay {
            Duration::ZERO => return Ok(()),
            delay if delay > DELAY_MAX => "is longer than 365 days",
            delay if self.expiry.is_some_and(|expiry| expiry <= delay) => {
                "must be shorter than the expiry"
            }
            _ if self.put.options.retain => "cannot be combined with retain",
            _ => return Ok(()),
        };
        let failure = failed(ReasonCode::DELIVERY_DELAY_ERROR, queue_of(&self.put.object));
        let delay = caller.option_names.delivery_delay;
        Err(failure.explained(&format!("{delay} {problem}")))
    }
}

const fn queue_of(object: &Object) -> Option<&QueueName> {
    match object {
        Object::Named(name) => Some(&name.queue),
        Object::Handle(_) | Object::Topic(_) => None,
    }
}

impl Caller {
    /// Puts a message outside a session.
    pub async fn put(&self, call: PutCall) -> Result<PutDone, CallError> {
        let token = call.put.token;
        if token.is_some() {
            // Users have separate shares of the stored tokens.
            self.identify();
        }
        let fail = |failure| self.error(with_client_id(failure, token));
        let request = self.put_request(call).map_err(fail)?;
        self.pass_gate(&request).await.map_err(fail)?;
        let reply = self.connection.ask(request).await.map_err(fail)?;
        Put::reply(reply).ok_or_else(|| fail(unexpected()))
    }

    /// Whether a put by name is persistent, by its own option or by `DEFPSIST`. False if its destination is unknown.
    pub(crate) async fn is_persistent(&self, call: PutCall) -> Result<bool, CallError> {
        let put = call.put;
        if let Some(persistence) = put.persistence {
            return Ok(persistence == Persistence::Persistent);
        }
        let request = request::DefaultPersistence(Box::new(put.object));
        let found = self.connection.ask(request).await;
        Ok(found.map_err(|why| self.error(why))? == Some(Persistence::Persistent))
    }

    pub(super) fn put_request(&self, call: PutCall) -> Result<Request, Failure> {
        call.check_delay(self)?;
        let (mut boxed, asker) = (call.put, &self.client.asker);
        let put = &mut *boxed;
        self.may_put(&put.object, put.context)?;
        let (descriptor, named) = (&mut put.descriptor, queue_of(&put.object));
        self.check_length(
            put.body
                .len()
                .saturating_add(descriptor.properties.length()),
        )
        .and_then(|()| rfh2::fold(descriptor, &mut put.body))
        .map_err(|reason| match reason {
            ReasonCode::RFH_ERROR => failed(reason, named).explained(&format!(
                "the MQRFH2 headers are malformed, or exceed the limits of {} headers and {} bytes",
                rfh2::RFH2_HEADERS_MAX,
                rfh2::RFH2_LENGTH_MAX
            )),
            _ => failed(reason, named),
        })?;
        asker.may_lead_further(self.queue_manager(), descriptor, &put.body)?;
        if !matches!(put.context, Context::SetIdentity | Context::SetAll) {
            descriptor.user_identifier.clone_from(&self.client.user);
            descriptor.accounting_token = AccountingToken::default();
            descriptor.application_identity_data.clear();
            if !call.is_user_id_checked && !asker.user.administrator {
                user_id::remove_foreign(&mut descriptor.properties, self.user())?;
            }
        }
        if put.context != Context::SetAll {
            descriptor
                .put_application_name
                .clone_from(&asker.application);
            descriptor.put_application_type = ApplicationType::UNIX;
            descriptor.application_origin_data.clear();
        }
        let putter = asker.putter(self.queue_manager());
        putter.record_in(&mut descriptor.properties);
        descriptor.failure = None;
        descriptor.expires_at = call.expiry.map(|after| self.now().saturating_add(after));
        put.options.deliver_at =
            (!call.delay.is_zero()).then(|| self.now().saturating_add(call.delay));
        put.syncpoint = put.syncpoint.map(|id| self.unit_ids.engine_id(id));
        put.token = put.token.map(|id| self.unit_ids.put_token(id, &put.body));
        Ok(Request::Put(boxed))
    }

    fn may_put(&self, object: &Object, context: Context) -> Result<(), Failure> {
        let (asker, handle) = (&self.client.asker, self.queue_manager());
        let by_context = match context {
            Context::Default | Context::None => None,
            Context::PassIdentity(_) => Some(Authority::PassIdentity),
            Context::PassAll(_) => Some(Authority::PassAll),
            Context::SetIdentity => Some(Authority::SetIdentity),
            Context::SetAll => Some(Authority::SetAll),
        };
        match (object, by_context) {
            (Object::Named(name), None) => asker.may_open(handle, name, &[Authority::Put]),
            (Object::Named(name), Some(further)) => {
                asker.may_open(handle, name, &[Authority::Put, further])
            }
            (Object::Topic(name), _) => self.may_publish(name, by_context.as_slice()),
            // Whether it was opened for that is known to the engine.
            (Object::Handle(_), _) => asker.may_set_context(handle, by_context.as_slice()),
        }
    }

    /// `MAXMSGL` of the channel that the caller uses: 2010 for a message that is longer.
    pub(super) fn check_length(&self, length: usize) -> Result<(), ReasonCode> {
        match self.client.message_length_max {
            Some(max) if length as u64 > u64::from(max) => Err(ReasonCode::DATA_LENGTH_ERROR),
            Some(_) | None => Ok(()),
        }
    }
}
