//! Finds the agents whose shells run in the current clone.

use std::path::Path;

use clap::ValueEnum;
use redlatch_client::git::Git;
use redlatch_client::recorded::attached_agents;
use redlatch_terminal::CommonOptions;

use crate::host::AgentHost;

/// The attached agents of a development organism whose shells may run in this clone.
pub fn attached_in_clone(common: &CommonOptions) -> Vec<String> {
    let is_unnamed = common.config.is_none() && common.subject.is_none();
    let mut agents = common.dir.as_deref().filter(|_| is_unnamed).map(attached_agents).unwrap_or_default();
    if agents.is_empty() {
        return agents;
    }
    // Outside a clone git fails, and no agent is attached there.
    let git = Git::in_folder(Path::new("."));
    let own = git.line(&["rev-parse", "--show-toplevel"]).unwrap_or_default();
    let mut settings = settings_in(&own);
    if !agents.iter().any(|it| starts_agent(&settings, it)) {
        // A new worktree lacks the untracked settings, so it belongs to the agents of the first worktree.
        let worktrees = git.line(&["worktree", "list", "--porcelain"]).unwrap_or_default();
        settings = settings_in(worktrees.lines().find_map(|it| it.strip_prefix("worktree ")).unwrap_or_default());
    }
    // A stopped agent can make a new clone. One that only `origin` connects to the organism may be that of any agent.
    if !common.is_found_by_origin || agents.iter().any(|it| starts_agent(&settings, it)) {
        agents.retain(|it| starts_agent(&settings, it));
    }
    agents
}

/// The text of all hosts' lists of servers in a worktree.
fn settings_in(worktree: &str) -> String {
    let files = AgentHost::value_variants().iter().map(|host| Path::new(worktree).join(host.layout().servers));
    files.filter_map(|it| std::fs::read_to_string(it).ok()).collect()
}

/// Whether the settings, in JSON or TOML, start a program with `--as` and this name.
fn starts_agent(settings: &str, agent: &str) -> bool {
    settings.split_whitespace().collect::<String>().contains(&format!(r#""--as","{agent}""#))
}
