//! `ferrymq cert`: a small certificate authority, and checks of certificates.

mod inspect;

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use ferrymq_journal::{Writers, replace_file};
use ferrymq_tls::TlsError;
use ferrymq_tls::authority::{
    AUTHORITY_DAYS_DEFAULT, Authority, CertificatePaths, Issued, LEAF_DAYS_DEFAULT, Validity,
    parse_subject,
};
use ferrymq_types::{DistinguishedName, DnAttributeType};

use crate::cli::{CertCommand, LeafArgs};
use crate::failure::{Failure, cannot};
use crate::invocation::{Invocation, now};
use crate::layout::document;

/// The files of the authority in its directory: `ca.crt`, `ca.key`.
const AUTHORITY_NAME: &str = "ca";

impl From<TlsError> for Failure {
    fn from(error: TlsError) -> Self {
        let cause = std::error::Error::source(&error).map(|cause| format!(": {cause}"));
        Self::Usage(format!("{error}{}", cause.unwrap_or_default()))
    }
}

pub(crate) fn run(invocation: &mut Invocation, command: CertCommand) -> Result<(), Failure> {
    let validity = Validity::days(now(), LEAF_DAYS_DEFAULT);
    let (issued, paths, dn) = match command {
        CertCommand::Inspect { file } => return inspect::inspect(invocation, file),
        CertCommand::MatchPeer { peer } => return inspect::match_peer(invocation, peer),
        CertCommand::Revoke { file, dir } => return revoke(invocation, &file, &dir),
        CertCommand::Renew { file, dir } => return renew(invocation, &file, &dir, validity),
        CertCommand::Ca { dn, dir } => {
            let validity = Validity::days(now(), AUTHORITY_DAYS_DEFAULT);
            let issued = Authority::create(&parse_subject(&dn)?, validity)?;
            let paths = CertificatePaths::in_directory(&dir, AUTHORITY_NAME);
            (issued, paths, dn)
        }
        CertCommand::Server { leaf, san } => {
            let issued =
                authority(&leaf.dir)?.issue_server(&parse_subject(&leaf.dn)?, &san, validity)?;
            (issued, paths(&leaf, "server"), leaf.dn)
        }
        CertCommand::Client { leaf } => {
            let subject = parse_subject(&leaf.dn)?;
            let issued = authority(&leaf.dir)?.issue_client(&subject, validity)?;
            if let Some(unit) = misplaced_unit(&subject) {
                invocation.output.remark(&format!(
                    "warning: OU={unit} is not the first OU, so the patterns that `ferrymq init` writes do not match this certificate; put it before the other OUs"
                ));
            }
            (issued, paths(&leaf, "client"), leaf.dn)
        }
    };
    write(invocation, &issued, paths, dn)
}

fn authority(directory: &Path) -> Result<Authority, TlsError> {
    Authority::load(&CertificatePaths::in_directory(directory, AUTHORITY_NAME))
}

/// The `OU` that says what the holder is, if another one precedes it. A peer pattern compares `OU`s by position.
fn misplaced_unit(subject: &DistinguishedName) -> Option<&str> {
    let units = subject.of_kind(&DnAttributeType::OrganizationalUnit);
    let mut units = units.filter_map(|unit| unit.value.as_deref()).enumerate();
    let (position, unit) = units.find(|(_, it)| ["Applications", "Administrators"].contains(it))?;
    (position > 0).then_some(unit)
}

fn renew(
    invocation: &mut Invocation,
    certificate: &Path,
    dir: &Path,
    validity: Validity,
) -> Result<(), Failure> {
    let pem = authority(dir)?.renew(
        certificate,
        &dir.join(format!("{AUTHORITY_NAME}.crl")),
        validity,
    )?;
    let target = certificate
        .canonicalize()
        .map_err(cannot("read", certificate))?;
    let mode = target
        .metadata()
        .map_err(cannot("read", certificate))?
        .permissions()
        .mode();
    replace_file(&target, Writers::Many, Some(mode), |it| {
        it.write_all(pem.as_bytes())
    })
    .map_err(cannot("write", certificate))?;
    let not_after = validity.not_after.to_string();
    let text = format!("{} is valid until {not_after}", certificate.display());
    invocation
        .output
        .answer(&text, &document! { certificate, not_after })
}

fn revoke(invocation: &mut Invocation, certificate: &Path, dir: &Path) -> Result<(), Failure> {
    let list = dir.join(format!("{AUTHORITY_NAME}.crl"));
    let pem = authority(dir)?.revoke(certificate, &list, now())?;
    replace_file(&list, Writers::Many, None, |it| {
        it.write_all(pem.as_bytes())
    })
    .map_err(cannot("write", &list))?;
    let output = &mut invocation.output;
    output.remark("copy this list to every node, and name it in tls.crl; until then the certificate still works");
    if output.is_text() {
        output.line(&list.display().to_string())
    } else {
        output.document(&document! { list })
    }
}

/// `OUT.crt` and `OUT.key`.
fn paths(leaf: &LeafArgs, name: &str) -> CertificatePaths {
    match &leaf.out {
        None => CertificatePaths::in_directory(&leaf.dir, name),
        Some(out) => {
            let with = |extension: &str| {
                let mut path = out.clone().into_os_string();
                path.push(extension);
                PathBuf::from(path)
            };
            CertificatePaths {
                certificate: with(".crt"),
                key: with(".key"),
            }
        }
    }
}

fn write(
    invocation: &mut Invocation,
    issued: &Issued,
    paths: CertificatePaths,
    subject: String,
) -> Result<(), Failure> {
    if let Some(directory) = paths.certificate.parent() {
        std::fs::create_dir_all(directory).map_err(cannot("create", directory))?;
    }
    issued.write(&paths)?;
    let CertificatePaths { certificate, key } = paths;
    if invocation.output.is_text() {
        invocation.output.line(&certificate.display().to_string())?;
        invocation.output.line(&key.display().to_string())
    } else {
        invocation
            .output
            .document(&document! { certificate, key, subject })
    }
}
