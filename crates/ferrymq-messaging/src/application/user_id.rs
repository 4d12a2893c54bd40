//! Consumers trust an AMQP `user-id`, which is stored in a property that any application can set or forward.

use ferrymq_types::amqp::{Item, field};
use ferrymq_types::{AMQP_PROPERTY, Properties, PropertyValue, ReasonCode};

/// The descriptor of the properties section (AMQP 1.0, 3.2.4), and the constructor of a long list.
const SECTION_START: [u8; 4] = [0x00, 0x53, 0x73, 0xd0];

const NULL: &[u8] = &[0x40];

/// Removes the `user-id` unless it is `user`.
pub(super) fn remove_foreign(properties: &mut Properties, user: &str) -> Result<(), ReasonCode> {
    let Some(PropertyValue::Bytes(encoded)) = properties.get(AMQP_PROPERTY) else {
        return Ok(());
    };
    let (mut rest, mut kept) = (&encoded[..], Vec::with_capacity(encoded.len()));
    let mut next = rest;
    while let Some(section) = Item::read(&mut next) {
        let replacement = without_foreign(section, user);
        kept.extend_from_slice(replacement.as_deref().unwrap_or(section.raw()));
        rest = next;
    }
    kept.extend_from_slice(rest);
    if kept[..] != encoded[..] {
        let mut all: Vec<_> = properties.iter().cloned().collect();
        if let Some(property) = all.iter_mut().find(|it| it.name == AMQP_PROPERTY) {
            property.value = PropertyValue::Bytes(kept.into());
        }
        *properties = Properties::new(all)?;
    }
    Ok(())
}

/// The replacement for a section that names another user.
fn without_foreign(section: Item<'_>, user: &str) -> Option<Vec<u8>> {
    let (descriptor, list) = section.described()?;
    if descriptor.number() != Some(0x73) && descriptor.text() != Some("amqp:properties:list") {
        return None;
    }
    let stated = list.elements()?.nth(field::USER_ID)?;
    if stated.content().is_empty() || stated.content() == user.as_bytes() {
        return None;
    }
    if !list.is_list() {
        return Some(Vec::new());
    }
    let mut fields: Vec<_> = list.elements()?.take(field::COUNT).map(Item::raw).collect();
    fields[field::USER_ID] = NULL;
    let content = fields.concat();
    let [size, count] = [content.len() + 4, fields.len()]
        .map(|n| u32::try_from(n).unwrap_or(u32::MAX).to_be_bytes());
    Some([&SECTION_START[..], &size, &count, &content].concat())
}
