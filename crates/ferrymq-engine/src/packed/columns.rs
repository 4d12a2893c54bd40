//! Keys and values as the numbers of a row.

use ferrymq_types::{BodyId, ObjectId, Sequence, Timestamp};

use super::Row;

/// A value that is a fixed count of numbers. It packs well if each is close to that of the neighbouring items.
pub(crate) trait Columns: Copy {
    fn write(&self, row: &mut Vec<u64>);

    /// Takes the numbers in the order of [`Columns::write`].
    fn read(row: &mut Row<'_>) -> Self;
}

impl Columns for () {
    #[inline]
    fn write(&self, _: &mut Vec<u64>) {}

    #[inline]
    fn read(_: &mut Row<'_>) {}
}

impl Columns for u32 {
    fn write(&self, row: &mut Vec<u64>) {
        row.push((*self).into());
    }

    fn read(row: &mut Row<'_>) -> Self {
        row.take_as()
    }
}

macro_rules! one_column {
    ($($name:ident: $get:ident, $new:ident;)*) => {$(
        impl Columns for $name {
            #[inline]
            fn write(&self, row: &mut Vec<u64>) {
                row.push(self.$get());
            }

            #[inline]
            fn read(row: &mut Row<'_>) -> Self {
                Self::$new(row.take())
            }
        }
    )*};
}

one_column! {
    BodyId: get, new;
    ObjectId: get, new;
    Sequence: get, new;
    Timestamp: as_millis, from_millis;
}

impl<A: Columns, B: Columns> Columns for (A, B) {
    fn write(&self, row: &mut Vec<u64>) {
        self.0.write(row);
        self.1.write(row);
    }

    fn read(row: &mut Row<'_>) -> Self {
        (A::read(row), B::read(row))
    }
}

impl<A: Columns, B: Columns, C: Columns> Columns for (A, B, C) {
    #[inline]
    fn write(&self, row: &mut Vec<u64>) {
        self.0.write(row);
        self.1.write(row);
        self.2.write(row);
    }

    #[inline]
    fn read(row: &mut Row<'_>) -> Self {
        (A::read(row), B::read(row), C::read(row))
    }
}
