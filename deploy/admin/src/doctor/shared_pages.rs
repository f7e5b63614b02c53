//! For `redlatch doctor`: finds each running `redlatch console watch` whose web page other computers can reach without
//! TLS or a token.
//!
//! That command has no configuration file for these options, so its command line is the only source.

use std::path::Path;

use redlatch_base::platform;
use redlatch_terminal::serving::missing_protections;

pub(super) fn warnings() -> Vec<String> {
    let mut warnings = Vec::new();
    for (id, arguments) in platform::command_lines() {
        let missing = lacking_protections(&arguments).unwrap_or_default();
        warnings.extend(missing.iter().map(|protection| format!("console watch (process {id}) {protection}")));
    }
    warnings
}

/// `None` unless the command is `console watch` with `--listen`. The returned texts never quote the arguments, because
/// any account on this host can choose them.
fn lacking_protections(arguments: &[String]) -> Option<Vec<String>> {
    let is_tool = Path::new(arguments.first()?).file_name()? == "redlatch";
    let mut options = arguments.iter().skip_while(|it| *it != "console");
    if !is_tool || !options.any(|it| it == "watch") {
        return None;
    }
    // `options` now has the arguments after `watch`.
    let value = |name: &str| options.clone().flat_map(|it| it.splitn(2, '=')).skip_while(|it| *it != name).nth(1);
    let listen = value("--listen")?.parse().ok()?;
    Some(missing_protections(listen, value("--token-file").is_some(), value("--tls-key").is_some()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_both_spellings_of_the_options_and_ignores_other_commands() {
        for (line, missing) in [
            ("/usr/bin/redlatch --as a console -o json watch --listen [::]:1", Some(2)),
            ("redlatch console watch --token-file=a --listen=192.0.2.1:1", Some(1)),
            ("redlatch console watch --listen 0.0.0.0:1 --token-file a --tls-certificate b --tls-key c", Some(0)),
            ("redlatch console watch --listen 127.0.0.1:1", Some(0)),
            ("sudo redlatch console watch --listen 0.0.0.0:1", None),
            ("redlatch gate watch --listen 0.0.0.0:1", None),
            ("", None),
        ] {
            let arguments = Vec::from_iter(line.split_whitespace().map(str::to_owned));
            assert_eq!(lacking_protections(&arguments).map(|it| it.len()), missing, "{line}");
        }
    }
}
