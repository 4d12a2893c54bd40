//! Words of DISPLAY that stand for a group of attributes, such as `DISPLAY QMGR EVENT`.

use ferrymq_objects::KeptKind;

use crate::display_table::{shown, shown_words};
use crate::statement::DisplayNoun;

/// `SYSTEM` is every attribute that is in none of these.
const QUEUE_MANAGER_GROUPS: [(&str, &str); 4] = [
    (
        "CHINIT",
        "CERTLABL CERTVPOL CHAD CHADEV CHADEXIT CHLAUTH CHLEV DEADQ DEFXMITQ IPADDRV MONACLS MONCHL REVDNS SCHINIT \
         SSLCRLNL SSLEV SSLFIPS SSLKEYR SSLRKEYC STATACLS STATCHL SUITEB",
    ),
    (
        "CLUSTER",
        "CHADEXIT CLWLDATA CLWLEXIT CLWLLEN CLWLMRUC CLWLUSEQ DEFCLXQ MONACLS PSCLUS QMID REPOS REPOSNL STATACLS",
    ),
    (
        "EVENT",
        "AUTHOREV CHADEV CHLEV CMDEV CONFIGEV INHIBTEV LOCALEV LOGGEREV PERFMEV REMOTEEV SSLEV STRSTPEV",
    ),
    (
        "PUBSUB",
        "PARENT PSCLUS PSMODE PSNPMSG PSNPRES PSRTYCNT PSSYNCPT TREELIFE",
    ),
];

/// The attributes that `word` stands for, if it names a group.
pub(crate) fn members(noun: DisplayNoun, word: &str) -> Option<Vec<&'static str>> {
    let members = match (noun, word) {
        (DisplayNoun::QueueManager, "SYSTEM") => {
            let is_grouped = |keyword: &str| {
                QUEUE_MANAGER_GROUPS
                    .iter()
                    .any(|(_, members)| members.split(' ').any(|member| member == keyword))
            };
            let all = shown_words(noun)
                .into_iter()
                .filter_map(|word| shown(noun, word).ok());
            return Some(
                all.map(|found| found.keyword)
                    .filter(|k| *k == "DEADQ" || !is_grouped(k))
                    .collect(),
            );
        }
        (DisplayNoun::QueueManager, _) => {
            QUEUE_MANAGER_GROUPS
                .iter()
                .find(|(group, _)| *group == word)?
                .1
        }
        (DisplayNoun::QueueStatus, "MONITOR") => {
            "LGETDATE LGETTIME LPUTDATE LPUTTIME MONQ MSGAGE QTIME"
        }
        (DisplayNoun::ChannelStatus { .. }, "MONITOR") => {
            "COMPRATE COMPTIME EXITTIME MONCHL NETTIME XBATCHSZ XQMSGSA XQTIME"
        }
        (DisplayNoun::QueueManagerStatus, "LOG") => {
            "ARCHLOG CURRLOG LOGINUSE LOGPATH LOGUTIL MEDIALOG RECLOG"
        }
        (
            DisplayNoun::Kept {
                kind: KeptKind::Subscription,
                ..
            },
            "SUMMARY",
        ) => "DEST DESTQMGR TOPICSTR",
        _ => return None,
    };
    Some(members.split(' ').collect())
}
