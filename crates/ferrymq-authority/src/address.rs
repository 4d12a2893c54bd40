//! Patterns for network addresses: `192.0.2.*`, `10.1-8.*.7`, `2001:db8:*`.

use core::cmp::Reverse;
use core::fmt;
use std::net::{IpAddr, Ipv6Addr};

/// A pattern for the address of a partner. `ADDRESS`, `ADDRLIST`.
///
/// An address by itself, or parts of one (four of IPv4, eight of IPv6) each of which is a number, a range `1-8`, or `*`. A `*` stands for one
/// part or more, so that `*` by itself is every address. An IPv4 address that came in over IPv6 is an IPv4 address.
///
/// Source: IBM MQ, "Generic IP addresses". Ours: host names are refused, since names are not looked up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressPattern {
    kind: Kind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Kind {
    Any,
    One(IpAddr),
    Parts { v6: bool, parts: Vec<Part> },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Range(u16, u16),
    Any,
}

/// Not a pattern for addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AddressPatternError;

impl fmt::Display for AddressPatternError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "an IPv4 or IPv6 address whose parts may be ranges (1-8) or *, such as 192.0.2.*; host names are not looked up",
        )
    }
}

impl core::error::Error for AddressPatternError {}

impl AddressPattern {
    /// Reads a pattern.
    ///
    /// # Errors
    /// [`AddressPatternError`] if it is none.
    pub fn parse(text: &str) -> Result<Self, AddressPatternError> {
        let text = text.trim_matches(' ');
        if text == "*" {
            return Ok(Self { kind: Kind::Any });
        }
        if let Ok(address) = text.parse::<IpAddr>() {
            return Ok(Self {
                kind: Kind::One(address.to_canonical()),
            });
        }
        let v6 = text.contains(':');
        let (separator, count, radix, max) = if v6 {
            (':', 8, 16, u16::MAX)
        } else {
            ('.', 4, 10, 255)
        };
        let number = |digits: &str| {
            let plain = !digits.is_empty() && digits.chars().all(|c| c.is_digit(radix));
            u16::from_str_radix(digits, radix)
                .ok()
                .filter(|n| plain && *n <= max)
                .ok_or(AddressPatternError)
        };
        let mut parts = Vec::new();
        for part in text.split(separator) {
            parts.push(match part.split_once('-') {
                None if part == "*" => Part::Any,
                None => {
                    let number = number(part)?;
                    Part::Range(number, number)
                }
                Some((first, last)) => {
                    let (first, last) = (number(first)?, number(last)?);
                    if first > last {
                        return Err(AddressPatternError);
                    }
                    Part::Range(first, last)
                }
            });
            if parts.len() > count {
                return Err(AddressPatternError);
            }
        }
        // Parts that nothing stands for would match no address.
        if parts.len() < count && !parts.contains(&Part::Any) {
            return Err(AddressPatternError);
        }
        Ok(Self {
            kind: Kind::Parts { v6, parts },
        })
    }

    /// Whether an address is meant.
    #[must_use]
    pub fn matches(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        match &self.kind {
            Kind::Any => true,
            Kind::One(one) => *one == address,
            Kind::Parts { v6, parts } => match address {
                IpAddr::V4(v4) if !v6 => covers(parts, &v4.octets().map(u16::from)),
                IpAddr::V6(v6_address) if *v6 => covers(parts, &Ipv6Addr::segments(&v6_address)),
                IpAddr::V4(_) | IpAddr::V6(_) => false,
            },
        }
    }

    /// The width of each part, from the left: the greater value is the narrower pattern. Empty for `*`.
    pub(crate) fn narrowness(&self) -> Vec<Reverse<u16>> {
        let widest = self.expansions().pop().unwrap_or_default();
        let width = |(first, last): (u16, u16)| Reverse(last.saturating_sub(first));
        widest.into_iter().map(width).collect()
    }

    /// Whether some address matches both patterns.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        if self.kind == Kind::Any || other.kind == Kind::Any {
            return true;
        }
        let intersect = |a: &Ranges, b: &Ranges| {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.0 <= b.1 && b.0 <= a.1)
        };
        let others = other.expansions();
        let expansions = self.expansions();
        expansions
            .iter()
            .any(|a| others.iter().any(|b| intersect(a, b)))
    }

    /// Every way to spread the `*`s over the parts of an address. In the last one, the first `*` takes all spare parts.
    fn expansions(&self) -> Vec<Ranges> {
        match &self.kind {
            Kind::Any => Vec::new(),
            Kind::One(IpAddr::V4(v4)) => vec![v4.octets().map(|n| (n.into(), n.into())).to_vec()],
            Kind::One(IpAddr::V6(v6)) => vec![v6.segments().map(|n| (n, n)).to_vec()],
            Kind::Parts { v6: false, parts } => expand(parts, 4, 255),
            Kind::Parts { v6: true, parts } => expand(parts, 8, u16::MAX),
        }
    }

    /// The rank in earlier releases: exact over pattern, then fewer `*`, then more parts.
    pub(crate) fn former_rank(&self) -> (u8, usize, usize) {
        match &self.kind {
            Kind::Any => (0, 0, 0),
            Kind::One(_) => (2, 0, 0),
            Kind::Parts { parts, .. } => {
                let any = parts.iter().filter(|p| **p == Part::Any).count();
                let exact = |p: &&Part| matches!(p, Part::Range(first, last) if first == last);
                let said = parts.len().saturating_sub(any);
                let exact = parts.iter().filter(exact).count();
                (
                    1,
                    usize::MAX.saturating_sub(any),
                    said.saturating_mul(16).saturating_add(exact),
                )
            }
        }
    }
}

/// The first and last number of each part of an address.
type Ranges = Vec<(u16, u16)>;

fn expand(parts: &[Part], count: usize, max: u16) -> Vec<Ranges> {
    let Some((part, rest)) = parts.split_first() else {
        return Vec::from_iter((count == 0).then(Vec::new));
    };
    let (range, taken_max) = match *part {
        Part::Range(first, last) => ((first, last), count.min(1)),
        Part::Any => ((0, max), count),
    };
    let mut all = Vec::new();
    for taken in 1..=taken_max {
        let tails = expand(rest, count.saturating_sub(taken), max).into_iter();
        all.extend(tails.map(|tail| [vec![range; taken], tail].concat()));
    }
    all
}

/// Whether parts cover all numbers, a `*` one or more of them. At most eight of each, so that trying is cheap.
fn covers(parts: &[Part], numbers: &[u16]) -> bool {
    match (parts.split_first(), numbers.split_first()) {
        (None, None) => true,
        (None, Some(_)) | (Some(_), None) => false,
        (Some((Part::Range(first, last), parts)), Some((number, numbers))) => {
            (first..=last).contains(&number) && covers(parts, numbers)
        }
        (Some((Part::Any, rest)), Some((_, others))) => {
            covers(rest, others) || covers(parts, others)
        }
    }
}
