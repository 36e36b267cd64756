# What the reader of docs/start/production.md has: three hosts with the package, two buckets and a chat.
# It must be sourced in new network, mount and process namespaces, with the socket and the keys of the S3 server.
set -eEo pipefail
[[ $$ == 1 ]]
trap 'echo "failed: $BASH_COMMAND" >&2; tail -n 20 /mnt/*.log >&2' ERR

NAME=events.example.com
R2_URL=http://10.0.0.254:9000
R2_KEY_ID=$2
R2_SECRET=$3
SLACK_URL=http://10.0.0.254:9001/chat
# The reader's certificate is from an authority that all machines trust.
export SSL_CERT_FILE=/mnt/ca.pem CURL_CA_BUNDLE=/mnt/ca.pem
export PACKAGE=${BASH_SOURCE%/*}/../../deploy/package

umask 022
mount -t tmpfs none /mnt
mount -t tmpfs none /var/lib
mkdir /mnt/{bin,etc,work}
install -m 644 ca.pem /mnt
touch /mnt/bin/watershed
mount --bind "$(type -P watershed)" /mnt/bin/watershed
PATH=/mnt/bin:$PATH
mount -t overlay none -o lowerdir=/etc,upperdir=/mnt/etc,workdir=/mnt/work /etc
mkdir -p /etc/watershed /etc/cron.daily /var/lib/watershed
echo watershed:x:64000:64000::/:/bin/false >> /etc/passwd
echo watershed:x:64000: >> /etc/group
echo 127.0.0.1 localhost > /etc/hosts

eventually() {
  local deadline=$((SECONDS + 180))
  until "$@"; do
    ((SECONDS < deadline)) || { echo "never held: $*" >&2; return 1; }
    sleep 0.2
  done
}

# As with SSH, the shell's settings for Watershed stay behind.
ssh() {
  nsenter --target "$(< "/mnt/${1#root@}.host")" --net --mount \
    env -u WATERSHED_ENDPOINT -u WATERSHED_KEY_FILE HOST="${1#root@}" bash -c "${*:2}"
}

scp() {
  local target=${*: -1}
  tar -c "${@:1:$#-1}" | ssh "${target%:*}" tar -x -C "${target#*:}"
}

# Runs the command of the package's unit, as its user.
systemctl() {
  case "$*" in
    'start watershed' | 'enable --now watershed')
      install -d -m 700 -o watershed -g watershed /var/lib/watershed
      setpriv --reuid watershed --regid watershed --clear-groups \
        $(sed -n 's/^ExecStart=//p' "$PACKAGE/watershed.service") &>> "/mnt/$HOST.log" &
      echo $! > "/mnt/$HOST.pid" ;;
    'stop watershed') kill "$(< "/mnt/$HOST.pid")" && tail --pid "$(< "/mnt/$HOST.pid")" -f /dev/null ;;
    *) return 1 ;;
  esac
}
export -f systemctl

ip link set lo up
ip link add switch up type bridge
ip address add 10.0.0.254/24 dev switch
for n in 1 2 3; do
  echo "10.0.0.$n node-$n $NAME" >> /etc/hosts
  unshare --net --mount bash -c "echo \$\$ > /mnt/node-$n.host; exec sleep infinity" &
  eventually test -s /mnt/node-$n.host
  ip link add port$n up master switch type veth peer name eth0 netns $!
  ssh node-$n "set -e; ip link set lo up; ip link set eth0 up; ip address add 10.0.0.$n/24 dev eth0
    for folder in /etc/watershed /etc/cron.daily /var/lib; do mount -t tmpfs -o mode=755 none \$folder; done"
done

python3 "${BASH_SOURCE%/*}/production_services.py" "$1" > /mnt/chat.log &
s3() { curl -fsS --aws-sigv4 aws:amz:auto:s3 --user "$R2_KEY_ID:$R2_SECRET" "$R2_URL/$1" "${@:2}"; }
for bucket in watershed-lake watershed-backups; do eventually s3 $bucket -X PUT -d ''; done

# prints PATTERN COMMAND...
prints() {
  local output
  output=$("${@:2}") && [[ $output =~ $1 ]]
}

# answers STATUS NODE KEY PATH BODY. Over HTTP/2, curl 7.88 often reports a stream error in place of a refusal.
answers() {
  prints "^$1$" curl -sS --http1.1 -o /dev/null -w '%{http_code}' --connect-to "::$2:" "https://$NAME:4318/v1/$4" -H "x-api-key: $3" --json "$5"
}

# has_events COUNT CONDITION: on each node.
has_events() {
  for node in node-{1,2,3}; do
    prints "\"n\":$1}" curl -fsS --connect-to "::$node:" "https://$NAME:4318/v1/sql" -H "x-api-key: $(< team.key)" \
      --json "{\"sql\": \"SELECT count(*) AS n FROM events WHERE $2\"}" || return
  done
}

# The results that the page promises.
check_step() {
  local signup='{"userId": "bob", "event": "Signup"}'
  case $1 in
    2) for node in node-{1,2,3}; do
        prints $node:4319 watershed cluster status
        answers 401 $node '' track "$signup"
      done ;;
    3) answers 403 node-2 "$(< app.key)" sql '{"sql": "SELECT 1"}'
      answers 403 node-3 "$(< team.key)" track "$signup"
      eventually has_events 1 "actor_id = 'ada' AND ns = 'shop' AND _tier = 'lake'"
      prints '<Key>events/[^<]*\.parquet' s3 watershed-lake ;;
    4) eventually grep -q "Errors.*https://$NAME:4318" /mnt/chat.log ;;
    5) prints '<Key>daily/backups/[^<]*\.json' s3 watershed-backups
      # It follows the backup, so only nodes that were not restored would have it.
      answers 200 node-1 "$(< app.key)" track "$signup" ;;
    6) prints '<Key>restored/[^<]*\.parquet' s3 watershed-lake
      for key in $(s3 watershed-lake | grep -oP '(?<=<Key>)events/[^<]*'); do s3 "watershed-lake/${key//=/%3D}" -X DELETE; done
      has_events 2 "actor_id = 'ada' OR event_name = 'drill'"
      has_events 0 "actor_id = 'bob'"
      prints Errors watershed alerts list --key-file team.key
      ssh node-1 /etc/cron.daily/watershed-backup
      ssh node-1 systemctl stop watershed
      eventually answers 200 node-2 "$(< app.key)" track "$signup" ;;
  esac
  echo "step $1 holds"
}
