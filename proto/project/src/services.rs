//! Starts the services of a job inside the check, on `localhost`.

use crate::ecosystem::ProjectFiles;
use crate::job::CiService;
use crate::script::{has_part, quote};

/// The commands that start a service and wait for it. `None` if this machine lacks the program.
pub(crate) fn start(service: &CiService, files: ProjectFiles<'_>) -> Option<String> {
    let image = service.image.split(':').next().unwrap_or_default();
    let has = files.has_program;
    let variable =
        |name: &str| service.variables.iter().rfind(|(key, _)| key == name).map(|(_, value)| quote(value, |_| false));
    if has_part("redis valkey", image) {
        let names = if has_part("valkey", image) { ["valkey", "redis"] } else { ["redis", "valkey"] };
        let name = names.into_iter().find(|it| has(&format!("{it}-server")))?;
        let port = service.port.unwrap_or(6379);
        Some(format!(
            "{name}-server --port {port} --dir /tmp --daemonize yes >/dev/null && \
             timeout 30 sh -c 'until {name}-cli -p {port} ping; do sleep 0.1; done' >/dev/null 2>&1"
        ))
    } else if has_part("postgres postgresql postgis pgvector", image) && (has("initdb") || has("pg_config")) {
        let path = if has("initdb") { "" } else { "PATH=\"$PATH:$(pg_config --bindir)\" && " };
        let port = service.port.unwrap_or(5432);
        let user = variable("POSTGRES_USER").unwrap_or("postgres".to_owned());
        let database = Some(variable("POSTGRES_DB").unwrap_or(user.clone())).filter(|it| it != "postgres");
        let create = database
            .map(|database| format!(" && createdb -h localhost -p {port} -U {user} {database}"))
            .unwrap_or_default();
        Some(format!(
            "{path}initdb -A trust -E UTF8 -U {user} /tmp/pg{port} >/dev/null && \
             pg_ctl -D /tmp/pg{port} -o '-k /tmp -p {port}' -l /tmp/pg{port}/log -sw start{create}"
        ))
    } else if has_part("memcached", image) && has("memcached") {
        Some(format!("memcached -d -p {}", service.port.unwrap_or(11211)))
    } else {
        None
    }
}

/// Replaces the host of a service by `localhost` in the value of a variable.
pub(crate) fn on_localhost(name: &str, value: &str, services: &[CiService]) -> String {
    let mut value = value.to_owned();
    for host in services.iter().map(|it| &it.host).filter(|it| !it.is_empty()) {
        // In a URL, the host follows the login. Both are often `postgres`.
        let start = value.rfind('@').map(|at| at + 1).or(value.find("://").map(|at| at + 3));
        let start = start.or(has_part("host hosts hostname server addr address pghost", name).then_some(0));
        let is_host = |at: &usize| value[*at..].split([':', '/']).next() == Some(host);
        if let Some(at) = start.filter(is_host) {
            value.replace_range(at..at + host.len(), "localhost");
        }
    }
    value
}
