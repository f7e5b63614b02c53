//! Appends on one stream: each is checked and answered on its own.

use std::time::Duration;

use redlatch_proto::v1;
use redlatch_proto::v1::append_response::Result::HigherVote;
use redlatch_raft::proposal_queues::CommandClass;
use tonic::Code;

use super::world::{Cluster, run};

/// An append without entries from the leader of term 0, which every node has left behind. So its
/// answer is the higher vote of the node.
fn stale_append(sender: u64, leader: u64) -> v1::AppendRequest {
    v1::AppendRequest {
        sender,
        vote: Some(v1::RaftVote { term: 0, node: Some(leader), committed: true }),
        ..Default::default()
    }
}

fn is_answered(answer: &Result<v1::AppendResponse, Code>) -> bool {
    matches!(answer, Ok(answer) if matches!(answer.result, Some(HigherVote(_))))
}

#[test]
fn a_refused_append_ends_only_its_stream() {
    run(40, async {
        let cluster = Cluster::start().await;
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        let (own, forged) = (stale_append(2, 2), stale_append(2, 3));
        let appends = vec![own.clone(), forged, own.clone()];
        let answers = cluster.stream_appends(2, 1, appends).await;
        assert!(is_answered(&answers[0]), "{answers:?}");
        assert_eq!(answers[1..], [Err(Code::PermissionDenied)]);
        let next = cluster.stream_appends(2, 1, vec![own]).await;
        assert!(next.len() == 1 && is_answered(&next[0]), "{next:?}");
        cluster.checkpoint().await;
    });
}

#[test]
fn a_red_does_not_wait_for_the_answer_to_the_entry_before_it() {
    const ONE_WAY: Duration = Duration::from_millis(100);
    run(41, async {
        let cluster = Cluster::start().await;
        cluster.checkpoint().await;
        cluster.wait_until_equal().await;
        let node = cluster.node(cluster.leader().await).await;
        madsim::net::NetSim::current().update_config(|it| it.send_latency = ONE_WAY..ONE_WAY * 101 / 100);
        let earlier = node.propose(CommandClass::Safety, cluster.command(), ONE_WAY * 3);
        let red = async {
            madsim::time::sleep(ONE_WAY / 10).await;
            node.propose(CommandClass::Red, cluster.command(), ONE_WAY * 3).await
        };
        let (earlier, red) = futures::future::try_join(earlier, red).await.expect("each takes one round trip");
        assert_eq!(red.entry.index, earlier.entry.index + 1);
    });
}
