"""Half a minute of light load: checks that the broker is up and loses no records."""

scenario("smoke", produce("loadscript-smoke"), rate = "1k/s", duration = "30s")
