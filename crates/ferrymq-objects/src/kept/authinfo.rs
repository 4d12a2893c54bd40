//! The attribute table of `AUTHINFO` objects.

use super::{KeptObject, KindMessages, KindTable};
use crate::attribute::AttributeForm;
use crate::kind::{KeptKind, ObjectKind};
use crate::table::forms::{DESCRIPTION, YES_NO, number, text, words};
use crate::table::{NoEffect, attributes};

/// Source: IBM MQ, "DEFINE AUTHINFO".
pub(super) static KIND: KindTable = KindTable {
    type_keyword: Some("AUTHTYPE"),
    rows: ROWS,
    messages: KindMessages {
        created: (
            "AMQ8563I",
            "FerryMQ authentication information object created.",
        ),
        changed: ("AMQ8567I", "FerryMQ authentication information changed."),
        deleted: (
            "AMQ8564I",
            "FerryMQ authentication information object deleted.",
        ),
        displayed: "AMQ8566I: Display authentication information details.",
    },
    no_effect: None,
};

const TYPES: AttributeForm = words(&["CRLLDAP", "OCSP", "IDPWOS", "IDPWLDAP"]);
const CHECK: AttributeForm = words(&["NONE", "OPTIONAL", "REQDADM", "REQUIRED"]);
const GROUPS: AttributeForm = words(&["OS", "SEARCHGRP", "SEARCHUSR", "SRCHGRPSN"]);
const USERS: &[&str] = &["IDPWOS", "IDPWLDAP"];
const OS: &[&str] = &["IDPWOS"];
const LDAP: &[&str] = &["IDPWLDAP"];
const SERVERS: &[&str] = &["CRLLDAP", "IDPWLDAP"];
const OCSP: &[&str] = &["OCSP"];
const DIRECTORIES: NoEffect = NoEffect::new("LDAP is not supported");
const EXTERNAL_CHECKS: NoEffect = NoEffect::missed(
    "LDAP, PAM and OCSP are not supported; connections that depend on this object are refused",
);

attributes! {
    KeptObject, &[ObjectKind::Kept(KeptKind::AuthenticationInformation)];
    AUTHTYPE: TYPES => sparse("CRLLDAP");
    ADOPTCTX: YES_NO => sparse("YES").only_for(USERS);
    AUTHENMD: words(&["OS", "PAM"]) => ignored("OS", EXTERNAL_CHECKS).only_for(OS);
    AUTHORMD: GROUPS => ignored("OS", DIRECTORIES).only_for(LDAP);
    BASEDNG: text(1024) => ignored("", DIRECTORIES).only_for(LDAP);
    BASEDNU: text(1024) => ignored("", DIRECTORIES).only_for(LDAP);
    CHCKCLNT: CHECK => sparse("REQDADM").only_for(USERS);
    CHCKLOCL: CHECK => sparse("OPTIONAL").only_for(USERS);
    CLASSGRP: text(128) => ignored("", DIRECTORIES).only_for(LDAP);
    CLASSUSR: text(128) => ignored("", DIRECTORIES).only_for(LDAP);
    CONNAME: AttributeForm::ConnectionName => ignored("", EXTERNAL_CHECKS).only_for(SERVERS);
    DESCR: DESCRIPTION => descriptive("");
    FAILDLAY: number(0, 60) => sparse("1").only_for(USERS);
    FINDGRP: text(128) => ignored("", DIRECTORIES).only_for(LDAP);
    GRPFIELD: text(128) => ignored("", DIRECTORIES).only_for(LDAP);
    LDAPPWD: AttributeForm::Secret => ignored("", DIRECTORIES).only_for(SERVERS);
    LDAPUSER: text(1024) => ignored("", DIRECTORIES).only_for(SERVERS);
    NESTGRP: YES_NO => ignored("NO", DIRECTORIES).only_for(LDAP);
    OCSPURL: text(256) => ignored("", EXTERNAL_CHECKS).only_for(OCSP);
    SECCOMM: words(&["NO", "YES", "ANON"]) => ignored("NO", DIRECTORIES).only_for(LDAP);
    SHORTUSR: text(128) => ignored("", DIRECTORIES).only_for(LDAP);
    USRFIELD: text(128) => ignored("", DIRECTORIES).only_for(LDAP);
}
