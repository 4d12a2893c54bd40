//! PEM, DER and PKCS#12. A format is recognised by its content, never by the file name.
//!
//! The libraries' error texts are dropped, because they can quote a line of a key.

use p12_keystore::Pkcs12Archive;
use p12_keystore::error::Error as Pkcs12Error;
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls_pki_types::pem::{PemObject, SectionKind};
use rustls_pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use x509_parser::asn1_rs::{Any, FromBer};
use x509_parser::prelude::{CertificateRevocationList, FromDer};

use crate::certificate::parse;
use crate::password::KeyPassword;

const NEEDS_PASSWORD: &str = "the file is encrypted; name a file with its password in tls.key_password_file or --key-password-file";
const WRONG_PASSWORD: &str =
    "the password does not decrypt the file; check tls.key_password_file or --key-password-file";
const OLD_ENCRYPTION: &str = "the private key uses legacy encryption (PKCS#1 or PBES1) or is damaged; convert it with: openssl pkcs8 -topk8 -v2 aes-256-cbc -in FILE -out NEW";
const PKCS7: &str = "PKCS#7 bundles are not supported; convert it with: openssl pkcs7 -print_certs -in FILE -out NEW (add -inform DER for a binary file)";
const JKS: &str = "Java key stores (JKS) are not supported; convert it with: keytool -importkeystore -srckeystore FILE -destkeystore NEW -deststoretype PKCS12";
const KDB: &str = "CMS key databases (.kdb) are not supported; export the certificate as PKCS#12 with runmqakm -cert -export";

/// The objects in one file.
#[derive(Default)]
pub(crate) struct Contents {
    pub(crate) certificates: Vec<CertificateDer<'static>>,
    pub(crate) lists: Vec<CertificateRevocationListDer<'static>>,
    /// DER, possibly encrypted: see [`private_key`].
    pub(crate) keys: Vec<Vec<u8>>,
}

/// Decodes a file; one in an unknown format has no contents.
pub(crate) fn decode(
    bytes: &[u8],
    password: Option<&KeyPassword>,
) -> Result<Contents, &'static str> {
    match (bytes, Any::from_ber(bytes)) {
        ([0xfe, 0xed, 0xfe, 0xed, ..], _) => Err(JKS),
        ([0x37, 0x48, 0x03..=0x06, ..], _) => Err(KDB),
        ([0x30, ..], Ok(([], sequence))) => match sequence.data {
            // A PFX begins with version 3, a ContentInfo with an object identifier.
            [0x02, 0x01, 0x03, ..] => pkcs12(bytes, password),
            [0x06, ..] => Err(PKCS7),
            _ => Ok(der(bytes)),
        },
        _ => pem(bytes),
    }
}

fn der(bytes: &[u8]) -> Contents {
    let mut contents = Contents::default();
    if parse(bytes).is_some() {
        contents.certificates.push(bytes.to_vec().into());
    } else if CertificateRevocationList::from_der(bytes).is_ok() {
        contents.lists.push(bytes.to_vec().into());
    } else {
        contents.keys.push(bytes.to_vec());
    }
    contents
}

fn pem(bytes: &[u8]) -> Result<Contents, &'static str> {
    // PEM is ASCII, so dropping all other bytes reads UTF-16 and skips byte-order marks, also between concatenated files.
    let ascii = bytes.iter().filter(|byte| matches!(byte, 1..=0x7f));
    let text: String = ascii.map(|byte| char::from(*byte)).collect();
    if text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(OLD_ENCRYPTION);
    }
    if text.contains("-----BEGIN PKCS7") {
        return Err(PKCS7);
    }
    let lines: Vec<&str> = text.split(['\r', '\n']).map(str::trim).collect();
    // The parser would silently skip encrypted keys, and a section appended to a file without a final newline.
    let text = lines
        .join("\n")
        .replace("ENCRYPTED PRIVATE KEY", "PRIVATE KEY")
        .replace("----------BEGIN", "-----\n-----BEGIN");
    let mut contents = Contents::default();
    for section in <(SectionKind, Vec<u8>)>::pem_slice_iter(text.as_bytes()) {
        match section.map_err(|_| "a PEM section is damaged")? {
            (SectionKind::Certificate, der) => contents.certificates.push(der.into()),
            (SectionKind::Crl, der) => contents.lists.push(der.into()),
            (
                SectionKind::PrivateKey | SectionKind::RsaPrivateKey | SectionKind::EcPrivateKey,
                der,
            ) => contents.keys.push(der),
            _ => {}
        }
    }
    Ok(contents)
}

fn pkcs12(bytes: &[u8], password: Option<&KeyPassword>) -> Result<Contents, &'static str> {
    let archive = Pkcs12Archive::from_pkcs12(bytes, password.map_or("", KeyPassword::expose));
    let mut archive = archive.map_err(|error| match error {
        Pkcs12Error::MacError(_) if password.is_none() => NEEDS_PASSWORD,
        Pkcs12Error::MacError(_) => WRONG_PASSWORD,
        _ => "the PKCS#12 file is damaged or uses an unsupported encoding or algorithm; convert it with: openssl pkcs12 -in FILE -out NEW",
    })?;
    // Bags are unordered; the certificate that belongs to the key goes first.
    archive.certs.sort_by_key(|bag| bag.local_key_id.is_none());
    Ok(Contents {
        certificates: archive
            .certs
            .iter()
            .map(|bag| bag.cert.as_der().to_vec().into())
            .collect(),
        lists: Vec::new(),
        keys: archive
            .keys
            .iter()
            .map(|bag| bag.key.as_der().to_vec())
            .collect(),
    })
}

/// Reads a PKCS#8, SEC 1 or PKCS#1 key, decrypting PKCS#8 if necessary.
pub(crate) fn private_key(
    der: &[u8],
    password: Option<&KeyPassword>,
) -> Result<PrivateKeyDer<'static>, &'static str> {
    let Ok(encrypted) = EncryptedPrivateKeyInfoRef::try_from(der) else {
        return PrivateKeyDer::try_from(der.to_vec()).map_err(|_| OLD_ENCRYPTION);
    };
    encrypted
        .encryption_algorithm
        .pbes2()
        .ok_or(OLD_ENCRYPTION)?;
    let password = password.ok_or(NEEDS_PASSWORD)?;
    let key = encrypted
        .decrypt(password.expose())
        .map_err(|_| WRONG_PASSWORD)?;
    Ok(PrivateKeyDer::Pkcs8(key.as_bytes().to_vec().into()))
}
