#!/bin/bash
# Stands in for the start scripts of Kafka's images.
set -o pipefail

for starter in /tmp/testcontainers_start.sh /usr/sbin/testcontainers_start.sh /tc-start.sh; do
  [ -f "$starter" ] || continue
  # Testcontainers has asked for a throwaway plaintext broker. With --dev, the broker prints its address when it is
  # ready. The modules wait for one of three lines of Kafka's log.
  STREAMBUS_INSECURE=${STREAMBUS_INSECURE:-true} streambus broker --dev | while read -r _; do
    echo "for Testcontainers: Transitioning from RECOVERY to RUNNING; [KafkaServer id=1] started; Kafka Server started"
  done
  exit
done
exec streambus broker
