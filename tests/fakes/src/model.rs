//! A model's provider on a loopback port, with prepared responses in the published formats.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::mpsc;

use serde_json::{Value, json};

/// A status with more lines of the head, and a body.
pub type Response = (&'static str, Value);

/// A server that sends these responses, one for each connection. Returns its URL, and head and body of each request.
pub fn serve(responses: Vec<Response>) -> (String, mpsc::Receiver<(String, Value)>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}/v1", listener.local_addr().expect("an address"));
    let (sender, requests) = mpsc::channel();
    std::thread::spawn(move || {
        for ((status, body), stream) in responses.into_iter().zip(listener.incoming()) {
            let mut reader = BufReader::new(stream.expect("a connection"));
            let mut head = String::new();
            while reader.read_line(&mut head).expect("a line") > 2 {}
            let length = head.lines().find_map(|it| it.strip_prefix("content-length: ")?.parse().ok());
            let mut request = vec![0; length.expect("a length")];
            reader.read_exact(&mut request).expect("a body");
            sender.send((head, serde_json::from_slice(&request).expect("JSON"))).expect("a receiver");
            let body = body.to_string();
            let response = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            reader.get_mut().write_all(response.as_bytes()).expect("sent");
        }
    });
    (url, requests)
}

/// An answer in the format of OpenAI.
pub fn completion(content: &str, finish_reason: &str) -> Response {
    let message = json!({"role": "assistant", "content": content, "refusal": null});
    let choice = json!({"index": 0, "message": message, "finish_reason": finish_reason});
    ("200 OK", json!({"id": "chatcmpl-1", "object": "chat.completion", "choices": [choice]}))
}

/// An answer in the format of Anthropic.
pub fn message(input: &Value, stop_reason: &str) -> Response {
    let content = json!([{"type": "thinking", "thinking": ""}, {"type": "text", "text": input.to_string()}]);
    ("200 OK", json!({"type": "message", "role": "assistant", "content": content, "stop_reason": stop_reason}))
}
