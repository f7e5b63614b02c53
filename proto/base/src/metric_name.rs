//! Names of metrics, checked at compile time: `redlatch_<subsystem>_<what>_<unit>`, in lower case.

// Defines one type of name for each kind of metric. The literal after the type says whether its names end in `_total`.
macro_rules! names {
    ($($(#[$doc:meta])* $name:ident $ends_in_total:literal;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub struct $name(&'static str);

        impl $name {
            /// Checks a name. A constant with an invalid name does not compile.
            ///
            /// # Panics
            /// If the name is not `redlatch_<subsystem>_<what>_<unit>`.
            pub const fn new(name: &'static str) -> $name {
                assert!(is_metric_name(name), "redlatch_<subsystem>_<what>_<unit>");
                assert!(ends_with(name, "_total") == $ends_in_total, "counters, and only they, end in _total");
                $name(name)
            }

            /// The name as text.
            pub const fn as_str(self) -> &'static str {
                self.0
            }
        }
    )*};
}

names! {
    /// The name of a counter.
    CounterName true;
    /// The name of a gauge.
    GaugeName false;
    /// The name of a histogram.
    HistogramName false;
}

const fn is_metric_name(name: &str) -> bool {
    let bytes = name.as_bytes();
    let prefix = b"redlatch_";
    let mut at = 0;
    let mut parts = 1;
    while at < bytes.len() {
        let byte = bytes[at];
        if at < prefix.len() && byte != prefix[at] {
            return false;
        }
        let would_leave_empty_part = at == 0 || at + 1 == bytes.len() || bytes[at - 1] == b'_';
        match byte {
            b'a'..=b'z' | b'0'..=b'9' => {}
            b'_' if !would_leave_empty_part => parts += 1,
            _ => return false,
        }
        at += 1;
    }
    // At least `redlatch`, subsystem, what and unit.
    parts >= 4
}

const fn ends_with(name: &str, end: &str) -> bool {
    let name = name.as_bytes();
    let end = end.as_bytes();
    if name.len() < end.len() {
        return false;
    }
    let mut at = 0;
    while at < end.len() {
        if name[name.len() - end.len() + at] != end[at] {
            return false;
        }
        at += 1;
    }
    true
}

/// Formats one gauge for Prometheus. Each item of `series` is the rest of a line after the name: the labels and the
/// value.
pub fn gauge_text(name: GaugeName, help: &str, series: impl IntoIterator<Item = String>) -> String {
    let name = name.as_str();
    let lines = Vec::from_iter(series.into_iter().map(|it| format!("{name}{it}\n")));
    format!("# HELP {name} {help}\n# TYPE {name} gauge\n{}", lines.concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_follow_the_pattern() {
        for good in ["redlatch_raft_append_bytes", "redlatch_node_http2_open_streams"] {
            assert!(is_metric_name(good), "{good}");
        }
        for bad in [
            "redlatch_raft_bytes",
            "raft_append_time_bytes",
            "redlatch__append_bytes",
            "redlatch_Raft_append_bytes",
            "redlatch_raft_append_",
            "_redlatch_raft_append_bytes",
            "",
            "redlatch",
        ] {
            assert!(!is_metric_name(bad), "{bad}");
        }
    }
}
