//! Three machines with slow disks and narrow links. Their network namespaces reach no other machine.

use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

use crate::cluster::NODES;
use crate::process::output;

/// The number of the machine of the clients, which has no limits.
pub(super) const CLIENTS: usize = NODES;

const DISK_LIMITS: &str = "limits.iops-total=500,limits.bps-total=25000000";
const LINK_LIMITS: &str = "rate 100mbit burst 128k latency 20ms";

/// The disk of a machine is mounted at the folder with its number.
#[derive(Debug)]
pub(super) struct Machines {
    pub(super) directory: TempDir,
    /// Scripts that remove everything again, from the last to the first.
    removals: Vec<String>,
}

pub(super) fn host(machine: usize) -> String {
    format!("10.77.0.{}", machine + 1)
}

fn namespace(machine: usize) -> String {
    format!("remex-{}-{machine}", std::process::id())
}

impl Machines {
    /// Creates the machines without their limits, so that they can be filled quickly.
    pub(super) fn create(parent: &Path) -> anyhow::Result<Self> {
        let mut machines = Self { directory: TempDir::new_in(parent)?, removals: Vec::new() };
        // The disks are in memory, because the disk of the host could stall all three at once.
        machines.add("mount -t tmpfs remex-disks .", "umount --lazy .".to_owned())?;
        let hub = namespace(CLIENTS);
        for machine in (0..=CLIENTS).rev() {
            let name = namespace(machine);
            let address = host(machine);
            machines.add(&format!("ip netns add {name}"), format!("ip netns delete {name}"))?;
            if machine == CLIENTS {
                machines.run(&format!("ip -n {hub} link add eth0 type bridge"))?;
            } else {
                let script = format!(
                    "ip -n {hub} link add port{machine} type veth peer name eth0 netns {name}
                     ip -n {hub} link set port{machine} master eth0 up
                     truncate -s 20G {machine}.img
                     mkfs.ext4 -q -E lazy_itable_init=0,lazy_journal_init=0 {machine}.img
                     mkdir {machine}
                     mount -o loop {machine}.img {machine}"
                );
                machines.add(&script, format!("umount {machine}"))?;
            }
            machines.run(&format!(
                "ip -n {name} address add {address}/24 dev eth0
                 ip -n {name} link set eth0 up
                 ip -n {name} link set lo up"
            ))?;
        }
        Ok(machines)
    }

    /// Sets the limits of a stopped machine. Mounting its disk again also empties its page cache.
    pub(super) fn limit(&mut self, machine: usize) -> anyhow::Result<()> {
        self.run(&format!(
            "tc -n {} qdisc add dev eth0 root tbf {LINK_LIMITS}",
            namespace(machine)
        ))?;
        let serve = format!(
            "umount {machine}
             setsid qemu-storage-daemon --pidfile {machine}.pid --object throttle-group,id=limits,{DISK_LIMITS} \
               --blockdev file,node-name=image,filename={machine}.img,cache.no-flush=on \
               --blockdev throttle,node-name=disk,throttle-group=limits,file=image \
               --nbd-server addr.type=unix,addr.path={machine}.socket \
               --export nbd,id=export,node-name=disk,name=,writable=on >/dev/null 2>&1 &
             timeout -v 20 sh -c 'until test -s {machine}.pid; do sleep 0.1; done'"
        );
        self.add(&serve, format!("kill $(cat {machine}.pid)"))?;
        let attach = format!(
            "touch {machine}.disk
             setsid nbdfuse {machine}.disk --unix {machine}.socket >/dev/null 2>&1 &
             timeout -v 20 sh -c 'until test -s {machine}.disk; do sleep 0.1; done'"
        );
        self.add(&attach, format!("umount --lazy {machine}.disk"))?;
        let mount = format!(
            "device=$(losetup --find --show --direct-io=on {machine}.disk)
             trap 'losetup --detach $device' EXIT
             mount $device {machine}"
        );
        self.add(&mount, format!("umount {machine}"))
    }

    /// Returns a command that runs a program on a machine.
    pub(super) fn command(machine: usize, program: &Path) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/run/netns/{}", namespace(machine))).arg(program);
        command
    }

    fn add(&mut self, script: &str, removal: String) -> anyhow::Result<()> {
        self.run(script)?;
        self.removals.push(removal);
        Ok(())
    }

    fn run(&self, script: &str) -> anyhow::Result<()> {
        output(Command::new("sh").args(["-ec", script]).current_dir(&self.directory)).map(drop)
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        for removal in self.removals.iter().rev() {
            // A disk that was mounted twice is already unmounted.
            self.run(removal).ok();
        }
    }
}
