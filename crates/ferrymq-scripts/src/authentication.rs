//! Warns when `CONNAUTH` asks for a password check that FerryMQ lacks, because every application is then refused.

use ferrymq_objects::{Action, KeptKind, KeptName, ObjectKind, OperatorMessage, QueueManager};

const AUTHINFO: KeptKind = KeptKind::AuthenticationInformation;

/// Whether a command sets `CONNAUTH` or an `AUTHINFO` object.
#[must_use]
pub fn sets_authentication(action: &Action) -> bool {
    authinfo(action).is_some()
        || matches!(action, Action::AlterQueueManager { attributes } if attributes.get("CONNAUTH").is_some())
}

fn authinfo(action: &Action) -> Option<&str> {
    let (Action::Define { kind, name, .. } | Action::Alter { kind, name, .. }) = action else {
        return None;
    };
    (*kind == ObjectKind::Kept(AUTHINFO)).then_some(name.as_str())
}

/// The warning for a command after which `CONNAUTH` in `objects` names an object with LDAP or PAM.
#[must_use]
pub fn authentication_warning(objects: &QueueManager, action: &Action) -> Option<OperatorMessage> {
    let cause =
        sets_authentication(action).then(|| objects.connection_authentication().err())??;
    let settings = objects.attributes.settings();
    let name = settings.get("CONNAUTH")?.as_str()?;
    // A dump sets CONNAUTH before it defines the object.
    let is_defined = KeptName::new(AUTHINFO, name).is_ok_and(|it| objects.kept.contains_key(&it));
    (is_defined && authinfo(action).is_none_or(|it| it == name)).then(|| OperatorMessage {
        id: "FMQ8029W",
        text: format!(
            "Applications cannot connect (2035), because {cause}. Name an AUTHINFO with AUTHTYPE(IDPWOS) and AUTHENMD(OS) in CONNAUTH, which checks the node's own users, or use certificates or tokens with CONNAUTH(' ')."
        ),
    })
}
