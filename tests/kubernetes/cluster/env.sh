# Shared by the cluster's scripts.
: "${K8S_TOOLS:?the folder that install.sh has filled}"
: "${K8S_STATE:?an empty folder for one cluster, not below /run, /var/lib or /var/log}"
MACHINES="1 2 3"
VOLUMES=$(seq 12) # per machine; each is used once
K8S_SCRIPTS=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
export KUBECONFIG=$K8S_STATE/pki/admin.conf
export PATH=$K8S_TOOLS/bin:$PATH
HIERARCHIES="cpu cpuacct cpuset memory devices freezer blkio pids systemd"

# The folder of this process's cgroup in one hierarchy.
own_cgroup() {
  echo "/sys/fs/cgroup/$1$(awk -F: -v h="$1" '$2 == h || $2 == "name=" h { print $3 }' /proc/self/cgroup)"
}

# Creates the cgroup $1 below the present one in each hierarchy and moves this shell into it. Prints the folders.
enter_cgroup() {
  local h parent
  for h in $HIERARCHIES; do
    parent=$(own_cgroup "$h")
    mkdir "$parent/$1"
    if [ "$h" = cpuset ]; then
      cat "$parent/cpuset.cpus" > "$parent/$1/cpuset.cpus"
      cat "$parent/cpuset.mems" > "$parent/$1/cpuset.mems"
    fi
    echo "$parent/$1"
    echo $BASHPID > "$parent/$1/cgroup.procs"
  done
}

# Protects the host from new namespaces: /sys and the kernel settings, except those of the network, become read-only,
# and only our own cgroups are visible.
shield() {
  local h pair
  mount --no-mtab -t tmpfs -o mode=755 tmpfs /run
  umount --recursive --lazy /sys
  mount -t sysfs -o ro sysfs /sys
  mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
  for h in $HIERARCHIES; do
    mkdir /sys/fs/cgroup/$h
    mount -t cgroup -o "$([ $h = systemd ] && echo none,name=systemd || echo $h)" cgroup /sys/fs/cgroup/$h
  done
  mount --bind /proc/sys/net /proc/sys/net
  mount --rbind /proc/sys /proc/sys
  mount -o remount,bind,ro /proc/sys
  # The kubelet insists on these values; it reads them from private files.
  for pair in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    echo "${pair#*=}" > "/run/sysctl-$(basename "${pair%=*}")"
    mount --bind "/run/sysctl-$(basename "${pair%=*}")" "/proc/sys/${pair%=*}"
  done
  ip link set lo up
}

# Repeats a command until it succeeds, for at most $1 seconds.
within() {
  local end=$((SECONDS + $1)); shift
  until "$@" > /dev/null 2>&1; do
    [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }
    sleep 0.5
  done
}
