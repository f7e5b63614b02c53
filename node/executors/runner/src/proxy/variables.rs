//! Sets the environment variables that make ordinary programs use the proxy. Pure.
//!
//! The variables also let a program bypass the proxy for servers that it has started inside its sandbox. They enforce
//! nothing: a program that ignores them finds an empty network.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use super::ADDRESS;

/// Every Java program reads its options here.
const JAVA_OPTIONS: &str = "JAVA_TOOL_OPTIONS";
/// Without these options, Maven 3.9 and later ignores Java's proxy settings. The second option is the same setting
/// under its name in Maven Resolver 2.
const MAVEN_OPTIONS: &str =
    "-Daether.connector.http.useSystemProperties=true -Daether.transport.apache.useSystemProperties=true";
const LOOPBACK_NETWORK: &str = "127.0.0.0/8";
/// The hosts at which a program reaches its own servers, besides the machine's name. They are spelled as in `NO_PROXY`.
const OWN_HOSTS: [&str; 5] = ["localhost", "127.0.0.1", "::1", "0.0.0.0", LOOPBACK_NETWORK];

/// Whether a line of a log is only Java's notice about its options.
pub(crate) fn is_java_notice(line: &str) -> bool {
    line.strip_prefix("Picked up ").is_some_and(|it| it.starts_with(JAVA_OPTIONS))
}

/// Whether a program would bypass the proxy for `host` because of this entry of `NO_PROXY`.
fn covers(entry: &str, host: &str) -> bool {
    host.ends_with(entry) || (entry == LOOPBACK_NETWORK && host.parse().is_ok_and(|it: Ipv4Addr| it.is_loopback()))
}

/// Adds the variables for a proxy that connects to the `listed` hosts. Existing Java options are kept.
///
/// The program bypasses the proxy for `OWN_HOSTS` and the host name `machine`, except for entries that cover a listed
/// host.
pub(super) fn add(variables: &mut BTreeMap<String, String>, listed: &[&str], machine: Option<&str>) {
    let url = format!("http://{ADDRESS}");
    let is_listed = |entry: &str| listed.iter().any(|host| covers(entry, host));
    let mut direct = Vec::from_iter(OWN_HOSTS.into_iter().chain(machine).filter(|it| !is_listed(it)));

    // Java adds all loopback addresses to `nonProxyHosts`, unless that list is empty. So the list must be empty if one
    // of `OWN_HOSTS` has to go through the proxy.
    let java_direct = if OWN_HOSTS.into_iter().any(is_listed) { String::new() } else { direct.join("|") };
    let java = ["http", "https"]
        .map(|scheme| format!("-D{scheme}.proxyHost={} -D{scheme}.proxyPort={}", ADDRESS.ip(), ADDRESS.port()));
    let earlier = variables.remove(JAVA_OPTIONS).unwrap_or_default();
    let java = format!("{earlier} {} -Dhttp.nonProxyHosts={java_direct} {MAVEN_OPTIONS}", java.join(" "));
    variables.insert(JAVA_OPTIONS.to_owned(), java.trim_start().to_owned());

    // A provider's base URL is the proxy's own address. That address with its port stays direct, even if its IP is
    // listed.
    let proxy_address = ADDRESS.to_string();
    if is_listed(&ADDRESS.ip().to_string()) {
        direct.insert(0, &proxy_address);
    }
    for (name, value) in [("http_proxy", &url), ("https_proxy", &url), ("no_proxy", &direct.join(","))] {
        variables.extend([name.to_owned(), name.to_uppercase()].map(|it| (it, value.clone())));
    }
    // From version 2 on, Yarn reads only its own settings.
    variables.extend(["YARN_HTTP_PROXY", "YARN_HTTPS_PROXY"].map(|it| (it.to_owned(), url.clone())));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(listed: &str) -> BTreeMap<String, String> {
        let mut variables = BTreeMap::from([(JAVA_OPTIONS.to_owned(), "-Xmx1g".to_owned())]);
        add(&mut variables, &[listed], Some("build"));
        variables
    }

    #[test]
    fn a_program_reaches_its_own_servers_directly_unless_their_host_is_listed() {
        for (listed, direct) in [
            ("a.example", "localhost,127.0.0.1,::1,0.0.0.0,127.0.0.0/8,build"),
            ("packages.build", "localhost,127.0.0.1,::1,0.0.0.0,127.0.0.0/8"),
            ("localhost", "127.0.0.1,::1,0.0.0.0,127.0.0.0/8,build"),
            ("127.0.0.1", "127.0.0.1:7999,localhost,::1,0.0.0.0,build"),
        ] {
            assert_eq!(variables(listed)["NO_PROXY"], direct);
        }
    }

    #[test]
    fn java_and_yarn_get_the_proxy_and_java_keeps_its_other_options() {
        let usual = variables("a.example");
        assert_eq!(usual["YARN_HTTPS_PROXY"], usual["HTTPS_PROXY"]);
        let java = &usual[JAVA_OPTIONS];
        assert!(java.starts_with("-Xmx1g ") && java.contains("-Dhttps.proxyPort=7999 "), "{java}");
        assert!(java.contains("|build "), "{java}");
        assert!(variables("127.0.0.1")[JAVA_OPTIONS].contains("nonProxyHosts= "));
        assert!(
            is_java_notice(&format!("Picked up JAVA_TOOL_OPTIONS: {java}")) && !is_java_notice("Picked up 3 tests")
        );
    }
}
