//! The attribute table of redelivery policies. A policy inherits the `Optional` attributes that it does not set.

use ferrymq_deadletter::Backoff;
use ferrymq_types::AttributeValue;

use super::{
    DELAY_MAX, DeadLetterMode, DeliveryOrder, ExpiryAction, FailuresAllowed, RedeliveryPolicy,
};
use crate::attribute::AttributeForm;
use crate::kind::ObjectKind;
use crate::table::codec::{Optional, Plain, YesNo, codec, date, time};
use crate::table::forms::{DESCRIPTION, NAME, NINES, SHOWN, number, number_or, one_of};
use crate::table::{Row, Tabled, attributes};

const DELAY: AttributeForm = number(0, DELAY_MAX);

attributes! {
    RedeliveryPolicy, &[ObjectKind::Redelivery];
    ALTDATE: SHOWN => computed(|o| Some(date(o.altered)));
    ALTTIME: SHOWN => computed(|o| Some(time(o.altered)));
    BACKOFF: one_of::<Backoff>() => field(backoff as Optional);
    BOEXEMPT: one_of::<YesNo>() => field(exempts_thresholds as Optional<YesNo>).since(14);
    DESCR: DESCRIPTION => field(description);
    DLQEXPIRY: NINES => field(dead_letter_expiry as Optional);
    DLQMODE: one_of::<DeadLetterMode>() => field(dead_letter_mode as Optional);
    DLQNAME: NAME => field(dead_letter_name as Optional);
    DLQPREFIX: AttributeForm::NamePart => field(dead_letter_prefix as Optional);
    DLQSUFFIX: AttributeForm::NamePart => field(dead_letter_suffix as Optional);
    EXPACT: one_of::<ExpiryAction>() => field(expiry_action as Optional);
    EXPNAME: NAME => field(expiry_name as Optional);
    EXPPREFIX: AttributeForm::NamePart => field(expiry_prefix as Optional);
    EXPSUFFIX: AttributeForm::NamePart => field(expiry_suffix as Optional);
    INITDELAY: DELAY => field(initial_delay as Optional);
    JITTER: number(0, 100) => field(jitter as Optional);
    MAXDELAY: DELAY => field(max_delay as Optional);
    MAXFAIL: number_or("INFINITE", 1, 999_999_999) => field(max_failures as Optional);
    MERGE: one_of::<YesNo>() => field(merge as YesNo);
    MULT: AttributeForm::Thousandths { min: 1_000, max: 100_000 } => field(multiplier as Optional<Thousandths>);
    NPDLQ: one_of::<YesNo>() => field(dead_letter_non_persistent as Optional<YesNo>);
    ORDER: one_of::<DeliveryOrder>() => field(order as Optional);
    REDELAY: DELAY => field(redelivery_delay as Optional);
}

struct Thousandths;

codec!(Thousandths: u64, |n| AttributeValue::thousandths(*n), |v| v.as_thousandths());
codec!(
    Plain: FailuresAllowed,
    |allowed| match allowed {
        FailuresAllowed::Infinite => AttributeValue::Word("INFINITE".to_owned()),
        FailuresAllowed::Number(n) => AttributeValue::number(*n),
    },
    |v| Some(v.as_u32().map_or(FailuresAllowed::Infinite, FailuresAllowed::Number))
);

impl Tabled for RedeliveryPolicy {
    fn rows(_: Option<ObjectKind>) -> impl Iterator<Item = &'static Row<Self>> {
        ROWS.iter()
    }

    fn object_kind(&self) -> Option<ObjectKind> {
        Some(ObjectKind::Redelivery)
    }
}
