//! Checks of a call's fields, with errors that name the field and the valid values.

mod options;

use ferrymq_engine::Failure;
use ferrymq_proto::status::CallError;
use ferrymq_proto::v1::{self, session_call::Call};
use ferrymq_runtime::error::call_error_with;
use ferrymq_types::{
    MessageId, MessageType, Properties, QueueManagerName, QueueName, ReasonCode, UnitOfWorkId,
};

use crate::application::failed;

/// The longest expiry, in tenths of a second.
const EXPIRY_MAX: u32 = 999_999_999;

type Checked = Result<(), Failure>;

/// The queue that errors name.
#[derive(Clone, Copy)]
struct Subject<'a>(&'a str);

impl Subject<'_> {
    fn error(self, reason: ReasonCode, text: String) -> Failure {
        failed(reason, QueueName::new(self.0).ok().as_ref()).explained(&text)
    }

    fn options(self, checked: Result<(), String>) -> Checked {
        checked.map_err(|text| self.error(ReasonCode::OPTIONS_ERROR, text))
    }

    fn length(self, reason: ReasonCode, field: &str, id: &[u8], length: usize) -> Checked {
        if id.is_empty() || id.len() == length {
            return Ok(());
        }
        Err(self.error(
            reason,
            format!("{field} has {} bytes; it must have {length}", id.len()),
        ))
    }

    fn unit(self, field: &str, id: &[u8]) -> Checked {
        self.length(
            ReasonCode::UOW_NOT_AVAILABLE,
            field,
            id,
            UnitOfWorkId::LENGTH,
        )
    }

    fn ids(self, message: &[u8], correlation: &[u8], group: &[u8]) -> Checked {
        for (field, id) in [
            ("message_id", message),
            ("correlation_id", correlation),
            ("group_id", group),
        ] {
            self.length(ReasonCode::MD_ERROR, field, id, MessageId::LENGTH)?;
        }
        Ok(())
    }

    fn text(self, field: &str, value: &str, max: usize) -> Checked {
        if value.len() <= max && !value.chars().any(char::is_control) {
            return Ok(());
        }
        let text = format!("{field} must have at most {max} bytes and no control characters");
        Err(self.error(ReasonCode::MD_ERROR, text))
    }

    fn properties(self, properties: &[v1::Property]) -> Checked {
        use v1::property::Value;
        if let Some(text) = Properties::explain_names(properties.iter().map(|p| p.name.as_str())) {
            return Err(self.error(ReasonCode::PROPERTY_NAME_ERROR, text));
        }
        for v1::Property { name, value } in properties {
            let (value, kind) = match *value {
                Some(Value::Int8(value)) if i8::try_from(value).is_err() => (value, "int8"),
                Some(Value::Int16(value)) if i16::try_from(value).is_err() => (value, "int16"),
                _ => continue,
            };
            let text = format!("the value {value} of the property {name:?} does not fit an {kind}");
            return Err(self.error(ReasonCode::PROPERTY_TYPE_ERROR, text));
        }
        Ok(())
    }

    fn descriptor(self, d: &v1::MessageDescriptor, context: v1::ContextOption) -> Checked {
        self.ids(&d.message_id, &d.correlation_id, &d.group_id)?;
        if let Some(expiry) = d.expiry.filter(|tenths| !(1..=EXPIRY_MAX).contains(tenths)) {
            let text = format!(
                "expiry is {expiry}; it must be from 1 to {EXPIRY_MAX} tenths of a second, or unset for no expiry"
            );
            return Err(self.error(ReasonCode::EXPIRY_ERROR, text));
        }
        if d.message_type != 0 && MessageType::new(d.message_type).is_none() {
            let text = format!(
                "message_type is {}; it must be 1 (request), 2 (reply), 4 (report), 8 (datagram), or from 65536 to 999999999",
                d.message_type
            );
            return Err(self.error(ReasonCode::MSG_TYPE_ERROR, text));
        }
        self.properties(&d.properties)?;
        self.text("format", &d.format, 8)?;
        self.text("reply_to_queue", &QueueName::mq_form(&d.reply_to_queue), 48)?;
        self.text("reply_to_queue_manager", &d.reply_to_queue_manager, 48)?;
        if matches!(
            context,
            v1::ContextOption::SetIdentity | v1::ContextOption::SetAll
        ) {
            self.text("user_identifier", &d.user_identifier, 12)?;
            self.text(
                "application_identity_data",
                &d.application_identity_data,
                32,
            )?;
            self.length(
                ReasonCode::MD_ERROR,
                "accounting_token",
                &d.accounting_token,
                32,
            )?;
        }
        if context == v1::ContextOption::SetAll {
            self.text("put_application_name", &d.put_application_name, 28)?;
            self.text("application_origin_data", &d.application_origin_data, 4)?;
        }
        Ok(())
    }
}

/// A metadata value that is `true` or `false`, if present: 2046 otherwise.
pub(super) fn flag(
    metadata: &tonic::metadata::MetadataMap,
    key: &str,
) -> Result<Option<bool>, CallError> {
    let value = metadata
        .get(key)
        .map(|value| value.to_str().unwrap_or_default().parse::<bool>());
    value.transpose().map_err(|_| {
        call_error_with(
            ReasonCode::OPTIONS_ERROR,
            format!("metadata {key} must be true or false"),
        )
    })
}

/// 2058 for a name that is not of a queue manager on this node.
pub(super) fn not_hosted(name: &str) -> CallError {
    let text = match QueueManagerName::new(name) {
        Ok(name) => format!("this node does not host queue manager {name}"),
        Err(_) => "the queue manager name is not valid".to_owned(),
    };
    call_error_with(ReasonCode::Q_MGR_NAME_ERROR, text)
}

/// 2058 if a call names another queue manager than the one that serves it.
pub(super) fn queue_manager(field: &str, serving: &QueueManagerName) -> Checked {
    let field = field.trim_end_matches(' ');
    if field.is_empty() || field == serving.as_str() {
        return Ok(());
    }
    let text = match QueueManagerName::new(field) {
        Ok(named) => {
            format!("the call names queue manager {named}, but the connection is to {serving}")
        }
        Err(_) => not_hosted(field).text,
    };
    Err(Subject("").error(ReasonCode::Q_MGR_NAME_ERROR, text))
}

/// The first queue manager that a call of the frame names; empty if none does.
pub(super) fn first_queue_manager(frame: &v1::SessionRequest) -> &str {
    let mut names = frame
        .calls
        .iter()
        .filter_map(|call| match call.call.as_ref()? {
            Call::Put(call) => Some(call.put.as_ref()?.queue_manager.as_str()),
            Call::Get(call) => Some(call.get.as_ref()?.queue_manager.as_str()),
            Call::Consume(call) => Some(call.get.as_ref()?.queue_manager.as_str()),
            _ => None,
        });
    names
        .find(|name| !name.trim().is_empty())
        .unwrap_or_default()
}

pub(super) fn required_unit(id: &[u8]) -> Result<UnitOfWorkId, Failure> {
    let subject = Subject("");
    subject.unit("unit_of_work_id", id)?;
    UnitOfWorkId::from_slice(id)
        .filter(|id| !id.is_none())
        .ok_or_else(|| {
            subject.error(
                ReasonCode::UOW_NOT_AVAILABLE,
                "unit_of_work_id is missing or all zeros".to_owned(),
            )
        })
}

pub(super) fn put(put: &v1::PutRequest, serving: &QueueManagerName) -> Checked {
    queue_manager(&put.queue_manager, serving)?;
    let subject = Subject(&put.queue);
    let Some(message) = &put.message else {
        return Err(subject.error(
            ReasonCode::MD_ERROR,
            "the field message is missing".to_owned(),
        ));
    };
    subject.options(options::known::<v1::ContextOption>("context", put.context))?;
    if let Some(descriptor) = &message.descriptor {
        subject.descriptor(descriptor, put.context())?;
    }
    subject.unit("unit_of_work_id", &put.unit_of_work_id)
}

pub(super) fn get(get: &v1::GetRequest, serving: &QueueManagerName) -> Checked {
    queue_manager(&get.queue_manager, serving)?;
    let subject = Subject(&get.queue);
    subject.options(options::properties(get.properties))?;
    subject.ids(&get.message_id, &get.correlation_id, &get.group_id)
}

pub(super) fn browse(browse: &v1::BrowseRequest) -> Checked {
    let subject = Subject(&browse.queue);
    subject.options(options::properties(browse.properties))?;
    subject.ids(&browse.message_id, &browse.correlation_id, &browse.group_id)
}

/// Checks a call of a session.
pub(super) fn call(call: &Call, serving: &QueueManagerName) -> Checked {
    Subject(options::queue_of(call)).options(options::call(call))?;
    let subject = Subject("");
    match call {
        Call::Put(call) => {
            subject.unit("syncpoint", &call.syncpoint)?;
            call.put
                .iter()
                .try_for_each(|request| put(request, serving))
        }
        Call::Get(call) => {
            subject.unit("syncpoint", &call.syncpoint)?;
            call.get
                .iter()
                .try_for_each(|request| get(request, serving))
        }
        Call::Consume(call) => call
            .get
            .iter()
            .try_for_each(|request| get(request, serving)),
        Call::Browse(call) => subject.ids(&call.message_id, &call.correlation_id, &call.group_id),
        Call::Begin(call) => subject.unit("unit_of_work_id", &call.unit_of_work_id),
        Call::Settle(call) => subject.unit("unit_of_work_id", &call.unit_of_work_id),
        _ => Ok(()),
    }
}
