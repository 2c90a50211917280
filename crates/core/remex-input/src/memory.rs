//! Sizes caches and budgets by the memory that the process may use.
//!
//! The kernel kills a process that exceeds the limit of its container, without an error that it could handle. So everything
//! that may keep many megabytes passes its usual size through [`scale`]. A size that affects the result of a command must
//! not, because the members may have different limits.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// From this limit on, everything has its usual size.
pub const AMPLE_BYTES: u64 = 1 << 30;

/// The program, its threads and the allocator need this much whatever the sizes are.
const FIXED_BYTES: u64 = 64 << 20;

/// Nothing shrinks below this fraction of its usual size (1/16).
const SMALLEST_PART: usize = 16;

/// Returns the lowest limit of the cgroup of this process and its parents, or else the memory of the machine. `None` if the
/// system reports neither. The first result stays valid until the process exits.
pub fn limit_bytes() -> Option<u64> {
    static LIMIT: LazyLock<Option<u64>> = LazyLock::new(|| {
        // A path in the list of mounts need not be UTF-8.
        find_limit(&|path| {
            String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
        })
    });
    *LIMIT
}

/// Returns the size that a cache or a budget has within the limit.
pub fn scale(usual: usize) -> usize {
    scale_to(usual, limit_bytes().unwrap_or(AMPLE_BYTES))
}

fn scale_to(usual: usize, limit_bytes: u64) -> usize {
    let variable_bytes = limit_bytes.min(AMPLE_BYTES).saturating_sub(FIXED_BYTES);
    let scaled = usual as u128 * u128::from(variable_bytes) / u128::from(AMPLE_BYTES - FIXED_BYTES);
    usize::try_from(scaled).unwrap_or(usual).max(usual.div_ceil(SMALLEST_PART))
}

/// `read` returns the text of a file, which is empty if it cannot be read.
fn find_limit(read: &dyn Fn(&Path) -> String) -> Option<u64> {
    let groups = read(Path::new("/proc/self/cgroup"));
    let mounts = read(Path::new("/proc/self/mountinfo"));
    let mut limits = Vec::from_iter(
        field(&read(Path::new("/proc/meminfo")), "MemTotal:").map(|kib| kib.saturating_mul(1024)),
    );
    for folder in mounts.lines().filter_map(|mount| own_folders(mount, &groups)).flatten() {
        // Version 2 slows a process down heavily above `memory.high`. Without a limit, its files contain `max`.
        for name in ["memory.max", "memory.high", "memory.limit_in_bytes"] {
            limits.extend(read(&folder.join(name)).trim().parse::<u64>().ok());
        }
        // Version 1 also reports the limits of parents that a container cannot see.
        limits.extend(field(&read(&folder.join("memory.stat")), "hierarchical_memory_limit "));
    }
    limits.into_iter().min()
}

/// Returns the number in the line that begins with `name`.
fn field(text: &str, name: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_whitespace().next()?.parse().ok()
}

/// Returns the folders of the own cgroup and its parents, if this line of `mountinfo` is a hierarchy that can limit memory.
fn own_folders(mount: &str, groups: &str) -> Option<Vec<PathBuf>> {
    let (place, file_system) = mount.split_once(" - ")?;
    let controller = match file_system.split(' ').collect::<Vec<_>>()[..] {
        ["cgroup2", ..] => "",
        ["cgroup", _, options] if options.split(',').any(|it| it == "memory") => "memory",
        _ => return None,
    };
    let group = groups.lines().find_map(|line| {
        let (_number, rest) = line.split_once(':')?;
        let (controllers, group) = rest.split_once(':')?;
        controllers.split(',').any(|it| it == controller).then_some(group)
    })?;
    // The kernel escapes spaces and backslashes, and the names of systemd often contain the latter.
    let mut paths =
        place.split(' ').skip(3).map(|it| it.replace("\\040", " ").replace("\\134", "\\"));
    let root = paths.next()?;
    let mount_point = PathBuf::from(paths.next()?);
    // A container often has only its own part of the hierarchy mounted.
    let below = Path::new(group).strip_prefix(root).ok()?;
    Some(below.ancestors().map(|path| mount_point.join(path)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(groups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<u64> {
        let system = [
            ("/proc/self/cgroup", groups),
            ("/proc/self/mountinfo", mounts),
            ("/proc/meminfo", "MemTotal:   9 kB\n"),
        ];
        find_limit(&|path| {
            let file = system.iter().chain(files).find(|(name, _)| Path::new(name) == path);
            file.map_or("", |(_, text)| text).to_owned()
        })
    }

    #[test]
    fn lowest_limit_of_version_2_counts_with_parents_and_machine() {
        let mounts = "1 0 8:1 / / rw - ext4 /dev/a rw\n2 1 0:2 / /c rw shared:4 - cgroup2 none rw";
        let own = ("/c/pod/a/memory.max", "max\n");
        assert_eq!(limit("0::/pod/a\n", mounts, &[own]), Some(9216));
        assert_eq!(limit("0::/pod/a\n", mounts, &[own, ("/c/pod/memory.max", "70\n")]), Some(70));
        assert_eq!(limit("0::/\n", mounts, &[("/c/memory.high", "60\n")]), Some(60));
        assert_eq!(find_limit(&|_| String::new()), None);
    }

    #[test]
    fn limit_of_version_1_is_found_in_a_partly_mounted_hierarchy() {
        let groups = "5:cpu:/other\n4:memory:/docker/a\\b\n0::/";
        let mounts = "2 1 0:2 /docker/a\\134b /c rw - cgroup cgroup rw,memory";
        let own = ("/c/memory.limit_in_bytes", "80\n");
        let parents = ("/c/memory.stat", "rss 1\nhierarchical_memory_limit 50\n");
        assert_eq!(limit(groups, mounts, &[own]), Some(80));
        assert_eq!(limit(groups, mounts, &[own, parents]), Some(50));
    }

    #[test]
    fn sizes_shrink_with_the_limit_but_never_grow() {
        let limits = [0, 256 << 20, 1 << 30, u64::MAX];
        assert_eq!(limits.map(|limit| scale_to(160, limit)), [10, 32, 160, 160]);
    }
}
