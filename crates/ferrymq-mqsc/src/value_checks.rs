//! Checks of addresses, CipherSpecs and distinguished names. The queue manager makes them before it proposes a definition, and so do dry runs.

use ferrymq_authority::{PeerPattern, check_rule_change, check_rule_texts};
use ferrymq_objects::{AttributeValue, ChannelRule, CommandError, QueueManager};
use ferrymq_types::{CipherSpec, CipherSpecError, mqrccf};

use crate::error::SyntaxError;
use crate::report::Answer;
use crate::statement::Statement;

impl Statement {
    /// Checks the values that the definitions store as plain text.
    ///
    /// # Errors
    /// The answer with which the queue manager refuses the command.
    pub fn check_values(&self) -> Result<(), Box<Answer>> {
        if let Self::SetChannelRule {
            profile,
            rule_type,
            attributes,
            ..
        } = self
        {
            let rule = ChannelRule::from_command(profile, *rule_type, attributes)
                .map_err(|error| Answer::refused(&CommandError::from(error)))?;
            if let Some((keyword, why)) = check_rule_texts(&rule) {
                return Err(Answer::invalid_value(keyword, &why).into());
            }
        }
        if let Self::Define { attributes, .. } | Self::Alter { attributes, .. } = self
            && let Some(AttributeValue::Text(pattern)) = attributes.get("SSLPEER")
            && let Err(error) = PeerPattern::parse_attribute(pattern)
        {
            let text = format!("SSLPEER is not valid: {error}.");
            return Err(Answer::with_reason("AMQ8692E", text, error.reason()).into());
        }
        if let Self::Define { attributes, .. } | Self::Alter { attributes, .. } = self
            && let Some(AttributeValue::Text(name)) = attributes.get("SSLCIPH")
            && !name.is_empty()
            && let Err(error @ CipherSpecError::Unknown(_)) = CipherSpec::parse(name)
        {
            let nearest = SyntaxError::at(0, name, "")
                .suggest(CipherSpec::names())
                .suggestion;
            let hint = nearest
                .map(|name| format!(" (did you mean {name}?)"))
                .unwrap_or_default();
            return Err(Answer::invalid_value("SSLCIPH", &format!("{error}{hint}")).into());
        }
        Ok(())
    }

    /// As [`Statement::check_values`], and checks that a CHLAUTH record has one meaning beside those of the queue manager.
    ///
    /// # Errors
    /// The answer with which the queue manager refuses the command.
    pub fn check_against(&self, queue_manager: &QueueManager) -> Result<(), Box<Answer>> {
        self.check_values()?;
        if let Self::SetChannelRule {
            profile,
            rule_type,
            attributes,
            change,
        } = self
            && let Ok(rule) = ChannelRule::from_command(profile, *rule_type, attributes)
            && let Err((keyword, why)) = check_rule_change(queue_manager, &rule, *change)
        {
            return Err(Answer::invalid_value(keyword, &why).into());
        }
        Ok(())
    }
}

impl Answer {
    /// The refusal of an attribute's value.
    #[must_use]
    pub fn invalid_value(keyword: &str, why: &str) -> Self {
        let text = format!("Attribute {keyword} does not take this value: {why}.");
        Self::with_reason("AMQ8405E", text, mqrccf::ATTR_VALUE_ERROR)
    }
}
