//! A strict reader of one JSON object (RFC 8259), for client data only.
//!
//! Two readers must never take different values from the same signed bytes, and a library update
//! must not make replicas disagree. So this reader is small and part of redlatch. Names are unique
//! in every object, nothing precedes or follows the object, strings are valid Unicode, and nesting
//! is bounded. Numbers are checked and not converted, because readers round them differently.

use std::collections::{BTreeMap, BTreeSet};

/// Most levels of nesting, the object itself included.
const DEPTH_MAX: u8 = 16;

/// A member's value, as far as the checks need it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Value {
    /// A string, escapes resolved.
    Text(String),
    /// `true` or `false`.
    Bool(bool),
    /// `null`, a number, an array or an object. It is well formed, and its value is not kept.
    Other,
}

/// Why bytes are refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum JsonFault {
    /// Not JSON, not an object, or nested too deeply.
    Malformed,
    /// An object names a member twice.
    DuplicateName,
}

/// Reads `bytes` as one object and returns its members.
pub(super) fn object(bytes: &[u8]) -> Result<BTreeMap<String, Value>, JsonFault> {
    let text = std::str::from_utf8(bytes).map_err(|_| JsonFault::Malformed)?;
    let mut reader = JsonReader { text, position: 0 };
    reader.skip_space();
    let mut members = BTreeMap::new();
    reader.members(1, |name, value| members.insert(name, value).is_none())?;
    reader.skip_space();
    if reader.position == text.len() { Ok(members) } else { Err(JsonFault::Malformed) }
}

struct JsonReader<'a> {
    text: &'a str,
    position: usize,
}

impl JsonReader<'_> {
    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.position).copied()
    }

    fn next(&mut self) -> Result<u8, JsonFault> {
        let byte = self.peek().ok_or(JsonFault::Malformed)?;
        self.position += 1;
        Ok(byte)
    }

    fn expect(&mut self, byte: u8) -> Result<(), JsonFault> {
        if self.next()? == byte { Ok(()) } else { Err(JsonFault::Malformed) }
    }

    /// Skips `byte` if it comes next. Returns whether it did.
    fn skip_byte(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.position += usize::from(is_next);
        is_next
    }

    fn skip_space(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.position += 1;
        }
    }

    fn value(&mut self, depth: u8) -> Result<Value, JsonFault> {
        match self.peek().ok_or(JsonFault::Malformed)? {
            b'"' => self.string().map(Value::Text),
            b't' => self.literal("true", Value::Bool(true)),
            b'f' => self.literal("false", Value::Bool(false)),
            b'n' => self.literal("null", Value::Other),
            b'[' => self.array(depth + 1).map(|()| Value::Other),
            b'{' => {
                let mut names = BTreeSet::new();
                self.members(depth + 1, |name, _| names.insert(name))?;
                Ok(Value::Other)
            }
            _ => self.number().map(|()| Value::Other),
        }
    }

    fn literal(&mut self, literal: &str, value: Value) -> Result<Value, JsonFault> {
        if !self.text[self.position..].starts_with(literal) {
            return Err(JsonFault::Malformed);
        }
        self.position += literal.len();
        Ok(value)
    }

    /// Reads an object at the nesting level `depth`. `keep` takes each member and returns whether its name is new.
    fn members(&mut self, depth: u8, mut keep: impl FnMut(String, Value) -> bool) -> Result<(), JsonFault> {
        self.open(b'{', depth)?;
        if self.skip_byte(b'}') {
            return Ok(());
        }
        loop {
            self.skip_space();
            let name = self.string()?;
            self.skip_space();
            self.expect(b':')?;
            self.skip_space();
            let value = self.value(depth)?;
            if !keep(name, value) {
                return Err(JsonFault::DuplicateName);
            }
            if self.reached_end(b'}')? {
                return Ok(());
            }
        }
    }

    fn array(&mut self, depth: u8) -> Result<(), JsonFault> {
        self.open(b'[', depth)?;
        if self.skip_byte(b']') {
            return Ok(());
        }
        loop {
            self.skip_space();
            self.value(depth)?;
            if self.reached_end(b']')? {
                return Ok(());
            }
        }
    }

    fn open(&mut self, bracket: u8, depth: u8) -> Result<(), JsonFault> {
        if depth > DEPTH_MAX {
            return Err(JsonFault::Malformed);
        }
        self.expect(bracket)?;
        self.skip_space();
        Ok(())
    }

    /// Reads what follows an element: `false` for a comma, `true` for the closing bracket.
    fn reached_end(&mut self, bracket: u8) -> Result<bool, JsonFault> {
        self.skip_space();
        match self.next()? {
            b',' => Ok(false),
            byte if byte == bracket => Ok(true),
            _ => Err(JsonFault::Malformed),
        }
    }

    fn string(&mut self) -> Result<String, JsonFault> {
        self.expect(b'"')?;
        let mut decoded = String::new();
        loop {
            let start = self.position;
            // Scanning bytes is safe: no multi-byte UTF-8 sequence contains the byte of a quote, a backslash or a
            // control character. So the slice below never splits a character.
            while !matches!(self.peek(), None | Some(b'"' | b'\\' | 0..0x20)) {
                self.position += 1;
            }
            decoded.push_str(&self.text[start..self.position]);
            match self.next()? {
                b'"' => return Ok(decoded),
                b'\\' => decoded.push(self.escape()?),
                _ => return Err(JsonFault::Malformed),
            }
        }
    }

    fn escape(&mut self) -> Result<char, JsonFault> {
        Ok(match self.next()? {
            b'"' => '"',
            b'\\' => '\\',
            b'/' => '/',
            b'b' => '\u{8}',
            b'f' => '\u{c}',
            b'n' => '\n',
            b'r' => '\r',
            b't' => '\t',
            b'u' => return self.unicode(),
            _ => return Err(JsonFault::Malformed),
        })
    }

    /// Reads the character after `\u`. It may be written as a pair of surrogates. A single
    /// surrogate is refused, because it is not a character and readers treat it differently.
    fn unicode(&mut self) -> Result<char, JsonFault> {
        let first = self.hex4()?;
        let code = if (0xd800..0xdc00).contains(&first) {
            self.expect(b'\\')?;
            self.expect(b'u')?;
            let second = self.hex4()?;
            if !(0xdc00..0xe000).contains(&second) {
                return Err(JsonFault::Malformed);
            }
            0x10000 + ((first - 0xd800) << 10) + (second - 0xdc00)
        } else {
            first
        };
        char::from_u32(code).ok_or(JsonFault::Malformed)
    }

    fn hex4(&mut self) -> Result<u32, JsonFault> {
        let mut code = 0;
        for _ in 0..4 {
            let digit = char::from(self.next()?).to_digit(16);
            code = code << 4 | digit.ok_or(JsonFault::Malformed)?;
        }
        Ok(code)
    }

    fn number(&mut self) -> Result<(), JsonFault> {
        self.skip_byte(b'-');
        if !self.skip_byte(b'0') {
            self.digits()?;
        }
        if self.skip_byte(b'.') {
            self.digits()?;
        }
        if self.skip_byte(b'e') || self.skip_byte(b'E') {
            let _sign = self.skip_byte(b'+') || self.skip_byte(b'-');
            self.digits()?;
        }
        Ok(())
    }

    /// Reads one digit or more.
    fn digits(&mut self) -> Result<(), JsonFault> {
        if !self.next()?.is_ascii_digit() {
            return Err(JsonFault::Malformed);
        }
        while matches!(self.peek(), Some(b'0'..=b'9')) {
            self.position += 1;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
