//! A web server that serves one page and forwards all other requests to a node.
//!
//! A browser sees the same as after DNS rebinding: the host name of the page belongs to the node.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;

use remex_testkit::cluster::TEST_TIMEOUT;

/// A running web server with one page.
pub(super) struct Site {
    pub(super) port: u16,
    report: Arc<Report>,
}

/// The responses that the page could read; `None` until the page has sent all requests.
#[derive(Default)]
struct Report {
    text: Mutex<Option<String>>,
    sent: Condvar,
}

impl Report {
    fn wait(&self) -> Option<String> {
        let text = self.text.lock().unwrap();
        self.sent.wait_timeout_while(text, TEST_TIMEOUT, |text| text.is_none()).unwrap().0.clone()
    }
}

impl Site {
    /// Serves `page`, and forwards other requests to `node`, until the test ends.
    pub(super) fn start(page: String, node: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let report = Arc::new(Report::default());
        let (page, shared) = (Arc::new(page), Arc::clone(&report));
        thread::spawn(move || {
            for stream in listener.incoming() {
                let (page, report) = (Arc::clone(&page), Arc::clone(&shared));
                // An error only means that the browser has closed the connection.
                thread::spawn(move || answer(stream?, &page, &report, node));
            }
        });
        Self { port, report }
    }

    /// Returns the responses of the node that the script of the web page could read, one per line.
    pub(super) fn report(&self) -> String {
        self.report.wait().expect("the page sends its report in time")
    }
}

/// Responds to one request and closes the connection.
fn answer(stream: TcpStream, page: &str, report: &Report, node: SocketAddr) -> io::Result<()> {
    let mut reader = BufReader::new(&stream);
    let (mut head, mut length) = (String::new(), 0);
    loop {
        let mut line = String::new();
        reader.read_line(&mut line)?;
        let lower = line.to_ascii_lowercase();
        if let Some(text) = lower.strip_prefix("content-length:") {
            length = text.trim().parse().unwrap();
        }
        if line.trim().is_empty() {
            break;
        }
        if !lower.starts_with("connection:") {
            head.push_str(&line);
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body)?;
    let text = match head.split(' ').nth(1) {
        Some("/own" | "/attack") => page,
        Some("/report") => {
            *report.text.lock().unwrap() = Some(String::from_utf8_lossy(&body).into_owned());
            report.sent.notify_all();
            ""
        }
        Some("/held") => {
            report.wait();
            ""
        }
        Some("/favicon.ico") => "",
        Some(_) => return forward(&head, &body, stream, node),
        None => return Ok(()),
    };
    let head = format!(
        "HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
        text.len()
    );
    (&stream).write_all(format!("{head}{text}").as_bytes())
}

/// Forwards a request to the node and the response to the browser.
fn forward(head: &str, body: &[u8], mut client: TcpStream, node: SocketAddr) -> io::Result<()> {
    let mut node = TcpStream::connect(node)?;
    node.write_all(format!("{head}Connection: close\r\n\r\n").as_bytes())?;
    node.write_all(body)?;
    io::copy(&mut node, &mut client)?;
    client.shutdown(Shutdown::Both)
}
