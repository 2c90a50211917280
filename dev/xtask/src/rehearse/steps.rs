//! The failures, updates and size changes that `cargo xtask rehearse` tests. After each of them,
//! the cluster must be healthy and have all acknowledged writes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::ensure;

use super::cluster::{Cluster, NAMESPACE};
use super::writer::Writer;
use crate::commands::{print, print_heading};

/// Time during which names do not resolve. A name server may have cached that a name does not
/// exist.
const DNS_FAILURE: Duration = Duration::from_secs(6);
/// Exit code of `remex` after the node was removed from the cluster.
const EXIT_REMOVED: i32 = 9;
/// Time limit for the exit of a removed node.
const EXIT_TIMEOUT: Duration = Duration::from_secs(60);

/// A step: its title, its function, and the pods that must be healthy afterwards.
type Step = (&'static str, fn(&mut Cluster) -> anyhow::Result<()>, &'static [u64]);

const STEPS: &[Step] = &[
    ("the pod of the leader is deleted and gets a new address", delete_leader, &[0, 1, 2]),
    ("the machine of the leader fails, and the pod gets a new address", kill_leader, &[0, 1, 2]),
    ("a pod loses its volume", |cluster| replace_volume(cluster, 0), &[0, 1, 2]),
    ("a pod restarts while names do not resolve", restart_without_dns, &[0, 1, 2]),
    ("scale from 3 to 5 pods", add_two_pods, &[0, 1, 2, 3, 4]),
    (
        "a pod that is not in the join list loses its volume",
        |cluster| replace_volume(cluster, 4),
        &[0, 1, 2, 3, 4],
    ),
    ("scale from 5 to 3 pods", remove_two_pods, &[0, 1, 2]),
    ("rolling update", update_pods, &[0, 1, 2]),
];

/// Runs all steps with the manifests in `deploy/kubernetes`.
pub(super) fn run(cluster: &mut Cluster) -> anyhow::Result<()> {
    let acknowledged = &mut BTreeSet::new();
    print_heading("first start of all pods while names do not resolve")?;
    first_boot(cluster)?;
    for (number, (title, step, pods)) in STEPS.iter().enumerate() {
        print_heading(title)?;
        let service = cluster.manifest.name.clone();
        let writer = Writer::start(Arc::clone(&cluster.image), &service, &format!("step{number}"));
        let happened = step(cluster);
        let duration = happened.and_then(|()| cluster.wait_healthy(pods));
        let written = writer.stop()?;
        let duration = duration?;
        print(&format!(
            "  healthy after {:.1} s; {} writes, {} failed, the longest took {:.1} s",
            duration.as_secs_f32(),
            written.acknowledged.len() + written.failed.len(),
            written.failed.len(),
            written.longest.as_secs_f32()
        ))?;
        for failure in &written.failed {
            print(&format!("  failed: {failure}"))?;
        }
        ensure!(!written.acknowledged.is_empty(), "no write was acknowledged");
        acknowledged.extend(written.acknowledged);
        check_data(cluster, acknowledged, pods)?;
    }
    print_heading("all machines lose power")?;
    for pod in 0..3 {
        cluster.kill(pod)?;
    }
    (0..3).try_for_each(|pod| cluster.start(pod))?;
    print_duration(cluster.wait_healthy(&[0, 1, 2])?)?;
    check_data(cluster, acknowledged, &[0, 1, 2])?;
    print_heading("all volumes are lost and a backup is restored")?;
    print_duration(restore_backup(cluster)?)?;
    check_data(cluster, acknowledged, &[0, 1, 2])?;
    print_heading("a new cluster of five pods")?;
    for pod in 0..3 {
        cluster.kill(pod)?;
        cluster.lose_volume(pod)?;
    }
    // These volumes belong to the pods 3 and 4, which were removed earlier.
    [3, 4].into_iter().try_for_each(|pod| cluster.lose_volume(pod))?;
    (0..5).try_for_each(|pod| cluster.start(pod))?;
    print_duration(cluster.wait_healthy(&[0, 1, 2, 3, 4])?)?;
    print_heading("all steps succeeded")?;
    print(&format!("  all {} acknowledged writes exist", acknowledged.len()))
}

fn print_duration(duration: Duration) -> anyhow::Result<()> {
    print(&format!("  healthy after {:.1} s", duration.as_secs_f32()))
}

/// Checks that every node has all acknowledged writes.
fn check_data(
    cluster: &Cluster,
    acknowledged: &BTreeSet<String>,
    pods: &[u64],
) -> anyhow::Result<()> {
    for &pod in pods {
        let keys = cluster.run_client(&["ls", "--keys", "-e", &cluster.url(pod)])?;
        let keys: BTreeSet<&str> = keys.lines().collect();
        let lost: Vec<&String> =
            acknowledged.iter().filter(|key| !keys.contains(key.as_str())).collect();
        ensure!(
            lost.is_empty(),
            "{} has lost the acknowledged writes {lost:?}",
            cluster.pod_name(pod)
        );
    }
    Ok(())
}

fn first_boot(cluster: &mut Cluster) -> anyhow::Result<()> {
    let pods: Vec<u64> = (0..cluster.manifest.replicas).collect();
    pods.iter().try_for_each(|&pod| cluster.start(pod))?;
    thread::sleep(DNS_FAILURE);
    cluster.name_server.set_answers(true);
    let duration = cluster.wait_healthy(&pods)?;
    print(&format!("  healthy {:.1} s after the names resolve", duration.as_secs_f32()))
}

fn delete_leader(cluster: &mut Cluster) -> anyhow::Result<()> {
    let leader = cluster.leader()?;
    stop_pod(cluster, leader)?;
    cluster.start(leader)
}

/// Stops a pod, which must exit without an error.
fn stop_pod(cluster: &mut Cluster, pod: u64) -> anyhow::Result<()> {
    let begun = Instant::now();
    let code = cluster.terminate(pod)?;
    ensure!(code == Some(0), "{} exited with {code:?}", cluster.pod_name(pod));
    let name = cluster.pod_name(pod);
    print(&format!("  {name} exited {:.1} s after its deletion", begun.elapsed().as_secs_f32()))
}

fn kill_leader(cluster: &mut Cluster) -> anyhow::Result<()> {
    let leader = cluster.leader()?;
    cluster.kill(leader)?;
    cluster.start(leader)
}

fn replace_volume(cluster: &mut Cluster, pod: u64) -> anyhow::Result<()> {
    cluster.kill(pod)?;
    cluster.lose_volume(pod)?;
    cluster.start(pod)
}

fn restart_without_dns(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.kill(1)?;
    cluster.name_server.set_answers(false);
    cluster.start(1)?;
    thread::sleep(DNS_FAILURE);
    cluster.name_server.set_answers(true);
    Ok(())
}

fn add_two_pods(cluster: &mut Cluster) -> anyhow::Result<()> {
    [3, 4].into_iter().try_for_each(|pod| cluster.start(pod))
}

/// Removes the members first and then their pods, as `docs/how-to/deploy/kubernetes.md` describes.
fn remove_two_pods(cluster: &mut Cluster) -> anyhow::Result<()> {
    for pod in [4, 3] {
        let url = format!("http://{}.{NAMESPACE}:7480", cluster.manifest.name);
        cluster.run_client(&["cluster", "remove", &cluster.pod_name(pod), "-e", &url])?;
        let code = cluster.wait_exit(pod, EXIT_TIMEOUT)?;
        ensure!(code == Some(EXIT_REMOVED), "{} exited with {code:?}", cluster.pod_name(pod));
        // The StatefulSet still has the old number of pods, so it starts this pod again.
        cluster.start(pod)?;
        let code = cluster.wait_exit(pod, EXIT_TIMEOUT)?;
        ensure!(
            code == Some(EXIT_REMOVED),
            "{} restarted and exited with {code:?}",
            cluster.pod_name(pod)
        );
    }
    Ok(())
}

/// Restores a backup, as `docs/how-to/deploy/kubernetes.md` describes.
fn restore_backup(cluster: &mut Cluster) -> anyhow::Result<Duration> {
    let backup = cluster.back_up(1)?;
    for pod in 0..3 {
        cluster.kill(pod)?;
        cluster.lose_volume(pod)?;
    }
    cluster.restore(&backup)?;
    (0..3).try_for_each(|pod| cluster.start(pod))?;
    cluster.wait_healthy(&[0, 1, 2])
}

fn update_pods(cluster: &mut Cluster) -> anyhow::Result<()> {
    for pod in [2, 1, 0] {
        stop_pod(cluster, pod)?;
        cluster.start(pod)?;
        let duration = cluster.wait_healthy(&[0, 1, 2])?;
        print(&format!("  healthy {:.1} s after the start", duration.as_secs_f32()))?;
        thread::sleep(Duration::from_secs(cluster.manifest.min_ready_s));
    }
    Ok(())
}
