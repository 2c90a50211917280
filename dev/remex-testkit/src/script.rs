//! An HTTP server with one prepared response for each request.

#![expect(clippy::unwrap_used, reason = "an unexpected error must fail the test")]

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;

use tokio::sync::oneshot;

/// What the server does after it has received a request.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// Sends a response and keeps the connection open.
    Reply(&'static str, &'static str),
    /// Sends a response with `connection: close` and closes the connection.
    ReplyAndClose(&'static str, &'static str),
    /// Sends a response without its last byte and closes the connection.
    CutBody(&'static str, &'static str),
    /// Sends exactly this text and closes the connection.
    Raw(&'static str),
    /// Closes the connection without a response.
    Hang,
    /// Sends no response and waits until the client closes the connection.
    Silence,
}

/// Returns a [`Step::Reply`] with a body that the test has computed.
pub fn reply(head: &'static str, body: &str) -> Step {
    Step::Reply(head, body.to_owned().leak())
}

const NOT_FOUND: &[u8] =
    b"HTTP/1.1 404 Not Found\r\ncontent-length: 20\r\n\r\n{\"code\":\"not_found\"}";

/// A received request.
#[derive(Debug)]
pub struct ReceivedRequest {
    /// The request line and the headers.
    pub head: String,
    /// The body, which must be text.
    pub body: String,
}

/// A running server.
#[derive(Debug)]
pub struct Script {
    /// The address of the server.
    pub address: String,
    /// The address with `http://`.
    pub url: String,
    arrived: mpsc::Receiver<()>,
    seen: oneshot::Receiver<Vec<ReceivedRequest>>,
}

impl Script {
    /// Starts a server.
    ///
    /// # Panics
    /// Panics if no port is free.
    pub fn start(steps: Vec<Step>) -> Self {
        Self::spawn(steps, true)
    }

    /// Starts a server that refuses to open client sessions, like an old node. These requests use no [`Step`].
    pub fn without_sessions(steps: Vec<Step>) -> Self {
        Self::spawn(steps, false)
    }

    fn spawn(steps: Vec<Step>, has_sessions: bool) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (sender, seen) = oneshot::channel();
        let (arrival, arrived) = mpsc::channel();
        // Sending fails if the test ignores the requests.
        thread::spawn(move || sender.send(play(listener, steps, has_sessions, &arrival)).ok());
        Self { url: format!("http://{address}"), address, arrived, seen }
    }

    /// Blocks until one more request has arrived.
    pub fn wait_arrival(&self) {
        self.arrived.recv().unwrap();
    }

    /// Like [`Script::seen`], but blocks, and returns each request as one text.
    pub fn finish(self) -> Vec<String> {
        self.seen.blocking_recv().unwrap().into_iter().map(|it| it.head + &it.body).collect()
    }

    /// Waits until the server has completed every [`Step`], and returns the received requests. The
    /// connections of the client stay open.
    ///
    /// # Panics
    /// Panics if the server received something other than an HTTP request.
    pub async fn seen(self) -> Vec<ReceivedRequest> {
        self.seen.await.unwrap()
    }
}

fn play(
    listener: TcpListener,
    steps: Vec<Step>,
    has_sessions: bool,
    arrival: &mpsc::Sender<()>,
) -> Vec<ReceivedRequest> {
    let mut seen = Vec::new();
    let mut open: Option<BufReader<TcpStream>> = None;
    for step in steps {
        let (mut connection, request) = loop {
            let mut connection =
                open.take().unwrap_or_else(|| BufReader::new(listener.accept().unwrap().0));
            let Some(request) = read_request(&mut connection) else { continue };
            if has_sessions || !request.head.starts_with("POST /v1/sessions") {
                break (connection, request);
            }
            connection.get_mut().write_all(NOT_FOUND).unwrap();
            open = Some(connection);
        };
        seen.push(request);
        arrival.send(()).ok();
        let (head, body, keep) = match step {
            Step::Reply(head, body) => (head, body, true),
            Step::ReplyAndClose(head, body) => (head, body, false),
            Step::CutBody(head, body) => {
                let length = body.len();
                let body = &body[..length - 1];
                let reply = format!("HTTP/1.1 {head}\r\ncontent-length: {length}\r\n\r\n{body}");
                connection.get_mut().write_all(reply.as_bytes()).unwrap();
                continue;
            }
            Step::Raw(text) => {
                connection.get_mut().write_all(text.as_bytes()).unwrap();
                continue;
            }
            Step::Hang => continue,
            Step::Silence => {
                let mut rest = Vec::new();
                // A connection error also means that the client has closed the connection.
                connection.read_to_end(&mut rest).ok();
                continue;
            }
        };
        let close = if keep { "" } else { "connection: close\r\n" };
        let reply =
            format!("HTTP/1.1 {head}\r\n{close}content-length: {}\r\n\r\n{body}", body.len());
        connection.get_mut().write_all(reply.as_bytes()).unwrap();
        if keep {
            open = Some(connection);
        }
    }
    seen
}

/// Reads one request. Returns `None` if the client has closed the connection.
///
/// # Panics
/// Panics if the body is incomplete, or is not text.
pub fn read_request(connection: &mut BufReader<TcpStream>) -> Option<ReceivedRequest> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        // A client may close or reset an idle connection.
        if !connection.read_line(&mut head).is_ok_and(|count| count > 0) {
            return None;
        }
    }
    let length = header(&head, "content-length").map_or(0, |text| text.parse().unwrap());
    let mut body = vec![0; length];
    connection.read_exact(&mut body).unwrap();
    Some(ReceivedRequest { head, body: String::from_utf8(body).unwrap() })
}

/// Returns a header of a request.
pub fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    head.lines().find_map(|line| {
        let (key, value) = line.split_once(':')?;
        key.eq_ignore_ascii_case(name).then(|| value.trim())
    })
}
