#!/bin/bash
# The machine's kcat writes a record and reads it in a group: ./kcat.sh given.properties
. "$(dirname "$0")/../steps.sh"

properties=$1
given() { grep "^$1=" "$properties" | cut -d= -f2-; }

# round_trip PROTOCOL MECHANISM PASSWORD
round_trip() {
  local topic options=(-b "$(given "$1")" -X "security.protocol=$1")
  topic=$(new_name kcat)
  [ -z "$2" ] || options+=(-X "sasl.mechanism=$2" -X "sasl.username=$(given user)"
    -X "sasl.password=$3" -X "ssl.ca.location=$(given ca)")
  echo first | timeout 40 kcat "${options[@]}" -P -t "$topic" || return 1
  same "$(timeout 40 kcat "${options[@]}" -G "$topic" -o beginning -q -c 1 "$topic")" first "the record"
}

rejected() {
  round_trip "$1" "$2" guess 2>&1 | grep -q 'user or password is wrong' || fail "no rejection"
}

IFS=, read -ra ways <<<"$(given ways)"
for way in "${ways[@]}"; do
  read -r protocol mechanism <<<"$way"
  [ "$mechanism" != OAUTHBEARER ] || continue # kcat cannot be given a token
  step "kcat (Debian), $way" round_trip "$protocol" "$mechanism" "$(given password)"
  [ -z "$mechanism" ] || step "kcat (Debian), $way, a wrong password" rejected "$protocol" "$mechanism"
done
exit $failed
