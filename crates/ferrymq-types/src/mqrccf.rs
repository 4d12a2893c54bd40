//! The reason codes of administrative commands: IBM MQ's `MQRCCF_*` constants.

use crate::ReasonCode;

macro_rules! codes {
    ($($name:ident = $value:literal;)+) => {$(
        #[doc = concat!("`MQRCCF_", stringify!($name), "`, ", $value, ".")]
        pub const $name: ReasonCode = ReasonCode::new($value);
    )+};
}

codes! {
    COMMAND_FAILED = 3008;
    CHL_STATUS_NOT_FOUND = 3065;
    CHLAUTH_MAX_EXCEEDED = 3334;
    CHLAUTH_ALREADY_EXISTS = 3337;
    CHLAUTH_NOT_FOUND = 3338;
    OBJECT_ALREADY_EXISTS = 4001;
    OBJECT_WRONG_TYPE = 4002;
    ATTR_VALUE_ERROR = 4005;
    UNKNOWN_Q_MGR = 4006;
    HOST_NOT_AVAILABLE = 4010;
    PING_ERROR = 4030;
    CHANNEL_IN_USE = 4031;
    CHANNEL_NOT_FOUND = 4032;
    WRONG_CHANNEL_TYPE = 4041;
    CHANNEL_ALREADY_EXISTS = 4042;
    CHANNEL_NOT_ACTIVE = 4064;
    SSL_PEER_NAME_ERROR = 4093;
}
