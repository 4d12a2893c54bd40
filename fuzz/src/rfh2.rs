//! Any message is folded or refused unchanged, and the properties of its MQRFH2 headers survive being written as a header again.
//!
//! The input is tried as a whole message in both byte orders, and as one folder in a valid header.
#![no_main]

use ferrymq_types::{MessageDescriptor, rfh2};
use libfuzzer_sys::fuzz_target;

const BIG_ENDIAN: u32 = 273;
const LITTLE_ENDIAN: u32 = 546;

fuzz_target!(|bytes: &[u8]| {
    check(bytes, BIG_ENDIAN);
    check(bytes, LITTLE_ENDIAN);
    for character_set in [1208, 1200] {
        check(&with_header(bytes, character_set), BIG_ENDIAN);
    }
});

fn with_header(folder: &[u8], character_set: u32) -> Vec<u8> {
    let length = folder.len().next_multiple_of(4) as u32;
    let mut data = b"RFH ".to_vec();
    data.extend(
        [2, 40 + length, BIG_ENDIAN, 1208]
            .map(u32::to_be_bytes)
            .concat(),
    );
    data.extend(b"MQSTR   ");
    data.extend([0, character_set, length].map(u32::to_be_bytes).concat());
    data.extend(folder);
    data.resize(40 + length as usize, b' ');
    data
}

fn check(message: &[u8], encoding: u32) {
    let mut descriptor = MessageDescriptor {
        encoding,
        format: MessageDescriptor::FORMAT_RFH2.to_owned(),
        ..MessageDescriptor::default()
    };
    let mut data = message.to_vec().into();
    if rfh2::fold(&mut descriptor, &mut data).is_err() {
        assert_eq!(data, message);
        return;
    }
    let mut written = MessageDescriptor {
        properties: descriptor.properties.clone(),
        ..MessageDescriptor::default()
    };
    let Some(mut header) = rfh2::header_of(&mut written) else {
        return;
    };
    assert_eq!(header.len(), rfh2::header_length(&descriptor.properties));
    rfh2::fold(&mut written, &mut header).expect("our own header is valid");
    assert_eq!(sorted(&written), sorted(&descriptor));
}

/// As text, because NaN differs from itself.
fn sorted(descriptor: &MessageDescriptor) -> Vec<String> {
    let mut all: Vec<_> = descriptor
        .properties
        .iter()
        .map(|p| format!("{p:?}"))
        .collect();
    all.sort();
    all
}
