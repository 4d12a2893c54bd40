//! The client's socket, which records what HTTP/2 does not report: the first byte and the first error.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;

use super::Failure;
use crate::peer::{Disconnect, Stream};
use crate::registry::Registration;

pub(super) struct ClientIo {
    stream: Box<dyn Stream>,
    registered: Option<(Disconnect, Registration)>,
    failure: Failure,
    first_byte: Option<watch::Sender<Option<u8>>>,
}

impl ClientIo {
    pub(super) fn new(
        stream: Box<dyn Stream>,
        registered: Option<(Disconnect, Registration)>,
        failure: Failure,
    ) -> (Self, watch::Receiver<Option<u8>>) {
        let (sender, receiver) = watch::channel(None);
        (
            Self {
                stream,
                registered,
                failure,
                first_byte: Some(sender),
            },
            receiver,
        )
    }

    fn check_open(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        self.registered
            .as_mut()
            .map_or(Ok(()), |(disconnect, _)| disconnect.check(cx))
    }

    /// A TLS 1.3 server refuses a client certificate after the client's handshake has ended, so the first writes can meet its reset.
    /// They count as `written`, so that the connection ends on the read, which finds the alert with the cause.
    fn note_write<T>(&self, polled: Poll<io::Result<T>>, written: T) -> Poll<io::Result<T>> {
        use io::ErrorKind::{BrokenPipe, ConnectionReset};
        match polled {
            Poll::Ready(Err(error))
                if self.first_byte.is_some()
                    && matches!(error.kind(), BrokenPipe | ConnectionReset) =>
            {
                Poll::Ready(Ok(written))
            }
            other => self.note(other),
        }
    }

    fn note<T>(&self, polled: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        polled.map_err(|error| {
            let copy = io::Error::new(error.kind(), error.to_string());
            self.failure.lock().get_or_insert(error);
            copy
        })
    }
}

impl AsyncRead for ClientIo {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        self.check_open(cx)?;
        let polled = Pin::new(&mut self.stream).poll_read(cx, buf);
        let polled = self.note(polled);
        if polled.is_ready()
            && let Some(sender) = self.first_byte.take()
        {
            sender.send_replace(buf.filled().get(before).copied());
        }
        polled
    }
}

impl AsyncWrite for ClientIo {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check_open(cx)?;
        let polled = Pin::new(&mut self.stream).poll_write(cx, buf);
        self.note_write(polled, buf.len())
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check_open(cx)?;
        let polled = Pin::new(&mut self.stream).poll_flush(cx);
        self.note_write(polled, ())
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check_open(cx)?;
        let polled = Pin::new(&mut self.stream).poll_write_vectored(cx, bufs);
        self.note_write(polled, bufs.iter().map(|buf| buf.len()).sum())
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn a_refusal_is_read_before_a_broken_pipe_is_reported() {
        let (client, mut server) = tokio::io::duplex(64);
        server.write_all(b"alert").await.unwrap();
        drop(server);
        let (mut client, _) = ClientIo::new(Box::new(client), None, Failure::default());
        client.write_all(b"preface").await.unwrap();
        let mut refusal = String::new();
        client.read_to_string(&mut refusal).await.unwrap();
        assert_eq!(refusal, "alert");
        let error = client.write_all(b"more").await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::BrokenPipe);
    }
}
