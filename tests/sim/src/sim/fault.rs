//! Faults that the harness plants in its own driver, so that it can be seen that the invariants find them.
//!
//! Others are planted where they can be shown more simply: for A2, C3, L1, N1 and O1 in the checker of the chaos runs. What breaks A3 or
//! I1 here shows as C4, since clients ask for the outcome of what they were not told. What a run on one machine cannot show has tests that
//! are named after it: sessions that end (`inv_a5`), units of work that are refused (`inv_a6`), backout queues (`inv_b2` to `inv_b4`),
//! dead-letter queues that cannot be used (`inv_d3`, `inv_d6`), circles (`inv_d5`), a second instance of a channel (`inv_h5`), replicated
//! definitions (`inv_r2` to `inv_r7`), disks that fail (`inv_s2` to `inv_s6`) and limits (`inv_l3`).

/// One broken rule. The driver breaks it at the seam between a machine and what performs its effects; the product stays as it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// Every answer leaves before what it depends on is durable (rule U7).
    AnswerBeforeDurable,
    /// The number of a received batch is written one write set after its messages (invariant H3).
    SequenceApart,
    /// The end of a batch is sent before its record is durable (rule U4).
    PrepareNotAwaited,
    /// All conversations of a receiver share one connection: an old stream may commit (rule U5).
    OldStreamAccepted,
    /// Any confirmation settles everything that was sent (rule U6).
    SettleWithoutComparing,
    /// Segments are recycled although the row store was never flushed (rule U1).
    RecycledBeforeFlush,
    /// A checkpoint does not delete the rows that earlier ones wrote (rule U2).
    DeletionForgotten,
    /// How often a message was delivered is not journaled (rule U14).
    DeliveryCountForgotten,
    /// The outcome of a put with a token is not journaled (invariant I1, which shows as C4).
    TokenForgotten,
    /// A get outside a unit of work is not journaled (invariant C4).
    GetForgotten,
    /// A fetch brings the body of another message (rule U9).
    BodiesMixedUp,
    /// A unit of work is journaled without its gets (invariant A3, which shows as C4).
    GetsOfUnitForgotten,
    /// Gets of groups are not in logical order (invariant O6).
    GroupsInPhysicalOrder,
    /// Groups are got before they are complete (invariant O6).
    IncompleteGroups,
    /// Puts of groups are not in logical order (invariant O6).
    GroupsNotNumbered,
    /// A report is journaled one write set after what it reports (invariant T1).
    ReportsApart,
    /// A report is journaled though its cause is not (invariant T1, which shows as C4).
    ReportsWithoutCause,
    /// That a permanent dynamic queue was made is not journaled (invariant Q1).
    DynamicQueueForgotten,
    /// The engine does not hear that the client of a temporary queue is gone (invariant Q1).
    TemporaryQueueKept,
    /// The monitor drops some trigger messages (invariant T2).
    TriggersIgnored,
    /// Why a message failed is not journaled (invariant D1).
    FailureForgotten,
    /// The clock of the engine runs ahead whenever something waits: messages expire and come back too early (invariants D7, D8).
    DelaysCutShort,
    /// What leaves a queue because it failed is written where it goes one write set after that (invariants C1, C5).
    MovesApart,
    /// That a dead message is no more is not in the account (invariant C1).
    RemovalsNotAccounted,
    /// What jobs did is not journaled (invariant D9).
    JobsForgotten,
    /// Puts of a unit of work are made outside it (invariant A1).
    PutsOutsideUnit,
    /// The engine backs a unit of work out behind the back of its client, who thinks that it holds messages (invariant A4).
    HeldMessagesLetGo,
    /// What was to be backed out is committed (invariant C2).
    BackOutsCommit,
    /// Messages come to another queue than the one that was named (invariant C7).
    PutsGoAstray,
    /// The dump leaves messages out (invariant C8).
    DumpIncomplete,
    /// Messages do not expire (invariant D7).
    ExpiryIgnored,
    /// That a non-persistent message is no more is told to nobody (invariant N2).
    LossesNotTold,
    /// A batch is acknowledged once the active replica alone has synced it (invariant C1).
    AcknowledgedBeforeMajority,
    /// Replies wait for their position, but for no proof of leadership (invariant F1).
    RepliesNotFenced,
    /// Replicas apply batches of an earlier epoch, and batches that follow a gap (invariant S1).
    BatchesNotFenced,
}

impl Fault {
    /// Every one.
    pub const ALL: [Self; 35] = [
        Self::AnswerBeforeDurable,
        Self::SequenceApart,
        Self::PrepareNotAwaited,
        Self::OldStreamAccepted,
        Self::SettleWithoutComparing,
        Self::RecycledBeforeFlush,
        Self::DeletionForgotten,
        Self::DeliveryCountForgotten,
        Self::TokenForgotten,
        Self::GetForgotten,
        Self::BodiesMixedUp,
        Self::GetsOfUnitForgotten,
        Self::GroupsInPhysicalOrder,
        Self::IncompleteGroups,
        Self::GroupsNotNumbered,
        Self::ReportsApart,
        Self::ReportsWithoutCause,
        Self::DynamicQueueForgotten,
        Self::TemporaryQueueKept,
        Self::TriggersIgnored,
        Self::FailureForgotten,
        Self::DelaysCutShort,
        Self::MovesApart,
        Self::RemovalsNotAccounted,
        Self::JobsForgotten,
        Self::PutsOutsideUnit,
        Self::HeldMessagesLetGo,
        Self::BackOutsCommit,
        Self::PutsGoAstray,
        Self::DumpIncomplete,
        Self::ExpiryIgnored,
        Self::LossesNotTold,
        Self::AcknowledgedBeforeMajority,
        Self::RepliesNotFenced,
        Self::BatchesNotFenced,
    ];

    pub(crate) const fn needs_replicas(self) -> bool {
        matches!(
            self,
            Self::AcknowledgedBeforeMajority | Self::RepliesNotFenced | Self::BatchesNotFenced
        )
    }

    /// The invariants that it breaks, as [`super::Violation::id`] names them. Others may break too, and before them.
    #[must_use]
    pub const fn breaks(self) -> &'static [&'static str] {
        match self {
            Self::AnswerBeforeDurable => &["inv_h2_delete_after_confirm"],
            Self::SequenceApart => &["inv_h1_channel_sequence", "inv_h3_batch_atomic"],
            Self::PrepareNotAwaited | Self::OldStreamAccepted | Self::SettleWithoutComparing => {
                &["inv_h4_no_disagreement"]
            }
            Self::RecycledBeforeFlush | Self::DeletionForgotten | Self::BatchesNotFenced => {
                &["inv_s1_store_opens"]
            }
            Self::DeliveryCountForgotten => &["inv_b1_backout_count"],
            Self::TokenForgotten
            | Self::GetForgotten
            | Self::GetsOfUnitForgotten
            | Self::ReportsWithoutCause => &["inv_c4_no_return"],
            Self::BodiesMixedUp => &["inv_c6_bytes_intact"],
            Self::GroupsInPhysicalOrder | Self::IncompleteGroups | Self::GroupsNotNumbered => {
                &["inv_o6_groups"]
            }
            Self::ReportsApart => &["inv_t1_reports"],
            Self::DynamicQueueForgotten | Self::TemporaryQueueKept => &["inv_q1_dynamic_queues"],
            Self::TriggersIgnored => &["inv_t2_triggers"],
            Self::FailureForgotten => &["inv_d1_evidence"],
            Self::DelaysCutShort => &["inv_d7_expiry"],
            Self::MovesApart => &["inv_c1_no_loss", "inv_c5_one_place"],
            Self::RepliesNotFenced => &["inv_f1_fenced"],
            Self::RemovalsNotAccounted | Self::AcknowledgedBeforeMajority => &["inv_c1_no_loss"],
            Self::JobsForgotten => &["inv_d9_jobs"],
            Self::PutsOutsideUnit => &["inv_a1_invisible"],
            Self::HeldMessagesLetGo => &["inv_a4_held"],
            Self::BackOutsCommit => &["inv_c2_in_doubt_at_most_once"],
            Self::PutsGoAstray => &["inv_c7_routes"],
            Self::DumpIncomplete => &["inv_c8_depth"],
            Self::ExpiryIgnored => &["inv_d7_expiry"],
            Self::LossesNotTold => &["inv_n2_loss_accounted"],
        }
    }
}
