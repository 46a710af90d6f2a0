//! Protects P1 and P6 with a metadata group: a member can be replaced while the cluster works, also
//! by a careless operator.

use std::time::Duration;

use seawall::metadata::{MembershipAdmin, MetadataError, RemoteMetadataConfig};
use seawall::simulator::plan::{Plan, Topology};

use crate::support::brokers::publish_on;
use crate::support::metadata::{consensus_held, leader, replace};
use crate::support::{Stage, scenario_with};

/// Three metadata members on machines of their own, three bookies and two brokers.
fn apart(plan: &mut Plan) {
    plan.shape.metadata = 3;
    plan.shape.brokers = 2;
    plan.metadata_log_bytes = 8 * 1024;
}

#[test]
fn a_member_is_replaced_while_the_cluster_works() {
    scenario_with(Topology::Cluster, apart, |mut stage| async move {
        stage.keep_everything().await;
        let mut acknowledged = publish_on(&mut stage, 10).await;
        let leader = leader(&mut stage).await;
        let (old, address) = {
            let node = &stage.cluster.nodes[leader];
            (node.member_id().expect("a member"), node.rpc_address())
        };
        let runtime = stage.client_runtime();
        let addresses = stage.cluster.metadata_addresses();
        let admin = MembershipAdmin::new(runtime, &addresses, RemoteMetadataConfig::default());
        let removing = admin.clone();
        stage.client(async move { removing.remove_member(old).await }).await.expect("removed");
        let machine = stage.cluster.nodes[leader].machine.clone();
        machine.crash();
        machine.wipe_disk();
        stage.cluster.nodes[leader].become_member(9);
        let adding = admin.clone();
        stage.client(async move { adding.add_member(9, &address).await }).await.expect("added");
        let group = stage.client(async move { admin.members().await }).await.expect("listed");
        let ids: Vec<u64> = group.members.iter().map(|member| member.id).collect();
        assert!(ids.len() == 3 && ids.contains(&9) && !ids.contains(&old), "{group:?}");
        assert!(group.members.iter().all(|member| member.votes), "{group:?}");
        acknowledged.extend(publish_on(&mut stage, 10).await);
        stage.all_there(&acknowledged).await;
        consensus_held(&stage);
    });
}

fn admin(stage: &Stage) -> MembershipAdmin {
    let addresses = stage.cluster.metadata_addresses();
    MembershipAdmin::new(stage.client_runtime(), &addresses, RemoteMetadataConfig::default())
}

/// Wipes a node, which the supervisor starts again and again with its old settings.
async fn wipe_and_see_refused(stage: &mut Stage, place: usize) {
    assert!(stage.cluster.nodes[place].wipe());
    stage.cluster.nodes[place].gave_up_because = None;
    stage.pass(Duration::from_secs(10)).await;
    let reason = stage.cluster.nodes[place].gave_up_because.clone().expect("it takes part");
    assert!(reason.contains("with another disk"), "{reason}");
}

#[test]
fn a_wiped_member_that_started_with_its_old_settings_is_replaced() {
    scenario_with(Topology::Cluster, apart, |mut stage| async move {
        stage.keep_everything().await;
        let mut acknowledged = publish_on(&mut stage, 10).await;
        wipe_and_see_refused(&mut stage, 1).await;
        let (removing, adding) = (admin(&stage), admin(&stage));
        stage.client(async move { removing.remove_member(2).await }).await.expect("removed");
        stage.cluster.nodes[1].machine.crash();
        stage.cluster.nodes[1].become_member(4);
        let address = stage.cluster.nodes[1].rpc_address();
        stage.client(async move { adding.add_member(4, &address).await }).await.expect("added");
        // The new member's vote is needed now.
        stage.keep_down("metadata-0", Duration::from_secs(3600));
        stage.machine("metadata-0").crash();
        acknowledged.extend(publish_on(&mut stage, 10).await);
        stage.all_there(&acknowledged).await;
        let listing = admin(&stage);
        stage.client(async move { listing.members().await }).await.expect("a quorum");
        consensus_held(&stage);
    });
}

/// The first replacement has greeted only members that are gone in the end.
#[test]
fn a_wiped_member_is_refused_by_members_that_joined_after_it() {
    scenario_with(Topology::Cluster, apart, |mut stage| async move {
        for (place, id) in [(0, 4), (1, 5), (2, 6)] {
            replace(&mut stage, place, id).await;
        }
        wipe_and_see_refused(&mut stage, 0).await;
        consensus_held(&stage);
    });
}

/// With one of three members dead, either change would cost the group its quorum for good.
#[test]
fn a_change_that_names_the_wrong_member_is_refused() {
    scenario_with(Topology::Cluster, apart, |mut stage| async move {
        stage.keep_down("metadata-1", Duration::from_secs(3600));
        stage.machine("metadata-1").crash();
        stage.pass(Duration::from_secs(10)).await;
        let (admin, address) = (admin(&stage), stage.cluster.nodes[1].rpc_address());
        let changing = async move {
            for id in [1, 3] {
                for done in [admin.remove_member(id).await, admin.add_member(id, &address).await] {
                    assert!(matches!(done, Err(MetadataError::Refused(_))), "{id}: {done:?}");
                }
            }
            admin.remove_member(2).await
        };
        stage.client(changing).await.expect("the dead member is removed");
    });
}
