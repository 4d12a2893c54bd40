//! How a problem of the cluster is shown.

use ferrymq_proto::admin_v1::Problem;
use ferrymq_proto::problems::Severity;

use super::Tone;

pub(crate) fn tone(problem: &Problem) -> Tone {
    match problem.level() {
        Severity::Critical => Tone::Bad,
        Severity::Warning => Tone::Warn,
        Severity::Risk => Tone::Neutral,
    }
}

/// Its cause and its remedy in words.
pub(crate) fn explanation(problem: &Problem) -> String {
    let parts = [problem.cause.as_str(), &problem.remedy].into_iter();
    Vec::from_iter(parts.filter(|it| !it.is_empty())).join(". ")
}
