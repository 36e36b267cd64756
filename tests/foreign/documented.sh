# Lets documented commands run unchanged, one after another. It must be sourced in new network,
# mount and process namespaces: the commands use the default ports and system folders.
set -eEo pipefail
[[ $$ == 1 ]]
trap 'echo "failed: $BASH_COMMAND" >&2' ERR
ip link set lo up
mount -t tmpfs none /mnt
mount -t tmpfs none /var/lib
node=

stop_node() {
  if [[ $node ]]; then kill "$node"; wait "$node"; fi
  node=
}

# One event for each filter in the documented streams.
send_events() {
  local now=$(date +%s%N) id=$(openssl rand -hex 8)
  local checkout='"resource": {"attributes": [{"key": "service.name", "value": {"stringValue": "checkout"}}]}'
  post() { env curl -sS --fail -o /dev/null "http://127.0.0.1:4318/v1/$1" --json "${@:2}"; }
  post traces '{"resourceSpans": [{'"$checkout"', "scopeSpans": [{"spans": [{"name": "pay",
    "traceId": "'$id$id'", "spanId": "'$id'", "startTimeUnixNano": "'$((now - 200000000))'", "endTimeUnixNano": "'$now'",
    "attributes": [{"key": "http.response.status_code", "value": {"intValue": "500"}}]}]}]}]}'
  post logs '{"resourceLogs": [{'"$checkout"', "scopeLogs": [{"logRecords": [{"body": {"stringValue": "paid"}}]}]}]}'
  post track '{"userId": "u1", "event": "Signup"}' -H 'x-scope-orgid: acme'
}

# follow PATTERN COMMAND...: ends a stream like Ctrl-C, once a line of its output has matched.
follow() {
  local deadline=$((SECONDS + 90))
  : > stream.out
  env "${@:2}" >> stream.out &
  local reader=$!
  until grep -qE "$1" stream.out; do
    kill -0 $reader
    ((SECONDS < deadline)) || { echo "the stream delivered nothing" >&2; return 1; }
    send_events
    sleep 0.3
  done
  kill $reader
  wait $reader || true
  cat stream.out
}

# A reader would start a node in another terminal.
watershed() {
  echo "+ watershed $*" >&2
  case "$*" in
    *--help | serve*--grpc-addr\ 127.*) env watershed "$@" ;;
    serve*)
      stop_node
      : > node.log
      env watershed "$@" 2>> node.log &
      node=$!
      until grep -q 'is ready' node.log; do
        kill -0 $node || { cat node.log >&2; return 1; }
        sleep 0.05
      done ;;
    restore*)
      [[ -e $2 ]] || env watershed backup "$2"
      env watershed "$@" ;;
    tail*) follow 'checkout|Signup|trace\.' watershed "$@" ;;
    sql*) env watershed "$@" <<< 'SELECT 1' ;;
    cluster\ status*) timeout 60 bash -c 'until watershed "$@"; do sleep 0.5; done' - "$@" ;;
    *) env watershed "$@" ;;
  esac
}

curl() {
  case "$1" in
    -N*) follow '^data: .*("event_type"|"n")' curl --fail-with-body "$@" ;;
    *) env curl --fail-with-body "$@" ;;
  esac
}

watershed serve --data-dir first-node
watershed send
watershed sources otel --example | tee traces.json | curl -s --json @- http://127.0.0.1:4318/v1/traces
