# Everything else in the image runs when it is confined, and the command in the Dockerfile's header works.
. ./lib.sh
. ./podman.sh
cat >commands <<'END'
[ -d /bin ]; cd /var/lib/streambus
mkdir d; touch d/a; seq 3 | tee d/b | sort | tr 1 4 | sed s/2/5/ | awk 1 | cut -c1 | head -2 | tail -1 | wc -l | xargs echo
cp -a d e; mv e f; chmod 600 f/a; grep 1 f/b; cat f/b; ls -l f; du f; df .; rm -r d f; test ! -e d
date; env; hostname; id; ps; netstat -ltn; which sh; sleep 0.1; true; false || [ $? = 1 ]; busybox true
bash -c 'sleep 60 & kill $!; wait; read -t 0.1 <><(:) || true; cat <<<text'
timeout 1 sleep 60 || [ $? = 143 ]
timeout 60 sh -c ': </dev/tcp/localhost/9092'; nc -z localhost 9092; wget -qO- http://localhost:9644/metrics | wc -l
kafka-broker-api-versions; kafka-cluster cluster-id; kafka-storage format; kafka-topics --list
streambus tls init certs --host localhost; streambus version
END
for program in $(ls "$CONTEXT/out/bin"); do grep -qwF -- "$program" commands; done
podman run --detach --name broker "${confined[@]}" $image broker --insecure
eventually prints 'broker is ready' podman logs broker
podman exec broker bash -xeo pipefail -c "$(cat commands)"

spike=(loadscript run spike.star --duration 5s --rate 50/s)
podman run --rm "${confined[@]}" $image "${spike[@]}" || too_slow
podman run --rm $image "${spike[@]}" || too_slow
podman run --rm --user 1000 $image "${spike[@]}" || too_slow

: With a read-only root, the brokers do not use the /tmp that Podman keeps in memory.
podman run --rm --read-only $image "/usr/bin/${spike[@]}" &>read-only || too_slow
grep 'cannot write to /, so the results go to /var/lib/streambus/' read-only
fails grep 'file system tmpfs' read-only

guide docker-loadscript || too_slow
test -s loadscript-results/*/report.html

# Without its limits, which may exceed those of this machine.
sed -n 's/^#   //; /^docker run -d/,/--insecure$/p' deploy/Dockerfile | sed 's/--ulimit [^ ]*//g' >header
podman tag $image streambus
. ./header
eventually prints 'broker is ready.*io="io_uring' podman logs streambus
streambus topic create orders
