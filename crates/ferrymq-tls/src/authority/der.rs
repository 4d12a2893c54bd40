//! Puts a name into a certificate as its owner wrote it.
//!
//! rcgen keeps one value per attribute type, so it cannot write several `OU`, nor a set, nor copy an issuer's name byte by byte. The
//! names in its draft are therefore replaced, and the result is signed again.

use ferrymq_types::{DistinguishedName, DnAttribute, DnAttributeType};
use pkcs8::der::asn1::{
    BitStringRef, Ia5StringRef, ObjectIdentifier, PrintableStringRef, Utf8StringRef,
};
use pkcs8::der::{self, Any, Decode as _, Encode as _, Tag};
use rcgen::{KeyPair, SigningKey as _};

use crate::error::TlsError;

fn damaged<E>(_: E) -> TlsError {
    TlsError::Create(rcgen::Error::CouldNotParseCertificate)
}

/// An element of the signed part of a certificate, by its position.
pub(super) fn element(certificate: &[u8], position: usize) -> Result<Vec<u8>, TlsError> {
    let outer = Vec::<Any>::from_der(certificate).map_err(damaged)?;
    let parts: Vec<Any> = outer
        .first()
        .ok_or_else(|| damaged(()))?
        .decode_as()
        .map_err(damaged)?;
    parts
        .get(position)
        .ok_or_else(|| damaged(()))?
        .to_der()
        .map_err(damaged)
}

/// Replaces elements of the signed part of a certificate or revocation list, by their positions, and signs it again.
pub(super) fn replace_and_sign(
    draft: &[u8],
    replacements: &[(usize, &[u8])],
    key: &KeyPair,
) -> Result<Vec<u8>, TlsError> {
    let outer = Vec::<Any>::from_der(draft).map_err(damaged)?;
    let [body, algorithm, _] = <[Any; 3]>::try_from(outer).map_err(damaged)?;
    let mut parts: Vec<Any> = body.decode_as().map_err(damaged)?;
    for (position, replacement) in replacements {
        parts[*position] = Any::from_der(replacement).map_err(damaged)?;
    }
    let signature = key.sign(&parts.to_der().map_err(damaged)?);
    let signature = signature.map_err(TlsError::Create)?;
    let join = || {
        let signature = Any::encode_from(&BitStringRef::from_bytes(&signature)?)?;
        vec![Any::encode_from(&parts)?, algorithm, signature].to_der()
    };
    join().map_err(damaged)
}

pub(super) fn encode_name(name: &DistinguishedName) -> Result<Vec<u8>, TlsError> {
    let mut sets = Vec::new();
    for set in name.attributes.chunk_by(|a, b| a.rdn == b.rdn) {
        let mut members = Vec::new();
        for attribute in set {
            members.push(encode_attribute(attribute).ok_or_else(|| {
                TlsError::Request(format!(
                    "{attribute} cannot be written: C and DNQ take letters, digits, blanks and '()+,-./:=?, MAIL and DC take ASCII"
                ))
            })?);
        }
        // DER orders the members of a set by their bytes.
        members.sort();
        sets.push(Any::new(Tag::Set, members.concat()).map_err(damaged)?);
    }
    sets.to_der().map_err(damaged)
}

fn encode_attribute(attribute: &DnAttribute) -> Option<Vec<u8>> {
    let oid = ObjectIdentifier::new(attribute.kind.oid()?).ok()?;
    let text = attribute.value.as_deref()?;
    let value = match attribute.kind {
        DnAttributeType::SerialNumber => return None,
        DnAttributeType::Country | DnAttributeType::DnQualifier => {
            Any::encode_from(&PrintableStringRef::new(text).ok()?)
        }
        DnAttributeType::Mail | DnAttributeType::DomainComponent => {
            Any::encode_from(&Ia5StringRef::new(text).ok()?)
        }
        _ => Any::encode_from(&Utf8StringRef::new(text).ok()?),
    };
    vec![Any::encode_from(&oid).ok()?, value.ok()?]
        .to_der()
        .ok()
}

pub(super) fn pem(label: &str, der: &[u8]) -> Result<String, TlsError> {
    der::pem::encode_string(label, der::pem::LineEnding::LF, der).map_err(damaged)
}
