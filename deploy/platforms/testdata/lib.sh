# Every case starts with this file. A failure shows the trace, and the broker's log if systemd has one.
set -euxo pipefail
exec 2>&1
work=$PWD
finish() {
  local code=$?
  set +ex
  [ $code = 0 ] || [ ! -d /run/systemd/system ] || journalctl --no-pager -o cat -n 60 -u streambus
  [ "$(type -t cleanup)" != function ] || cleanup
  printf '\ncase exited with %d\n' $code
}
trap finish EXIT

# guide NAME runs a block of the manual.
guide() { . "$work/guide/$1"; }

# fails COMMAND… requires a failure. Unlike "! COMMAND", it stops the script otherwise.
fails() { if "$@"; then return 1; fi; }

# eventually COMMAND… repeats a command until it succeeds. The limit only turns a hang into a failure.
eventually() {
  local deadline=$((SECONDS + 180))
  until "$@"; do
    [ $SECONDS -lt $deadline ]
    sleep 0.5
  done
}

# prints PATTERN COMMAND… requires that a command succeeds, and that its output matches.
prints() {
  "${@:2}" &>"$work/output" && grep -E -- "$1" "$work/output" && return
  tail -n 20 "$work/output"
  return 1
}

# too_slow accepts the exit codes of loadscript that only mean that this machine is slow, and no others.
too_slow() { [[ $? == 9[59] ]]; }

# produce TOPIC VALUE [FLAG…] and holds TOPIC VALUES [FLAG…] use the streambus command or function.
produce() { streambus topic produce "$1" --timeout 2m "${@:3}" <<<"$2"; }
holds() { [ "$(streambus topic consume "$1" --from start --exit-at-end --timeout 2m "${@:3}" | sort | xargs)" = "$2" ]; }
