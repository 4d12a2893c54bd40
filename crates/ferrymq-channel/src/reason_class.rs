//! Whose fault a failed put of a channel is: the message's, the queue's or the queue manager's.

use ferrymq_types::ReasonCode;

/// The class of a reason code that a channel can meet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReasonClass {
    /// This message is undeliverable. Others for the same queue are not affected.
    Message,
    /// The destination accepts no such message now. It is undeliverable, after `MRRTY` where that applies.
    Queue,
    /// No message is at fault and none is dead-lettered. The batch is sent again.
    QueueManager,
}

impl ReasonClass {
    /// `None` for a code that no put returns. Channels treat it as [`Self::Message`], so that it cannot hold them.
    ///
    /// Two codes also depend on the circumstances. 2024 is the message's if it is the first of its batch, and 2192 is the queue
    /// manager's if the dead-letter queue has no space either.
    #[must_use]
    pub fn of(reason: ReasonCode) -> Option<Self> {
        let found = CLASSES.iter().find(|(_, codes)| codes.contains(&reason));
        found.map(|(class, _)| *class)
    }
}

const CLASSES: [(ReasonClass, &[ReasonCode]); 3] = [
    (ReasonClass::Message, MESSAGE),
    (ReasonClass::Queue, QUEUE),
    (ReasonClass::QueueManager, QUEUE_MANAGER),
];

const MESSAGE: &[ReasonCode] = &[
    ReasonCode::FEEDBACK_XMIT_Q_MSG_ERROR,
    ReasonCode::DATA_LENGTH_ERROR,
    ReasonCode::EXPIRY_ERROR,
    ReasonCode::MD_ERROR,
    ReasonCode::MISSING_REPLY_TO_Q,
    ReasonCode::MSG_TYPE_ERROR,
    ReasonCode::MSG_TOO_BIG_FOR_Q,
    ReasonCode::MSG_TOO_BIG_FOR_Q_MGR,
    ReasonCode::OPTIONS_ERROR,
    ReasonCode::PERSISTENCE_ERROR,
    ReasonCode::PRIORITY_ERROR,
    ReasonCode::REPORT_OPTIONS_ERROR,
    ReasonCode::FORMAT_ERROR,
    ReasonCode::SOURCE_CCSID_ERROR,
    ReasonCode::SOURCE_INTEGER_ENC_ERROR,
    ReasonCode::TARGET_CCSID_ERROR,
    ReasonCode::TARGET_INTEGER_ENC_ERROR,
    ReasonCode::NOT_CONVERTED,
    ReasonCode::CONVERTED_MSG_TOO_BIG,
    ReasonCode::INCONSISTENT_PERSISTENCE,
    ReasonCode::UNEXPECTED_ERROR,
    ReasonCode::MSG_TOO_BIG_FOR_CHANNEL,
    ReasonCode::INCOMPLETE_GROUP,
    ReasonCode::INCONSISTENT_UOW,
    ReasonCode::MSG_FLAGS_ERROR,
    ReasonCode::MSG_SEQ_NUMBER_ERROR,
    ReasonCode::ORIGINAL_LENGTH_ERROR,
    ReasonCode::GROUP_ID_ERROR,
    ReasonCode::FUNCTION_NOT_SUPPORTED,
    ReasonCode::RFH_ERROR,
    ReasonCode::RFH_STRING_ERROR,
    ReasonCode::TOPIC_STRING_ERROR,
    ReasonCode::PROPERTY_NAME_ERROR,
    ReasonCode::SEGMENTATION_NOT_ALLOWED,
    ReasonCode::PROPERTY_TYPE_ERROR,
    ReasonCode::PROPERTIES_TOO_BIG,
    ReasonCode::ROUTE_LOOP,
    ReasonCode::NODES_TOO_OLD,
    ReasonCode::PUT_ID_REUSED,
    ReasonCode::DELIVERY_DELAY_ERROR,
];

const QUEUE: &[ReasonCode] = &[
    ReasonCode::ALIAS_BASE_Q_TYPE_ERROR,
    ReasonCode::NOT_AUTHORIZED,
    ReasonCode::OBJECT_CHANGED,
    ReasonCode::OBJECT_IN_USE,
    ReasonCode::OBJECT_TYPE_ERROR,
    ReasonCode::OPTION_NOT_VALID_FOR_TYPE,
    ReasonCode::PERSISTENT_NOT_ALLOWED,
    ReasonCode::PUT_INHIBITED,
    ReasonCode::Q_DELETED,
    ReasonCode::Q_FULL,
    ReasonCode::Q_SPACE_NOT_AVAILABLE,
    ReasonCode::Q_MGR_NAME_ERROR,
    ReasonCode::UNKNOWN_ALIAS_BASE_Q,
    ReasonCode::UNKNOWN_OBJECT_NAME,
    ReasonCode::UNKNOWN_REMOTE_Q_MGR,
    ReasonCode::XMIT_Q_TYPE_ERROR,
    ReasonCode::XMIT_Q_USAGE_ERROR,
    ReasonCode::OBJECT_DAMAGED,
    ReasonCode::REMOTE_Q_NAME_ERROR,
    ReasonCode::STORAGE_MEDIUM_FULL,
    ReasonCode::UNKNOWN_XMIT_Q,
    ReasonCode::UNKNOWN_DEF_XMIT_Q,
    ReasonCode::DEF_XMIT_Q_TYPE_ERROR,
    ReasonCode::DEF_XMIT_Q_USAGE_ERROR,
    ReasonCode::CLUSTER_PUT_INHIBITED,
    ReasonCode::PUT_NOT_RETAINED,
    ReasonCode::PUBLICATION_FAILURE,
    ReasonCode::INVALID_DESTINATION,
    ReasonCode::LIMIT_EXCEEDED,
    ReasonCode::QUEUE_FAULTED,
    ReasonCode::HOME_NOT_AVAILABLE,
];

const QUEUE_MANAGER: &[ReasonCode] = &[
    ReasonCode::BACKED_OUT,
    ReasonCode::CONNECTION_BROKEN,
    ReasonCode::SYNCPOINT_LIMIT_REACHED,
    ReasonCode::Q_MGR_NOT_AVAILABLE,
    ReasonCode::STORAGE_NOT_AVAILABLE,
    ReasonCode::SYNCPOINT_NOT_AVAILABLE,
    ReasonCode::RESOURCE_PROBLEM,
    ReasonCode::Q_MGR_QUIESCING,
    ReasonCode::Q_MGR_STOPPING,
    ReasonCode::UOW_NOT_AVAILABLE,
    ReasonCode::STANDBY_Q_MGR,
    ReasonCode::NO_QUORUM,
    ReasonCode::IN_DOUBT,
    ReasonCode::CORRUPT_STORE,
    ReasonCode::CHANNEL_SEQUENCE_ERROR,
    ReasonCode::CHANNEL_SUPERSEDED,
    ReasonCode::STOPPING,
];

#[cfg(test)]
mod tests {
    use super::*;

    /// The codes with which no put of a channel fails.
    const OF_OTHER_CALLS: &[&[u32]] = &[
        // Success and warnings.
        &[0, 2049, 2550],
        // Connecting.
        &[2025, 2219, 2278, 2537, 2538, 2546, 2556, 2600],
        // Handles: a channel puts by name.
        &[
            2011, 2017, 2019, 2036, 2037, 2038, 2039, 2040, 2055, 2093, 2094, 2095, 2096, 2097,
            2098, 2100,
        ],
        // Get and browse.
        &[
            2016, 2033, 2034, 2079, 2080, 2090, 2200, 2209, 2246, 2247, 2259, 2331, 9022,
        ],
        // Inquire and set.
        &[2006, 2020, 2067, 2068, 2075, 2076, 2077, 2078],
        // Subscriptions and selectors.
        &[
            2428, 2429, 2432, 2436, 2437, 2440, 2459, 2503, 2504, 2516, 2519, 2526,
        ],
        // Commands and the dead-letter service.
        &[2362, 4025, 9008, 9009, 9011, 9013, 9014],
        // XA.
        &[9024, 9025, 9026, 9027],
    ];

    #[test]
    fn every_reason_code_of_the_product_has_exactly_one_class() {
        for (_, number, _) in ReasonCode::all() {
            let code = ReasonCode::new(number);
            let classes = CLASSES.iter().filter(|(_, all)| all.contains(&code));
            let others = OF_OTHER_CALLS.iter().filter(|all| all.contains(&number));
            // Exactly the codes that the product uses have a page.
            assert_eq!(
                classes.count().saturating_add(others.count()),
                usize::from(code.page().is_some()),
                "give {code} one class, or list it in OF_OTHER_CALLS"
            );
        }
    }
}
