//! XA branches: units of work that are prepared, and wait for their transaction manager.

use core::fmt;
use core::str::FromStr;

use ferrymq_types::{Timestamp, UnitOfWorkOutcome};

use super::BackOutCause;

/// `MAXGTRIDSIZE` and `MAXBQUALSIZE` of the XA specification.
const PART_BYTES_MAX: usize = 64;

/// The id that a transaction manager gives a branch. Its text is `FORMAT:GLOBAL:BRANCH`, with the last two in hexadecimal.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Xid {
    format: i32,
    global: Box<[u8]>,
    branch: Box<[u8]>,
}

impl Xid {
    /// `None` for the null format -1, an empty global id, or a part of more than 64 bytes.
    #[must_use]
    pub fn new(format: i32, global: &[u8], branch: &[u8]) -> Option<Self> {
        let is_valid =
            format != -1 && !global.is_empty() && global.len().max(branch.len()) <= PART_BYTES_MAX;
        is_valid.then(|| Self {
            format,
            global: global.into(),
            branch: branch.into(),
        })
    }

    /// Sorts before every valid one.
    pub(crate) fn lowest() -> Self {
        Self {
            format: i32::MIN,
            global: Box::default(),
            branch: Box::default(),
        }
    }

    /// The format id.
    #[must_use]
    pub const fn format(&self) -> i32 {
        self.format
    }

    /// The global transaction id.
    #[must_use]
    pub fn global(&self) -> &[u8] {
        &self.global
    }

    /// The branch qualifier.
    #[must_use]
    pub fn branch(&self) -> &[u8] {
        &self.branch
    }
}

impl fmt::Display for Xid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (global, branch) = (hex::encode(&self.global), hex::encode(&self.branch));
        write!(f, "{}:{global}:{branch}", self.format)
    }
}

impl FromStr for Xid {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (format, rest) = text.split_once(':')?;
            let (global, branch) = rest.split_once(':')?;
            let (global, branch) = (hex::decode(global).ok()?, hex::decode(branch).ok()?);
            Self::new(format.parse().ok()?, &global, &branch)
        };
        parse().ok_or("an Xid is FORMAT:GLOBAL:BRANCH, a number and two ids of at most 64 bytes in hexadecimal; `ferrymq xa list` shows them")
    }
}

/// Identifies a branch. Each user has its own Xids.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct BranchId {
    /// Who prepared it.
    pub user: String,
    /// Its Xid.
    pub xid: Xid,
}

impl BranchId {
    /// The branch of `user` with this Xid.
    #[must_use]
    pub fn new(user: &str, xid: Xid) -> Self {
        Self {
            user: user.to_owned(),
            xid,
        }
    }

    /// Precedes all branches of `user`, to begin a listing.
    #[must_use]
    pub fn before_all_of(user: &str) -> Self {
        Self::new(user, Xid::lowest())
    }
}

/// How a branch is to end.
#[derive(Debug, Clone)]
pub enum BranchEnd {
    /// The second phase of a commit. No limit refuses it.
    Commit,
    /// An ordinary backout. If the branch is unknown, a prepare that arrives later fails.
    BackOut(Option<Box<BackOutCause>>),
    /// An operator's decision. The branch is kept, and reports it until it is forgotten.
    Force(UnitOfWorkOutcome),
    /// Removes a branch whose outcome was forced.
    Forget,
}

/// A branch in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BranchStatus {
    /// Its user and Xid.
    pub id: BranchId,
    /// The name of the application that prepared it.
    pub application: String,
    /// When it was prepared.
    pub prepared: Timestamp,
    /// Messages that it had put then.
    pub puts: u64,
    /// Messages that it had got then.
    pub gets: u64,
    /// `None` while it is in doubt.
    pub forced: Option<UnitOfWorkOutcome>,
}

/// Totals over the branches of a queue manager.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BranchCounts {
    /// Those in doubt.
    pub prepared: u64,
    /// Those with a forced outcome.
    pub forced: u64,
    /// When the oldest one in doubt was prepared.
    pub oldest: Option<Timestamp>,
}
