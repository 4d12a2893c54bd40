//! Processes: the applications that triggers start.

use ferrymq_types::{ObjectId, ProcessName, Timestamp};

use crate::attribute::{
    APPLICATION_TYPE_UNIX, AttributeForm, application_type_number, application_type_value,
};
use crate::kind::ObjectKind;
use crate::table::codec::{codec, date, time};
use crate::table::forms::{DESCRIPTION, SHOWN, text};
use crate::table::{Row, Tabled, attributes};

/// An application that a trigger monitor starts. `PROCESS`.
///
/// The queue manager starts nothing by itself: it writes all this into the trigger message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    /// Never used again.
    pub id: ObjectId,
    /// The name.
    pub name: ProcessName,
    /// `DESCR`, at most 64 characters.
    pub description: String,
    /// `APPLTYPE`, an `MQAT_*`. Default `UNIX`.
    pub application_type: u32,
    /// `APPLICID`: what is to be started, at most 256 characters.
    pub application_id: String,
    /// `ENVRDATA`: for its environment, at most 128 characters.
    pub environment_data: String,
    /// `USERDATA`: for itself, at most 128 characters.
    pub user_data: String,
    /// `ALTDATE`, `ALTTIME`.
    pub altered: Timestamp,
}

struct ApplicationType;

codec!(ApplicationType: u32, |n| application_type_value(*n), |v| application_type_number(v));

// Source: IBM MQ, "DEFINE PROCESS": defaults and lengths.
attributes! {
    Process, &[ObjectKind::Process];
    ALTDATE: SHOWN => computed(|o| Some(date(o.altered)));
    ALTTIME: SHOWN => computed(|o| Some(time(o.altered)));
    APPLICID: text(256) => field(application_id);
    APPLTYPE: AttributeForm::ApplicationType => field(application_type as ApplicationType);
    DESCR: DESCRIPTION => field(description);
    ENVRDATA: text(128) => field(environment_data);
    USERDATA: text(128) => field(user_data);
}

/// Source: IBM MQ, "DEFINE PROCESS".
const NOT_SUPPORTED: &[&str] = &["CMDSCOPE", "QSGDISP"];

impl Tabled for Process {
    const NOT_SUPPORTED: &'static [&'static str] = NOT_SUPPORTED;

    fn rows(_: Option<ObjectKind>) -> impl Iterator<Item = &'static Row<Self>> {
        ROWS.iter()
    }

    fn object_kind(&self) -> Option<ObjectKind> {
        Some(ObjectKind::Process)
    }
}

impl Process {
    /// A process with IBM MQ's defaults, id and time zero.
    #[must_use]
    pub const fn with_defaults(name: ProcessName) -> Self {
        Self {
            id: ObjectId::ZERO,
            name,
            description: String::new(),
            application_type: APPLICATION_TYPE_UNIX,
            application_id: String::new(),
            environment_data: String::new(),
            user_data: String::new(),
            altered: Timestamp::ZERO,
        }
    }
}
