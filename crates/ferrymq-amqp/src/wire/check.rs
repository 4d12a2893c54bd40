//! Checks the structure of an encoded value without recursion, before anything decodes it.
//!
//! The codec recurses without a limit, allocates a declared length before it reads, and follows counts while it disregards sizes.
//! It is safe on a value in which every size and count agrees with the bytes present.

use ferrymq_types::amqp::Elements;

/// Lists, maps and arrays inside each other.
pub(crate) const DEPTH_MAX: usize = 32;

/// Elements of a performative, at all depths.
const PERFORMATIVE_ELEMENTS_MAX: usize = 1024;

/// Elements of a message section beyond one for each of its bytes. Only an array of values without width can have any.
const WIDTHLESS_ELEMENTS_MAX: usize = 65_536;

/// What a value is checked for.
#[derive(Debug)]
pub(crate) enum Purpose<'a, 'b> {
    /// For the codec, which loses its place in arrays of composite values and after the constructor of an empty array.
    /// The former are refused, and the latter are collected here.
    Performative(&'b mut Vec<&'a [u8]>),
    /// For [`Item`](super::Item).
    Section,
}

/// Checks the first value of `input`, and returns what follows it.
pub(crate) fn check<'a>(
    input: &'a [u8],
    mut purpose: Purpose<'a, '_>,
) -> Result<&'a [u8], &'static str> {
    const INVALID: &str = "a value has an unknown type or is longer than what contains it";
    let mut allowance = match purpose {
        Purpose::Performative(_) => PERFORMATIVE_ELEMENTS_MAX,
        Purpose::Section => input.len().saturating_add(WIDTHLESS_ELEMENTS_MAX),
    };
    let mut outer = [None; DEPTH_MAX];
    let mut depth = 0_usize;
    let mut current = Elements::one(input);
    loop {
        if current.announced() == 0 {
            let Some(above) = depth.checked_sub(1) else {
                return Ok(current.rest());
            };
            if !current.rest().is_empty() {
                return Err("a size is larger than its elements");
            }
            depth = above;
            current = outer.get(depth).copied().flatten().ok_or(INVALID)?;
            continue;
        }
        let item = current.next().ok_or(INVALID)?;
        if !item.has_elements() {
            continue;
        }
        let inner = item.elements().ok_or(INVALID)?;
        let count = inner.announced() as usize;
        allowance = allowance.checked_sub(count).ok_or("too many elements")?;
        if item.is_map() && !count.is_multiple_of(2) {
            return Err("a map has a key without a value");
        }
        if let Purpose::Performative(empty_arrays) = &mut purpose {
            if item.is_array() && count == 0 {
                empty_arrays.push(item.raw());
            } else if inner.are_composite() {
                return Err("a performative has an array of composite values");
            }
        }
        *outer.get_mut(depth).ok_or("values are nested too deeply")? = Some(current);
        depth = depth.saturating_add(1);
        current = inner;
    }
}
