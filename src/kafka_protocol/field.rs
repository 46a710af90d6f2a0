//! The types of fields and their encodings. From its first flexible version on, a message has varints as
//! lengths, and each struct ends with tagged fields.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::encoding::{decode_varint, encode_varint};

/// Elements of all arrays in one message. An element of one byte may take a hundred in memory.
const ELEMENTS_MAX: usize = 100_000;
/// The longest string, also in flexible versions.
const STRING_BYTES_MAX: usize = i16::MAX as usize;
const CUT_OFF: DecodeError = DecodeError("a field is cut off");

/// The reason bytes are not a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct DecodeError(pub &'static str);

/// The id of a topic; 0 for none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Uuid(pub u128);

/// A value with an encoding in each version.
pub trait Field: Sized {
    fn read(reader: &mut Reader) -> Result<Self, DecodeError>;
    fn write(&self, writer: &mut Writer);
}

/// The unread part of a message.
pub struct Reader {
    pub(super) rest: Bytes,
    pub(super) version: i16,
    is_flexible: bool,
    elements_left: usize,
}

impl Reader {
    pub const fn new(rest: Bytes, version: i16, is_flexible: bool) -> Self {
        Self { rest, version, is_flexible, elements_left: ELEMENTS_MAX }
    }

    fn take(&mut self, length: usize) -> Result<Bytes, DecodeError> {
        (length <= self.rest.len()).then(|| self.rest.split_to(length)).ok_or(CUT_OFF)
    }

    fn varint(&mut self) -> Result<usize, DecodeError> {
        let value = decode_varint(&mut self.rest).ok().and_then(|value| u32::try_from(value).ok());
        value.map(|value| value as usize).ok_or(DecodeError("a varint is malformed"))
    }

    /// Reads the length of a value; `None` for null.
    fn length(&mut self, is_short: bool) -> Result<Option<usize>, DecodeError> {
        Ok(match (self.is_flexible, is_short) {
            (true, _) => self.varint()?.checked_sub(1),
            (false, true) => usize::try_from(i16::read(self)?).ok(),
            (false, false) => usize::try_from(i32::read(self)?).ok(),
        })
    }

    fn count_elements(&mut self, count: usize) -> Result<(), DecodeError> {
        let left = self.elements_left.checked_sub(count).filter(|_| count <= self.rest.len());
        self.elements_left = left.ok_or(DecodeError("too many elements"))?;
        Ok(())
    }

    /// Passes each tagged field at the end of a struct to `read`, which may ignore it.
    pub(super) fn tagged(
        &mut self,
        read: &mut dyn FnMut(usize, &mut Self) -> Result<(), DecodeError>,
    ) -> Result<(), DecodeError> {
        let count = if self.is_flexible { self.varint()? } else { 0 };
        self.count_elements(count)?;
        for _ in 0..count {
            let (tag, length) = (self.varint()?, self.varint()?);
            let field = self.take(length)?;
            let behind = std::mem::replace(&mut self.rest, field);
            read(tag, self)?;
            self.rest = behind;
        }
        Ok(())
    }
}

/// A message that is being encoded.
pub struct Writer {
    pub bytes: BytesMut,
    pub(super) version: i16,
    pub(super) is_flexible: bool,
}

impl Writer {
    pub fn new(version: i16, is_flexible: bool) -> Self {
        Self { bytes: BytesMut::with_capacity(128), version, is_flexible }
    }

    fn length(&mut self, length: Option<usize>, is_short: bool) {
        let length = length.map_or(-1, |length| length as i64);
        match (self.is_flexible, is_short) {
            (true, _) => encode_varint((length + 1) as u64, &mut self.bytes),
            (false, true) => self.bytes.put_i16(length as i16),
            (false, false) => self.bytes.put_i32(length as i32),
        }
    }

    /// Returns the content of a tagged field.
    pub(super) fn apart(&self, field: &impl Field) -> BytesMut {
        let mut writer = Self::new(self.version, self.is_flexible);
        field.write(&mut writer);
        writer.bytes
    }

    /// Ends a struct with its tagged fields, which are in the order of their tags.
    pub(super) fn tagged(&mut self, fields: &[(u64, BytesMut)]) {
        if self.is_flexible {
            encode_varint(fields.len() as u64, &mut self.bytes);
            for (tag, field) in fields {
                encode_varint(*tag, &mut self.bytes);
                encode_varint(field.len() as u64, &mut self.bytes);
                self.bytes.put_slice(field);
            }
        }
    }
}

macro_rules! numbers {
    ($($type:ty: $get:ident $put:ident,)*) => {$(
        impl Field for $type {
            fn read(reader: &mut Reader) -> Result<Self, DecodeError> {
                reader.rest.$get().map_err(|_| CUT_OFF)
            }

            fn write(&self, writer: &mut Writer) {
                writer.bytes.$put(*self);
            }
        }
    )*};
}

numbers! {
    i8: try_get_i8 put_i8,
    i16: try_get_i16 put_i16,
    i32: try_get_i32 put_i32,
    i64: try_get_i64 put_i64,
    f64: try_get_f64 put_f64,
}

impl Field for bool {
    fn read(reader: &mut Reader) -> Result<Self, DecodeError> {
        Ok(i8::read(reader)? != 0)
    }

    fn write(&self, writer: &mut Writer) {
        i8::from(*self).write(writer);
    }
}

impl Field for Uuid {
    fn read(reader: &mut Reader) -> Result<Self, DecodeError> {
        reader.rest.try_get_u128().map(Self).map_err(|_| CUT_OFF)
    }

    fn write(&self, writer: &mut Writer) {
        writer.bytes.put_u128(self.0);
    }
}

/// A type whose fields may be null. The provided methods are those of structs.
pub trait Nullable: Field {
    fn read_nullable(reader: &mut Reader) -> Result<Option<Self>, DecodeError> {
        (i8::read(reader)? >= 0).then(|| Self::read(reader)).transpose()
    }

    fn write_nullable(value: Option<&Self>, writer: &mut Writer) {
        value.map_or(-1_i8, |_| 1).write(writer);
        value.inspect(|value| value.write(writer));
    }
}

impl<T: Nullable> Field for Option<T> {
    fn read(reader: &mut Reader) -> Result<Self, DecodeError> {
        T::read_nullable(reader)
    }

    fn write(&self, writer: &mut Writer) {
        T::write_nullable(self.as_ref(), writer);
    }
}

/// Implements [`Field`] for a type whose length can stand for null.
macro_rules! not_null {
    () => {
        fn read(reader: &mut Reader) -> Result<Self, DecodeError> {
            Self::read_nullable(reader)?.ok_or(DecodeError("a field is null"))
        }

        fn write(&self, writer: &mut Writer) {
            Self::write_nullable(Some(self), writer);
        }
    };
}

impl Field for String {
    not_null!();
}

impl Nullable for String {
    fn read_nullable(reader: &mut Reader) -> Result<Option<Self>, DecodeError> {
        let Some(length) = reader.length(true)? else { return Ok(None) };
        if length > STRING_BYTES_MAX {
            return Err(DecodeError("a string is too long"));
        }
        let text = Self::from_utf8(reader.take(length)?.to_vec());
        text.map(Some).map_err(|_| DecodeError("a string is not UTF-8"))
    }

    fn write_nullable(value: Option<&Self>, writer: &mut Writer) {
        // Only an error message that quotes the client can be too long.
        let text = value.map_or("", Self::as_str);
        let mut ends = (0..=text.len().min(STRING_BYTES_MAX)).rev();
        let end = ends.find(|end| text.is_char_boundary(*end)).unwrap_or(0);
        writer.length(value.map(|_| end), true);
        writer.bytes.put_slice(&text.as_bytes()[..end]);
    }
}

impl Field for Bytes {
    not_null!();
}

impl Nullable for Bytes {
    fn read_nullable(reader: &mut Reader) -> Result<Option<Self>, DecodeError> {
        reader.length(false)?.map(|length| reader.take(length)).transpose()
    }

    fn write_nullable(value: Option<&Self>, writer: &mut Writer) {
        writer.length(value.map(Self::len), false);
        value.inspect(|bytes| writer.bytes.put_slice(bytes));
    }
}

impl<T: Field> Field for Vec<T> {
    not_null!();
}

impl<T: Field> Nullable for Vec<T> {
    fn read_nullable(reader: &mut Reader) -> Result<Option<Self>, DecodeError> {
        let Some(count) = reader.length(false)? else { return Ok(None) };
        reader.count_elements(count)?;
        let mut elements = Self::with_capacity(count);
        for _ in 0..count {
            elements.push(T::read(reader)?);
        }
        Ok(Some(elements))
    }

    fn write_nullable(value: Option<&Self>, writer: &mut Writer) {
        writer.length(value.map(Self::len), false);
        for element in value.map_or(&[][..], Self::as_slice) {
            element.write(writer);
        }
    }
}
