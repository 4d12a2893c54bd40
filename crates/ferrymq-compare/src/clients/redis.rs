//! Redis streams over RESP 2. A message is removed with `XACK` and `XDEL`.

use std::io::Write as _;
use std::time::Duration;

use super::wire::{Parsed, Protocol, Wire, decimal, refused, split_body, split_line};
use super::{Broker, Consumer, POLL, Producer, Queue, Transactions};
use crate::{PATIENCE, Result};

const GROUP: &[u8] = b"g";

/// Messages that one read returns at most.
const READ_COUNT_MAX: u16 = 256;

struct Resp;

impl Protocol for Resp {
    /// A whole reply.
    type Frame<'a> = &'a [u8];

    fn parse(input: &[u8]) -> Parsed<'_, &[u8]> {
        let rest = walk(input, &mut |_| {})?;
        Ok(rest.map(|rest| (&input[..input.len() - rest.len()], rest)))
    }
}

/// Passes each bulk string of the first reply to `each`. Returns the input after the reply, or `None` if it is incomplete.
fn walk<'a>(input: &'a [u8], each: &mut impl FnMut(&'a [u8])) -> Result<Option<&'a [u8]>> {
    let Some((line, mut rest)) = split_line(input) else {
        return Ok(None);
    };
    match line {
        [b'+' | b':', ..] | b"$-1" | b"*-1" => {}
        [b'$', length @ ..] => {
            let Some((string, after)) = split_body(rest, decimal(length)?, 2) else {
                return Ok(None);
            };
            each(string);
            rest = after;
        }
        [b'*', count @ ..] => {
            for _ in 0..decimal(count)? {
                let Some(after) = walk(rest, each)? else {
                    return Ok(None);
                };
                rest = after;
            }
        }
        _ => return refused(line),
    }
    Ok(Some(rest))
}

fn command(wire: &mut Wire<Resp>, words: &[&[u8]]) -> Result<()> {
    write!(wire.output(), "*{}\r\n", words.len())?;
    for word in words {
        write!(wire.output(), "${}\r\n", word.len())?;
        wire.write(&[word, b"\r\n"])?;
    }
    Ok(())
}

fn call(wire: &mut Wire<Resp>, words: &[&[u8]]) -> Result<()> {
    command(wire, words)?;
    wire.expect(|_| true)
}

fn add(wire: &mut Wire<Resp>, stream: &str, body: &[u8]) -> Result<()> {
    command(wire, &[b"XADD", stream.as_bytes(), b"*", b"b", body])
}

pub(crate) struct Redis {
    pub(crate) port: u16,
}

impl Redis {
    fn writer(&self, queue: &Queue) -> Result<Box<Writer>> {
        Ok(Box::new(Writer {
            wire: Wire::connect(self.port)?,
            stream: queue.name.clone(),
        }))
    }
}

impl Broker for Redis {
    fn create(&mut self, queues: &[Queue]) -> Result<()> {
        let mut wire = Wire::connect(self.port)?;
        for queue in queues {
            let name = queue.name.as_bytes();
            call(
                &mut wire,
                &[b"XGROUP", b"CREATE", name, GROUP, b"0", b"MKSTREAM"],
            )?;
        }
        Ok(())
    }

    fn delete(&mut self, queues: &[Queue]) -> Result<()> {
        let mut wire = Wire::connect(self.port)?;
        for queue in queues {
            call(&mut wire, &[b"DEL", queue.name.as_bytes()])?;
        }
        // Automatic rewrites are off, so that none falls into a run. This one fails while the previous one is running.
        ferrymq_launcher::retry(PATIENCE, || {
            call(&mut Wire::connect(self.port)?, &[b"BGREWRITEAOF"])
        })?;
        // Redis notices the end of the rewrite within 100 ms, and then deletes the old file.
        std::thread::sleep(Duration::from_millis(100));
        Ok(())
    }

    fn producer(&self, queue: &Queue) -> Result<Box<dyn Producer>> {
        Ok(self.writer(queue)?)
    }

    fn consumer(&self, queue: &Queue, prefetch: u16) -> Result<Box<dyn Consumer>> {
        let (count, wait) = (prefetch.min(READ_COUNT_MAX), POLL.as_millis());
        let stream = queue.name.clone();
        Ok(Box::new(Reader {
            wire: Wire::connect(self.port)?,
            read: format!("XREADGROUP GROUP g c COUNT {count} BLOCK {wait} STREAMS {stream} >"),
            stream,
            ids: Vec::new(),
        }))
    }

    fn transactions(&self, queue: &Queue) -> Result<Box<dyn Transactions>> {
        Ok(self.writer(queue)?)
    }
}

struct Writer {
    wire: Wire<Resp>,
    stream: String,
}

impl Producer for Writer {
    fn put(&mut self, body: &[u8]) -> Result<()> {
        add(&mut self.wire, &self.stream, body)
    }

    fn put_to(&mut self, queue: &Queue, body: &[u8]) -> Result<()> {
        add(&mut self.wire, &queue.name, body)
    }

    fn confirmations(&mut self) -> Result<usize> {
        self.wire.wait(PATIENCE, |_| Ok(1))
    }
}

impl Transactions for Writer {
    fn commit(&mut self, bodies: &[&[u8]]) -> Result<()> {
        command(&mut self.wire, &[b"MULTI"])?;
        for body in bodies {
            add(&mut self.wire, &self.stream, body)?;
        }
        command(&mut self.wire, &[b"EXEC"])?;
        self.wire.expect(|reply| reply.starts_with(b"*"))
    }
}

struct Reader {
    wire: Wire<Resp>,
    stream: String,
    /// The words of the command that reads.
    read: String,
    /// The messages to acknowledge.
    ids: Vec<Vec<u8>>,
}

impl Consumer for Reader {
    fn receive(&mut self, each: &mut dyn FnMut(&[u8])) -> Result<usize> {
        let words: Vec<&[u8]> = self.read.split(' ').map(str::as_bytes).collect();
        command(&mut self.wire, &words)?;
        let before = self.ids.len();
        self.wire.wait(PATIENCE, |reply| {
            // The stream's name, then an id, a field name and a body for each message.
            let mut position = 0;
            walk(reply, &mut |string| {
                match position % 3 {
                    1 => self.ids.push(string.to_vec()),
                    0 if position > 0 => each(string),
                    _ => {}
                }
                position += 1;
            })?;
            // The replies to acknowledgements come first, and are integers.
            Ok(usize::from(reply.starts_with(b"*")))
        })?;
        Ok(self.ids.len() - before)
    }

    fn acknowledge(&mut self) -> Result<()> {
        if self.ids.is_empty() {
            return Ok(());
        }
        let stream = self.stream.as_bytes();
        for mut words in [vec![b"XACK", stream, GROUP], vec![b"XDEL", stream]] {
            words.extend(self.ids.iter().map(Vec::as_slice));
            command(&mut self.wire, &words)?;
        }
        self.ids.clear();
        self.wire.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::super::wire::parse_whole;
    use super::*;

    #[test]
    fn nested_replies_are_parsed_only_when_complete() {
        let reply = parse_whole::<Resp>(b"*3\r\n$2\r\n\r\n\r\n*-1\r\n*2\r\n:7\r\n$1\r\nx\r\n");
        let mut strings = Vec::new();
        walk(reply, &mut |string| strings.push(string)).unwrap();
        assert_eq!(strings, [&b"\r\n"[..], b"x"]);
        let error = Resp::parse(b"*1\r\n-ERR full\r\n").unwrap_err();
        assert!(error.to_string().contains("ERR full"));
    }
}
