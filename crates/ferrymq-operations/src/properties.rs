//! Message properties as text.

use ferrymq_proto::v1::{self, property::Value};
use ferrymq_types::{AMQP_PROPERTY, Property, PropertyValue};

use crate::InvalidValue;

/// The name of each type in IBM MQ's MQI, and in JMS.
const TYPES: [(&str, &str); 10] = [
    ("null", "null"),
    ("boolean", "boolean"),
    ("bytes", "bytes"),
    ("int8", "byte"),
    ("int16", "short"),
    ("int32", "integer"),
    ("int64", "long"),
    ("float32", "float"),
    ("float64", "double"),
    ("string", "string"),
];

/// Whether people are shown a property. The encoded sections of an AMQP message mean nothing to them, and are kept unseen.
#[must_use]
pub fn is_shown(property: &v1::Property) -> bool {
    property.name != AMQP_PROPERTY
}

/// A property's type, as JMS names it, and its value as text.
#[must_use]
pub fn property_text(property: &v1::Property) -> (&'static str, String) {
    match &property.value {
        None => ("null", String::new()),
        Some(Value::Boolean(value)) => ("boolean", value.to_string()),
        Some(Value::Bytes(value)) => ("bytes", hex::encode(value)),
        Some(Value::Int8(value)) => ("byte", value.to_string()),
        Some(Value::Int16(value)) => ("short", value.to_string()),
        Some(Value::Int32(value)) => ("integer", value.to_string()),
        Some(Value::Int64(value)) => ("long", value.to_string()),
        Some(Value::Float32(value)) => ("float", value.to_string()),
        Some(Value::Float64(value)) => ("double", value.to_string()),
        Some(Value::String(value)) => ("string", value.clone()),
    }
}

/// The inverse of [`property_text`]. The type may also have its MQI name, such as `int32`, and its case does not matter.
///
/// # Errors
/// There is no such type, or the text is no value of it.
pub fn parse_property(name: &str, kind: &str, text: &str) -> Result<v1::Property, InvalidValue> {
    let given = kind.to_ascii_lowercase();
    let known = TYPES
        .iter()
        .find(|(mqi, jms)| given == *mqi || given == *jms);
    let value = known.and_then(|(mqi, _)| PropertyValue::parse(text, mqi).ok());
    let invalid = || format!("property {name}: {text:?} is not a valid value of type {kind}");
    let value = match value.ok_or_else(|| InvalidValue(invalid()))? {
        PropertyValue::Null => None,
        PropertyValue::Boolean(value) => Some(Value::Boolean(value)),
        PropertyValue::Bytes(value) => Some(Value::Bytes(value)),
        PropertyValue::Int8(value) => Some(Value::Int8(value.into())),
        PropertyValue::Int16(value) => Some(Value::Int16(value.into())),
        PropertyValue::Int32(value) => Some(Value::Int32(value)),
        PropertyValue::Int64(value) => Some(Value::Int64(value)),
        PropertyValue::Float32(value) => Some(Value::Float32(value)),
        PropertyValue::Float64(value) => Some(Value::Float64(value)),
        PropertyValue::String(value) => Some(Value::String(value)),
    };
    let name = name.to_owned();
    Ok(v1::Property { name, value })
}

/// `name=value`, or `name=value:type`; what follows the last colon and is no type belongs to the value.
///
/// Only the MQI names are types here. With those of JMS, a string such as `size=2:short` would change its meaning.
///
/// # Errors
/// There is no `=`, or the value is not of its type.
pub fn parse_assignment(text: &str) -> Result<Property, InvalidValue> {
    let (name, rest) = text
        .split_once('=')
        .ok_or_else(|| InvalidValue("expected NAME=VALUE or NAME=VALUE:TYPE".to_owned()))?;
    let (value, kind) = rest
        .rsplit_once(':')
        .filter(|(_, kind)| TYPES.iter().any(|(mqi, _)| mqi == kind))
        .unwrap_or((rest, "string"));
    let value = PropertyValue::parse(value, kind)
        .map_err(|_| InvalidValue(format!("{value:?} is not a valid value of type {kind}")))?;
    let name = name.to_owned();
    Ok(Property { name, value })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_property_has_a_name_a_value_and_perhaps_a_type() {
        let read = |text: &str| parse_assignment(text).map(|p| (p.name, p.value));
        let string = |text: &str| PropertyValue::String(text.to_owned());
        assert_eq!(read("a=b"), Ok(("a".to_owned(), string("b"))));
        assert_eq!(read("a=b=c"), Ok(("a".to_owned(), string("b=c"))));
        assert_eq!(read("a=12:30"), Ok(("a".to_owned(), string("12:30"))));
        assert_eq!(
            read("a=12:int8:string"),
            Ok(("a".to_owned(), string("12:int8")))
        );
        assert_eq!(
            read("a=12:int8"),
            Ok(("a".to_owned(), PropertyValue::Int8(12)))
        );
        assert_eq!(read("a=:null"), Ok(("a".to_owned(), PropertyValue::Null)));
        assert_eq!(read("a=5:long"), Ok(("a".to_owned(), string("5:long"))));
        assert!(read("a").is_err() && read("a=300:int8").is_err());
    }

    #[test]
    fn a_type_of_its_own_field_has_both_names() {
        for (mqi, jms) in &TYPES[3..] {
            let property = parse_property("n", mqi, "5").unwrap();
            assert_eq!(property_text(&property), (*jms, "5".to_owned()));
            assert_eq!(parse_property("n", &jms.to_uppercase(), "5"), Ok(property));
        }
        assert!(parse_property("n", "byte", "300").is_err());
        assert!(parse_property("n", "int", "5").is_err());
    }
}
