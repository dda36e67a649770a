//! Reads objects of JSON one by one: those of a list, or those that follow each other, as in JSON lines.

use ottla_schema::{Comments, Json};

use super::text::Text;
use super::{Flow, Place, ReadError};

pub(super) fn read(mut text: Text, each: &mut dyn FnMut(Place, Json) -> Flow) -> Result<(), ReadError> {
    let mut object = String::new();
    skip_space(&mut text)?;
    let mut is_in_list = text.skip(b'[')?;
    loop {
        let next = skip_space(&mut text)?;
        let place = Place::Line(text.line);
        match next {
            Some(b'{') => {}
            Some(b']') if is_in_list => {
                is_in_list = !text.skip(b']')?;
                continue;
            }
            None if is_in_list => return Err(place.refuse("the file ends before the JSON array is closed")),
            None => return Ok(()),
            Some(_) => return Err(place.refuse("a row must be an object, such as {\"id\": 7}")),
        }
        object.clear();
        if !take_object(&mut text, &mut object)? {
            return Err(place.refuse("the object that starts here does not end, or exceeds 16 MiB"));
        }
        let value = Json::parse(&object, Comments::Refused).map_err(|error| {
            place.refuse(format!("the object that starts here is not valid JSON, at its {error}"))
        })?;
        if each(place, value)?.is_break() {
            return Ok(());
        }
        skip_space(&mut text)?;
        text.skip(b',')?;
    }
}

fn skip_space(text: &mut Text) -> Result<Option<u8>, ReadError> {
    loop {
        match text.peek()? {
            Some(byte) if byte.is_ascii_whitespace() => text.skip(byte)?,
            other => return Ok(other),
        };
    }
}

/// Takes the text up to the brace that closes the first one. Returns whether there is one.
fn take_object(text: &mut Text, object: &mut String) -> Result<bool, ReadError> {
    let (mut depth, mut is_in_string, mut is_escaped) = (0_usize, false, false);
    text.take_until(object, |byte| {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = is_in_string,
            b'"' => is_in_string = !is_in_string,
            b'{' if !is_in_string => depth += 1,
            b'}' if !is_in_string => depth -= 1,
            _ => {}
        }
        depth == 0
    })?;
    object.push('}');
    Ok(depth == 0 && text.skip(b'}')?)
}
