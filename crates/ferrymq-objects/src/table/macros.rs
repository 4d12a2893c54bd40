//! The syntax of attribute tables.

/// Defines the table `ROWS` and the module `keys`. A row is `KEYWORD: kinds, form => storage(..).option(..);`.
/// A table for a single kind names it once, in the heading.
macro_rules! attributes {
    ($object:ty, $kinds:expr; $($keyword:ident: $form:expr => $storage:ident $arguments:tt $(.$option:ident $values:tt)*;)+) => {
        $crate::table::attributes! { $object; $($keyword: $kinds, $form => $storage $arguments $(.$option $values)*;)+ }
    };
    ($object:ty; $($keyword:ident: $kinds:expr, $form:expr => $storage:ident $arguments:tt $(.$option:ident $values:tt)*;)+) => {
        pub(super) static ROWS: &[$crate::table::Row<$object>] = &[$({
            let spec = $crate::AttributeSpec::new(stringify!($keyword), $form, $kinds);
            $crate::table::row!($object, spec, $storage $arguments)$(.$option $values)*
        }),+];

        pub(crate) mod keys {
            $($crate::table::key!($keyword, $storage $arguments);)+
        }
    };
}

/// The key of a `sparse` row. The table does not use it, so it is dead code until something reads the attribute.
macro_rules! key {
    ($keyword:ident, sparse($default:literal)) => {
        pub(crate) const $keyword: $crate::table::Key = $crate::table::Key {
            keyword: stringify!($keyword),
            default: $default,
        };
    };
    ($keyword:ident, $storage:ident $arguments:tt) => {};
}

/// Builds a row. `field(..)` expands to a getter and a setter; any other storage is a constructor of `Row`.
macro_rules! row {
    (@codec $function:ident) => { $crate::table::row!(@codec $function $crate::table::codec::Plain) };
    (@codec $function:ident $codec:ty) => { <$codec as $crate::table::codec::Codec<_>>::$function };
    // A field of the definition itself.
    ($object:ty, $spec:expr, field($($field:ident).+ $(as $codec:ty)?)) => {
        $crate::table::Row::<$object>::custom(
            $spec,
            |object| $crate::table::row!(@codec encode $($codec)?)(&object.$($field).+),
            |object, value| {
                object.$($field).+ = $crate::table::row!(@codec decode $($codec)?)(value)?;
                Some(())
            },
        )
    };
    // A field of the first of these parts that the definition has.
    ($object:ty, $spec:expr, field($($part:ident)|+, $field:ident $(as $codec:ty)?)) => {
        $crate::table::Row::<$object>::custom(
            $spec,
            |object| {
                let encode = $crate::table::row!(@codec encode $($codec)?);
                $(if let Some(part) = ($part.get)(object) {
                    return encode(&part.$field);
                })+
                None
            },
            |object, value| {
                let value = $crate::table::row!(@codec decode $($codec)?)(value)?;
                $(if let Some(part) = ($part.get_mut)(object) {
                    part.$field = value;
                    return Some(());
                })+
                None
            },
        )
    };
    ($object:ty, $spec:expr, $storage:ident($($argument:expr),+)) => {
        $crate::table::Row::<$object>::$storage($spec, $($argument),+)
    };
}

/// A `Part`, from the variants that have it: `part!(Queue::Local(q) => *q, Queue::Model(q) => q.template)`.
macro_rules! part {
    ($($variant:pat => $place:expr),+ $(,)?) => {
        $crate::table::Part {
            get: |whole| $(if let $variant = whole { Some(&$place) } else)+ { None },
            get_mut: |whole| $(if let $variant = whole { Some(&mut $place) } else)+ { None },
        }
    };
}

pub(crate) use {attributes, key, part, row};
