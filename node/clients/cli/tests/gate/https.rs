//! An https git server that requires a password: TLS and a login in front of git's http-backend.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

/// The login that the server requires.
pub const USER: &str = "agent";
pub const PASSWORD: &str = "open sesame";

pub struct Https {
    /// URL of the folder that contains the repositories.
    pub url: String,
    /// The server's certificate, which is self-signed.
    pub certificate: String,
}

/// Returns the value of a client's `Authorization` header.
pub fn login() -> String {
    let login = format!("{USER}:{PASSWORD}");
    let login = base64::Engine::encode(&base64::prelude::BASE64_STANDARD, login);
    format!("Basic {login}")
}

/// Serves the repositories of a folder until the test ends.
pub fn serve(root: &Path) -> Https {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
    let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
    let provider = redlatch_base::transport::tls_provider();
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key)
        .expect("a configuration");
    let config = Arc::new(config);
    let listener = TcpListener::bind("127.0.0.1:0").expect("bound");
    let port = listener.local_addr().expect("an address").port();
    let root = root.to_owned();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let (config, root) = (config.clone(), root.clone());
            // A client that rejects the certificate closes the connection. This is not an error
            // here.
            std::thread::spawn(move || answer(stream, config, &root));
        }
    });
    Https { url: format!("https://localhost:{port}"), certificate: made.cert.pem() }
}

/// Answers one request and closes the connection.
fn answer(stream: TcpStream, config: Arc<ServerConfig>, root: &Path) -> io::Result<()> {
    let connection = ServerConnection::new(config).map_err(io::Error::other)?;
    let mut stream = BufReader::new(StreamOwned::new(connection, stream));
    let mut head = Vec::new();
    loop {
        let mut line = String::new();
        stream.read_line(&mut line)?;
        match line.trim() {
            "" => break,
            line => head.push(line.to_owned()),
        }
    }
    let header = |name: &str| {
        let mut headers = head.iter().filter_map(|line| line.split_once(": "));
        let found = headers.find(|(it, _)| it.eq_ignore_ascii_case(name));
        found.map_or(String::new(), |(_, value)| value.to_owned())
    };
    let mut body = vec![0; header("content-length").parse().unwrap_or(0)];
    stream.read_exact(&mut body)?;
    let response = if header("authorization") == login() {
        let request = head.first().map_or("", String::as_str);
        let output = backend(request, header, &body, root)?;
        [b"HTTP/1.1 200 OK\r\nConnection: close\r\n", &output[..]].concat()
    } else {
        b"HTTP/1.1 401 Unauthorized\r\nWWW-Authenticate: Basic realm=\"git\"\r\n\
          Content-Length: 0\r\nConnection: close\r\n\r\n"
            .to_vec()
    };
    let stream = stream.get_mut();
    stream.write_all(&response)?;
    stream.conn.send_close_notify();
    stream.flush()
}

fn backend(request: &str, header: impl Fn(&str) -> String, body: &[u8], root: &Path) -> io::Result<Vec<u8>> {
    let mut words = request.split(' ');
    let (method, target) = (words.next().unwrap_or(""), words.next().unwrap_or(""));
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let mut backend = Command::new("git")
        .arg("http-backend")
        .env_clear()
        .env("PATH", std::env::var_os("PATH").expect("a path"))
        .env("HOME", root)
        .env("GIT_PROJECT_ROOT", PathBuf::from(root))
        .env("GIT_HTTP_EXPORT_ALL", "1")
        .env("REMOTE_USER", USER)
        .env("REQUEST_METHOD", method)
        .env("PATH_INFO", path)
        .env("QUERY_STRING", query)
        .env("CONTENT_TYPE", header("content-type"))
        .env("CONTENT_LENGTH", body.len().to_string())
        .env("HTTP_CONTENT_ENCODING", header("content-encoding"))
        .env("GIT_PROTOCOL", header("git-protocol"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    backend.stdin.take().expect("piped").write_all(body)?;
    Ok(backend.wait_with_output()?.stdout)
}
