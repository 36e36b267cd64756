#!/bin/bash
# install.sh FOLDER: fills an empty folder with the cluster's programs and images. Installs nothing on the machine.
set -euo pipefail
scripts=$(cd "$(dirname "$0")" && pwd)
cd "$1"
mkdir -p bin debian images
[ -d conda ] || micromamba create --quiet --yes --prefix "$PWD/conda" --override-channels --channel conda-forge \
  kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16 coredns=1.8.4 cni-plugins=1.3.0 seaweedfs=4.18
# Debian 12 keeps these at containerd 1.6, runc 1.1 and nftables 1.0.
"$scripts/../../foreign/debian.sh" debian bookworm \
  containerd runc nftables libnftables1 libnftnl11 libjansson4 libxtables12 libmnl0 libedit2 libbsd0 libseccomp2

for name in etcd kube-{apiserver,controller-manager,scheduler,proxy} kubelet kubectl coredns weed; do ln -sf "../conda/bin/$name" bin/; done
for name in containerd containerd-shim-runc-v2 ctr; do ln -sf "../debian/usr/bin/$name" bin/; done
libraries=$(echo "$PWD"/debian/{usr/,}lib/"$(uname -m)"-linux-gnu | tr ' ' :)
for name in nft runc; do
  printf '#!/bin/sh\nLD_LIBRARY_PATH=%s exec %s "$@"\n' "$libraries" "$PWD/debian/usr/sbin/$name" > "bin/$name"
  chmod +x "bin/$name"
done

cc -static -Os -s -o images/pause -x c - <<'C'
#include <signal.h>
#include <unistd.h>
static void end(int number) { _exit(0); }
int main(void) { signal(SIGTERM, end); signal(SIGINT, end); signal(SIGCHLD, SIG_IGN); for (;;) pause(); }
C
python3 "$scripts/image.py" images/pause.tar test.invalid/pause:1 images/pause
# In place of the published image, under its name.
python3 "$scripts/image.py" images/seaweedfs.tar chrislusf/seaweedfs:4.18 conda/bin/weed /bin/sh
