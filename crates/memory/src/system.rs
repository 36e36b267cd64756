//! The memory limit that the system sets for this process.

use std::fs::read_to_string;
use std::path::Path;

/// The smallest of the machine's memory and the limits of the process's cgroup (v1 or v2) and its
/// ancestors. `None` on systems that report neither.
#[must_use]
pub fn process_limit_bytes() -> Option<usize> {
    #[cfg(target_os = "macos")]
    if let Some(bytes) = physical_of_mac() {
        return Some(bytes);
    }
    limit_below(Path::new("/"))
}

#[cfg(target_os = "macos")]
#[expect(unsafe_code, reason = "the standard library has no sysctl")]
fn physical_of_mac() -> Option<usize> {
    let (mut bytes, mut size) = (0_u64, size_of::<u64>());
    let (name, value) = (c"hw.memsize".as_ptr(), (&raw mut bytes).cast());
    // SAFETY: The call writes at most `size` bytes to `value`, and their number to `size`.
    let status = unsafe { libc::sysctlbyname(name, value, &raw mut size, std::ptr::null_mut(), 0) };
    usize::try_from(bytes).ok().filter(|_| status == 0)
}

fn limit_below(root: &Path) -> Option<usize> {
    let groups = read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let limits = groups.lines().filter_map(|line| cgroup_limit(root, line));
    limits.chain(physical(root)).min()
}

/// A container sees its own group at the mount point, which is the last of the ancestors.
fn cgroup_limit(root: &Path, line: &str) -> Option<usize> {
    let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
    let (mount, file) = if controllers.is_empty() {
        ("sys/fs/cgroup", "memory.max")
    } else if controllers.split(',').any(|name| name == "memory") {
        ("sys/fs/cgroup/memory", "memory.limit_in_bytes")
    } else {
        return None;
    };
    let limit = |group: &Path| {
        let text = read_to_string(root.join(mount).join(group).join(file)).ok()?;
        text.trim().parse::<usize>().ok()
    };
    Path::new(group).ancestors().filter_map(limit).min()
}

fn physical(root: &Path) -> Option<usize> {
    let text = read_to_string(root.join("proc/meminfo")).ok()?;
    let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let kibibytes: usize = total?.split_whitespace().next()?.parse().ok()?;
    kibibytes.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_the_smallest_of_machine_and_cgroups() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(limit_below(root.path()), None);
        for (file, text, expected) in [
            ("proc/meminfo", "MemTotal:   8 kB\n", 8192),
            (
                "proc/self/cgroup",
                "4:memory:/host/path\n0::/pod/app\n",
                8192,
            ),
            ("sys/fs/cgroup/pod/app/memory.max", "max\n", 8192),
            ("sys/fs/cgroup/pod/memory.max", "4096\n", 4096),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "2048\n", 2048),
        ] {
            let path = root.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
            assert_eq!(limit_below(root.path()), Some(expected), "{file}");
        }
    }
}
