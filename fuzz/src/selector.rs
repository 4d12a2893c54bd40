//! Any text is a selector or is refused; a selector survives printing and has an answer for properties of every type.
#![no_main]

use ferrymq_selector::{Fields, Selector, Value};
use libfuzzer_sys::fuzz_target;

/// The first letter of a property's name selects its value.
struct Properties<'a>(&'a str);

impl Fields for Properties<'_> {
    fn get(&self, name: &str) -> Option<Value<'_>> {
        Some(match name.chars().next()? {
            'b' => Value::Boolean(true),
            'f' => Value::Float(f64::NAN),
            'g' => Value::Float(0.5),
            'i' => Value::Integer(i64::MIN),
            'j' => Value::Integer(-1),
            's' => Value::String(self.0.into()),
            'x' => Value::Bytes(self.0.as_bytes().into()),
            _ => return None,
        })
    }
}

fuzz_target!(|bytes: &[u8]| {
    let text = String::from_utf8_lossy(bytes);
    let selector = match Selector::parse(&text) {
        Ok(selector) => selector,
        Err(error) => {
            assert!(
                !error.to_string().chars().any(char::is_control),
                "{error:?}"
            );
            return;
        }
    };
    let printed = selector.to_string();
    let again = Selector::parse(&printed).expect(&printed);
    assert_eq!(again, selector, "{printed}");
    assert_eq!(
        again.evaluate(&Properties(&text)),
        selector.evaluate(&Properties(&text))
    );
});
