#!/usr/bin/env bash
# Writes the numbers from 1 to COUNT, then reads and prints them, also while a broker fails.
#   examples/curl/pubsub.sh [TOPIC [COUNT [URL...]]]      needs curl and jq
set -euo pipefail
topic=${1:-numbers-$$} count=${2:-10}
brokers=("${@:3}")
[ $# -gt 2 ] || brokers=(http://localhost:809{2,3,4})

# Sends a request to each broker in turn, until one serves it.
call() {
  local attempt response
  for attempt in {0..59}; do
    response=$(curl -fs --max-time 35 "${brokers[attempt % ${#brokers[@]}]}/v1/topics/$topic/$1" "${@:2}") &&
      echo "$response" && return
    sleep 0.2
  done
  echo "no broker served $1" >&2 && return 1
}

# The publisher's name and the sequence number make a repeated request harmless.
publisher=curl-$$-$RANDOM
for number in $(seq "$count"); do
  call "records?key=$publisher&publisher=$publisher&sequence=$number" \
    -H 'content-type: application/json' -d "$number" >/dev/null
done

position='' received=0
while ((received < count)); do
  reply=$(call "records?position=$position")
  mine=$(jq --arg key "$publisher" '[.records[] | select(.key == $key) | .value]' <<<"$reply")
  jq '.[]' <<<"$mine"
  position=$(jq -r .position <<<"$reply") received=$((received + $(jq length <<<"$mine")))
done
