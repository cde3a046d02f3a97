# The stock Kafka modules of Testcontainers for Python and Java start the image.
. ./lib.sh
. ./podman.sh
serve_api
export TESTCONTAINERS_RYUK_DISABLED=true TESTCONTAINERS_CHECKS_DISABLE=true TESTCONTAINERS_HOST_OVERRIDE=localhost
export CLIENT="$CONTEXT/out/usr/bin/streambus"
# The modules' programs run this with the bootstrap servers.
cat >round-trip <<'END'
echo hello | "$CLIENT" topic produce orders --brokers "$1"
"$CLIENT" topic consume orders --from start --exit-at-end --brokers "$1" | grep -x hello
END

TESTCONTAINERS_CONNECTION_MODE=docker_host "$TOOLS/python/bin/python" - $image <<'END'
import subprocess, sys
from testcontainers.community.kafka import KafkaContainer

with KafkaContainer(sys.argv[1]) as kafka:
    subprocess.run(["sh", "-e", "round-trip", kafka.get_bootstrap_server()], check=True)
END

cat >Modules.java <<'END'
import org.testcontainers.kafka.*;
import org.testcontainers.utility.DockerImageName;

class Modules {
    public static void main(String[] args) throws Exception {
        var image = DockerImageName.parse(args[0]);
        try (var kafka = new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka"))) {
            kafka.start();
            roundTrip(kafka.getBootstrapServers());
        }
        try (var kafka = new ConfluentKafkaContainer(image.asCompatibleSubstituteFor("confluentinc/cp-kafka"))) {
            kafka.start();
            roundTrip(kafka.getBootstrapServers());
        }
    }

    static void roundTrip(String servers) throws Exception {
        if (new ProcessBuilder("sh", "-e", "round-trip", servers).inheritIO().start().waitFor() != 0) {
            throw new AssertionError("no round trip through " + servers);
        }
    }
}
END
java -Dapi.version=1.41 -cp "$TOOLS/java/*" Modules.java $image
