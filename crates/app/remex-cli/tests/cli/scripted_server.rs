//! An HTTP server that sends prepared responses in a fixed order. Like an old node, it has no client sessions.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{self, Receiver};
use std::thread::JoinHandle;

/// The reaction of the server to one request.
pub(crate) enum Step {
    /// Sends a response with this status line, which can include headers, and this body.
    Reply(&'static str, String),
    /// Closes the connection without a response.
    HangUp,
    /// Sends no response and waits until the client closes the connection.
    Silence,
}

pub(crate) fn reply(head: &'static str, body: &str) -> Step {
    Step::Reply(head, body.to_owned())
}

pub(crate) struct ScriptedServer {
    pub(crate) url: String,
    arrived: Receiver<()>,
    thread: JoinHandle<Vec<String>>,
}

impl ScriptedServer {
    pub(crate) fn start(steps: Vec<Step>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (arrive, arrived) = mpsc::channel();
        let thread = std::thread::spawn(move || {
            let mut requests = Vec::new();
            let mut kept: Option<BufReader<TcpStream>> = None;
            for step in steps {
                let (mut connection, request) = next(&listener, kept.take());
                requests.push(request);
                // Sending fails if the test has dropped the receiver, which is allowed.
                arrive.send(()).ok();
                match step {
                    Step::Reply(head, body) => {
                        let length = body.len();
                        let text =
                            format!("HTTP/1.1 {head}\r\ncontent-length: {length}\r\n\r\n{body}");
                        connection.get_mut().write_all(text.as_bytes()).unwrap();
                        kept = Some(connection);
                    }
                    Step::HangUp => {}
                    Step::Silence => {
                        // Reading ends when the client closes or resets the connection.
                        connection.read_to_end(&mut Vec::new()).ok();
                    }
                }
            }
            requests
        });
        Self { url, arrived, thread }
    }

    /// Waits until a request has arrived.
    pub(crate) fn wait_arrival(&self) {
        self.arrived.recv().unwrap();
    }

    /// Waits until all prepared responses are sent. Returns the received requests with headers and bodies.
    pub(crate) fn finish(self) -> Vec<String> {
        self.thread.join().unwrap()
    }
}

fn next(
    listener: &TcpListener,
    mut kept: Option<BufReader<TcpStream>>,
) -> (BufReader<TcpStream>, String) {
    loop {
        let connection = kept.take();
        let mut connection =
            connection.unwrap_or_else(|| BufReader::new(listener.accept().unwrap().0));
        while let Some(request) = read(&mut connection) {
            if !request.starts_with("POST /v1/sessions") {
                return (connection, request);
            }
            let unknown =
                "HTTP/1.1 404 Not Found\r\ncontent-length: 20\r\n\r\n{\"code\":\"not_found\"}";
            connection.get_mut().write_all(unknown.as_bytes()).unwrap();
        }
    }
}

fn read(connection: &mut BufReader<TcpStream>) -> Option<String> {
    let mut request = String::new();
    while !request.ends_with("\r\n\r\n") {
        // The client has closed or reset its idle connection.
        if !connection.read_line(&mut request).is_ok_and(|count| count > 0) {
            return None;
        }
    }
    let length = request.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
    connection.read_exact(&mut body).unwrap();
    Some(request + std::str::from_utf8(&body).unwrap())
}
